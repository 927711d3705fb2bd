"""Checks how the platforms interpret the deployment files. Needs no container engine.

Usage: platforms.py PACKAGING SYNOD PROMTOOL COMPOSE
"""

import json
import os
import re
import socket
import subprocess
import sys
import tempfile
import time
import unittest
from contextlib import closing, contextmanager
from http.client import HTTPConnection
from pathlib import Path

import yaml

PACKAGING, SYNOD, PROMTOOL, COMPOSE = (Path(argument).absolute() for argument in sys.argv[1:])
TIMEOUT_S = 60


def run(*command, **options):
    result = subprocess.run(command, capture_output=True, text=True, check=False, timeout=TIMEOUT_S, **options)
    assert result.returncode == 0, result.stdout + result.stderr
    return result.stdout


def series(name, values, job="synod", instance=1):
    return {"series": f'{name}{{job="{job}",instance="{instance}"}}', "values": values}


def usage(**percentages):
    used = [series(f"synod_{name}", f"{value}x30") for name, value in percentages.items()]
    return used + [series(f"synod_{name}_limit", "100x30") for name in percentages]


def assert_query(inputs, query, expected):
    """Evaluates the query at minute 20. `expected` maps label sets to values."""
    samples = [{"labels": labels, "value": value} for labels, value in expected.items()]
    check = {"expr": query, "eval_time": "20m", "exp_samples": samples}
    test = {"interval": "1m", "input_series": inputs, "promql_expr_test": [check]}
    with tempfile.TemporaryDirectory() as work:
        file = Path(work, "tests.yml")
        file.write_text(json.dumps({"rule_files": [str(PACKAGING / "alerts.yml")], "tests": [test]}))
        run(PROMTOOL, "test", "rules", file)


def readiness(port, host):
    """The HTTP status of /readyz with this Host header, or None if the node is not listening."""
    try:
        with closing(HTTPConnection("127.0.0.1", port, timeout=TIMEOUT_S)) as connection:
            connection.request("GET", "/readyz", headers={"Host": f"{host}:{port}"})
            return connection.getresponse().status
    except OSError:
        return None


@contextmanager
def node(*options):
    """Runs a single-node cluster, and yields its port once it is ready."""
    with socket.create_server(("127.0.0.1", 0)) as free:
        port = free.getsockname()[1]
    command = [SYNOD, "serve", "--new", "--id=1", f"--listen=127.0.0.1:{port}", f"--member=1=127.0.0.1:{port}"]
    with (
        tempfile.TemporaryDirectory() as data,
        subprocess.Popen([*command, f"--data={data}", "--until-stdin-closes", *options], stdin=subprocess.PIPE) as child,
    ):
        deadline = time.monotonic() + TIMEOUT_S
        while readiness(port, "127.0.0.1") != 200:
            assert child.poll() is None and time.monotonic() < deadline, "the node did not become ready"
            time.sleep(0.05)
        yield port


class Alerts(unittest.TestCase):
    def test_missing_metrics(self):
        def target(up, metrics, **labels):
            return [series("up", up, **labels), series("synod_server_id", metrics, **labels)]

        healthy, stopped = ("1x30", "1x30"), ("1x5 0x25", "1x5 stale")
        cases = {
            "all nodes stop": (target(*stopped) + target(*stopped, instance=2), ["SynodClusterDown"]),
            "another job name": (target(*stopped, job="store"), ["SynodClusterDown"]),
            "one of two clusters": (target(*stopped) + target(*healthy, job="synod-b"), ["SynodClusterDown"]),
            "never scraped": ([series("up", "0x30")], ["SynodClusterDown"]),
            "targets disappear": (target("1x5 stale", "1x5 stale"), ["SynodClusterDown"]),
            "one node stops": (target(*stopped) + target(*healthy, instance=2), ["SynodScrapeFails"]),
            "no targets": ([series("up", "1x30", job="web")], ["SynodNoTargets"]),
            "unrelated job is down": ([*target(*healthy), series("up", "0x30", job="web")], []),
            "one failed scrape": (target("1x19 0 1", "1x19 stale 1"), []),
        }
        for name, (inputs, alerts) in cases.items():
            with self.subTest(name):
                expected = {f'{{alertname="{alert}"}}': 1 for alert in alerts}
                assert_query(inputs, 'count by (alertname) (ALERTS{alertstate="firing"})', expected)

    def test_limit_alert_reports_the_larger_ratio(self):
        (group,) = yaml.safe_load((PACKAGING / "alerts.yml").read_text())["groups"]
        (query,) = [rule["expr"] for rule in group["rules"] if rule["alert"] == "SynodKeysNearLimit"]
        for keys, size in [(81, 99), (99, 81), (99, 99)]:
            assert_query(usage(kv_keys=keys, kv_bytes=size), query, {'{job="synod",instance="1"}': 0.99})


