"""Gives promtool what real nodes show at /metrics, while three, two and one of them run.

    scrapes.py PACKAGING SYNOD PROMTOOL

Each scrape must pass promtool's own check. Then it stands for ten minutes without a change: each query of the dashboard
must find series in it, and the alerts that fire must be those of the nodes that are down.
"""

import json
import re
import socket
import subprocess
import sys
import tempfile
import time
from contextlib import ExitStack
from pathlib import Path
from urllib.request import urlopen

packaging, synod, promtool = Path(sys.argv[1]).resolve(), sys.argv[2], sys.argv[3]
PATIENCE_S = 60
# Whether the disk of this machine is nearly full is no matter of the test.
FIRING = 'count by (alertname) (ALERTS{alertstate="firing", alertname!="SynodDiskLow"}) > bool 0'


def free_addresses(count):
    with ExitStack() as stack:
        sockets = [stack.enter_context(socket.create_server(("127.0.0.1", 0))) for _ in range(count)]
        return [f"127.0.0.1:{each.getsockname()[1]}" for each in sockets]


def scrape(address, *wanted):
    """The metrics of a node, once they have a line for each of these patterns."""
    deadline, text = time.monotonic() + PATIENCE_S, ""
    while not all(re.search(f"^{line}$", text, re.MULTILINE) for line in wanted):
        assert time.monotonic() < deadline, f"{address} does not show {wanted}:\n{text}"
        time.sleep(0.05)
        try:
            with urlopen(f"http://{address}/metrics", timeout=PATIENCE_S) as answer:
                text = answer.read().decode()
        except OSError:
            pass
    subprocess.run([promtool, "check", "metrics"], input=text, text=True, check=True)
    return text


def case(scrapes, alerts, queries=()):
    """A test for promtool, whose series have the labels that Prometheus adds."""
    series = []
    for instance, text in enumerate(scrapes):
        series.append({"series": f'up{{job="s",instance="{instance}"}}', "values": "1x10"})
        for name, labels, value in re.findall(r"^(\w+)(?:{(.*)})? (\S+)$", text, re.MULTILINE):
            series.append({"series": f'{name}{{job="s",instance="{instance}",{labels}}}', "values": f"{value}x10"})
    expected = {f"count({query}) > bool 0": ["{}"] for query in queries}
    expected[FIRING] = [f'{{alertname="{name}"}}' for name in alerts]
    tests = [
        {"expr": query, "eval_time": "10m", "exp_samples": [{"labels": labels, "value": 1} for labels in found]}
        for query, found in expected.items()
    ]
    return {"interval": "1m", "input_series": series, "promql_expr_test": tests}


def dashboard():
    """Its queries, with what Grafana puts in."""
    panels = json.loads((packaging / "grafana.json").read_text())["panels"]
    queries = [target["expr"] for panel in panels for target in panel.get("targets", [])]
    assert len(queries) > 20, queries
    return [query.replace("$job", "s").replace("$__rate_interval", "5m") for query in queries]


def peer(number, is_heard):
    return f'synod_network_active_peers{{.*Remote="{number}".*}} {int(is_heard)}'


with ExitStack() as stack:
    work = Path(stack.enter_context(tempfile.TemporaryDirectory()))
    addresses = dict(enumerate(free_addresses(3), 1))
    members = [f"--member={number}={address}" for number, address in addresses.items()]
    nodes = {}
    for number, address in addresses.items():
        command = [synod, "serve", "--new", f"--id={number}", f"--listen={address}", *members, f"--data={work}/{number}"]
        # It ends with its stdin, so also if this script is killed.
        nodes[number] = stack.enter_context(subprocess.Popen([*command, "--until-stdin-closes"], stdin=subprocess.PIPE))

    def calm(number, up):
        heard = [peer(other, other in up) for other in addresses if other != number]
        return scrape(addresses[number], "synod_server_has_leader 1", "synod_memory_whole 1", "synod_server_ready 1", *heard)

    def at_one_place(up):
        """A follower that is one entry behind would be so for ten minutes here."""
        deadline = time.monotonic() + PATIENCE_S
        while True:
            scrapes = [calm(number, up) for number in up]
            places = re.findall(r"^synod_server_proposals_(?:applied|committed)_total (\S+)$", "".join(scrapes), re.MULTILINE)
            if len(set(places)) == 1:
                return scrapes
            assert time.monotonic() < deadline, places

    cases = [case(at_one_place([1, 2, 3]), [], dashboard())]
    nodes[3].kill()
    cases.append(case(at_one_place([1, 2]), ["SynodNodeNotHeard"]))
    nodes[2].kill()
    alone = scrape(addresses[1], "synod_server_has_leader 0", peer(2, False))
    cases.append(case([alone], ["SynodNoLeader", "SynodNotReady", "SynodCannotDecide", "SynodNodeNotHeard"]))
    # JSON is YAML, too.
    (work / "tests.yml").write_text(json.dumps({"rule_files": [str(packaging / "alerts.yml")], "tests": cases}))
    subprocess.run([promtool, "test", "rules", work / "tests.yml"], check=True)
