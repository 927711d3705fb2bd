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
assert nodes[0].accept("9.2", "green", "used") == {"accepted": True, "promised_ballot": "9.2", "promised_pair": [9, 2]}
for node in nodes[1:3]:
    assert node.accept("10.2", "blue", "used")["accepted"]
assert propose("used") == "blue"

# The forms of a ballot. A node's own proposer then outbids a Unix time.
for sent, promised in [
    (7, "7.0"),
    ([8, 2], "8.2"),
    (1_800_000_000, "1800000000.0"),
    (1_800_000_000.25, "1800000000.250000"),
    ("1800000000000", "1800000000000.0"),
    ([1_800_000_000_001.0, 3], "1800000000001.3"),
]:
    for node in nodes[:3]:
        pair = [int(number) for number in promised.split(".")]
        assert node.prepare(sent, "forms") == {"promised": True, "promised_ballot": promised, "promised_pair": pair}
assert nodes[3].propose("late", "forms")["value"] == "late"

# The text of the earlier time is the greater decimal number, so only the pairs compare correctly.
for node, time in zip(nodes, [1_800_000_000.05, 1_800_000_000.25]):
    node.accept(time, "x", "times")
early, late = (node.prepare(1_800_000_001, "times") for node in nodes[:2])
assert float(early["accepted_ballot"]) > float(late["accepted_ballot"]) and early["accepted_pair"] < late["accepted_pair"]

for sent, code, words in [
    (3.8000, -32602, 'a string such as "3.8000", a pair [round, node], or an integer'),
    ([1], -32602, "two elements"),
    ([1, 2, 3], -32602, "two elements"),
    (str(2**44 + 2**20 + 1), 111, "too far above"),
]:
    try:
        nodes[0].prepare(sent, "limit")
    except Fault as fault:
        assert fault.faultCode == code and words in fault.faultString, fault
    else:
        sys.exit(f"{sent!r} was promised")
print("ok")