class Dashboard(unittest.TestCase):
    def setUp(self):
        panels = json.loads((PACKAGING / "grafana.json").read_text().replace("$job", "synod"))["panels"]
        self.stats = {panel["title"]: panel for panel in panels if panel["type"] == "stat"}

    def test_limit_panel_shows_the_largest_ratio(self):
        (target,) = self.stats["Storage limit usage"]["targets"]
        low = {"kv_keys": 10, "kv_bytes": 20, "paxos_instances": 30}
        for name in low:
            with self.subTest(name):
                assert_query(usage(**{**low, name: 90}), target["expr"], {"{}": 0.9})

    def test_node_counts_are_zero_and_red_in_an_outage(self):
        for title in ["Nodes with a leader", "Nodes with intact state"]:
            panel = self.stats[title]
            assert_query([series("up", "0x30")], panel["targets"][0]["expr"], {"{}": 0})
            self.assertEqual(panel["fieldConfig"]["defaults"]["thresholds"]["steps"][0]["color"], "red")

    def test_stat_panels_use_instant_queries(self):
        # A range query would show the last value of every series that has ended, such as each former leader.
        for title, panel in self.stats.items():
            self.assertTrue(all(target.get("instant") and not target.get("range") for target in panel["targets"]), title)


class Docker(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.services = json.loads(run(COMPOSE, "-f", PACKAGING / "compose.yaml", "config", "--format=json"))["services"]

    def test_image_is_built_once_and_never_pulled(self):
        self.assertEqual([name for name, service in self.services.items() if "build" in service], ["secrets"])
        for name, service in self.services.items():
            self.assertEqual((service["image"], service.get("pull_policy")), ("synod", "never"))
            self.assertTrue(name == "secrets" or "secrets" in service["depends_on"])

    def test_nodes_restart_after_a_reboot(self):
        for name, service in self.services.items():
            self.assertEqual(service.get("restart"), None if name == "secrets" else "unless-stopped")

    def test_interrupted_secret_creation_resumes(self):
        service = self.services["secrets"]
        with tempfile.TemporaryDirectory() as work:
            Path(work, "synod").symlink_to(SYNOD)
            command = [word.replace("/etc/synod", work) for word in service["entrypoint"] + service["command"]]

            def create():
                run(*command, cwd=work, env={"PATH": work})
                return [Path(work, name).read_text() for name in ["credentials.toml", "cluster.secret"]]

            first = create()
            self.assertEqual(create(), first)
            Path(work, "cluster.secret").unlink()
            self.assertEqual(create()[0], first[0])

    def test_health_check_ignores_the_proxy(self):
        command = re.search(r"HEALTHCHECK[^\[]*(\[.*\])", (PACKAGING / "Dockerfile").read_text())[1]
        with node() as port, socket.socket() as proxy:
            # Bound but not listening, so it refuses connections.
            proxy.bind(("127.0.0.1", 0))
            env = {"PATH": os.environ["PATH"], "http_proxy": f"http://127.0.0.1:{proxy.getsockname()[1]}"}
            run(*json.loads(command.replace("7001", str(port))), env=env)


class Kubernetes(unittest.TestCase):
    def setUp(self):
        self.pods = {
            document["kind"]: document["spec"]["template"]["spec"]
            for file in PACKAGING.glob("kubernetes/*.yaml")
            for document in yaml.safe_load_all(file.read_text())
            if "template" in document.get("spec", {})
        }

    def test_services_inject_no_variables(self):
        self.assertEqual({pod.get("enableServiceLinks") for pod in self.pods.values()}, {False})

    def test_node_accepts_the_dns_names_of_the_service(self):
        (container,) = self.pods["StatefulSet"]["containers"]
        hosts = [argument for argument in container["args"] if argument.startswith("--host=")]
        for variable in container["env"]:
            hosts = [host.replace(f"$({variable['name']})", "2" if variable["name"] == "ID" else "prod") for host in hosts]
        with node(*hosts) as port:
            self.assertEqual(readiness(port, "synod-2.synod-nodes.prod.svc.cluster.local"), 200)
            for host in ["synod", "synod.prod", "synod.prod.svc", "synod.prod.svc.cluster.local"]:
                self.assertEqual(readiness(port, host), 200, host)


if __name__ == "__main__":
    unittest.main(argv=sys.argv[:1])
