"""Runs the manual's proposer against five lab nodes, whose ports are the arguments; the last one is down."""

import subprocess
import sys
from pathlib import Path
from xmlrpc.client import Fault, ServerProxy

PORTS = [int(port) for port in sys.argv[1:]]
chapter = (Path(__file__).resolve().parents[2] / "docs/how-to/scripts.md").read_text(encoding="utf-8")
example = chapter.split("## A proposer of your own")[1].split("```python\n")[1].split("```")[0]
assert len(example.splitlines()) == 25
assert "range(8000, 8005)" in example
nodes = [ServerProxy(f"http://127.0.0.1:{port}") for port in PORTS[:-1]]


def propose(instance):
    program = example.replace("range(8000, 8005)", repr(PORTS)).replace('"mine"', repr(instance))
    value = subprocess.check_output([sys.executable, "-I", "-c", program], text=True).strip()
    assert [node.decided(instance)["value"] for node in nodes] == [value] * len(nodes)
    return value


assert propose("fresh") == "red"

# The proposer must outbid round 10, and compare ballots as numbers: as strings, "9.2" is the higher one.
assert nodes[0].accept("9.2", "green", "used") == {"accepted": True, "promised_ballot": "9.2"}
for node in nodes[1:3]:
    assert node.accept("10.2", "blue", "used")["accepted"]
assert propose("used") == "blue"

try:
    nodes[0].prepare(1_048_577, "limit")
except Fault as fault:
    assert fault.faultCode == 111, fault
else:
    sys.exit("a ballot beyond the limit was promised")
assert nodes[0].prepare(1_048_576, "limit") == {"promised": True, "promised_ballot": "1048576.0"}
print("ok")
