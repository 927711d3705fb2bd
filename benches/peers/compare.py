#!/usr/bin/env python3
"""Compare Synod's throughput and latency with etcd's and ZooKeeper's on this machine.

Needs cargo, strace and Debian's etcd-server, etcd-client, zookeeper, protobuf-compiler and libprotobuf-dev. For other builds of the peers,
also unpack their etcd-server, etcd-client and libzookeeper-java into one directory with `dpkg -x`, and name it with --peers.

There is one table for each setup: plain loopback, 1 ms of delay in each direction between the nodes, and 4 ms added to each
sync. Clients reach their node without delay. All clusters of a setup stay up for its whole table. Each is warmed on every workload
until its rate is flat. Each round then measures a row's systems one after another, in rotating order, so that a change in the
machine's speed affects all of them.

Samples go to stderr. The table goes to stdout, also after an interrupt. It shows medians over the rounds; a ratio is the median
of the rounds' ratios, with their range. A measurement with a failed request is omitted and reported, and the exit code is 1.
"""

import argparse
import json
import os
import signal
import subprocess
import sys
import tempfile
import time
from collections import Counter, defaultdict
from contextlib import ExitStack
from pathlib import Path
from statistics import median
from typing import NamedTuple

sys.path.insert(0, str(Path(__file__).resolve().parent.parent))
from driver import ratio
from systems import Conditions, Peers, Running, cluster, create_credentials

HERE = Path(__file__).resolve().parent
START = time.monotonic()
PEERS = ["etcd", "zookeeper"]
# The suffix of the clusters that run another build of Synod.
BASELINE = "-baseline"
# Each workload's title in the table.
WORKLOADS = {
    "propose-journal": "propose",
    "propose-random": "propose, random names, all nodes",
    "propose": "propose, a file each",
    "put": "put",
    "get": "linearizable get",
    "get-local": "local get",
}
SHARED_CONNECTIONS = 8
STORED_INSTANCES = 100_000
# Synod indexes names in batches of this size. Random names have their own cluster and longer turns, so that they pay for that.
NAME_BATCH, RANDOM_TURNS = 32_768, 4
# A rate is flat if the median of its last slices, divided by that of the slices before, is within these bounds.
FLAT_SLICES, FLAT_BOUNDS = 3, (0.9, 1.05)
# The share of a core below which a cluster has finished its snapshots, compilations and other deferred work.
QUIET, SETTLE_TIMEOUT_SECONDS = 0.2, 5

Sample = dict[str, float]


class Setup(NamedTuple):
    title: str
    clients: list[int]
    link_delay_us: int = 0
    sync_delay_us: int = 0


SETUPS = {
    "loopback": Setup("On loopback", [1, 64]),
    "delay": Setup("With 1 ms each way between the nodes", [1, 4, 16], link_delay_us=1000),
    "slow-sync": Setup("With 4 ms added to each sync", [1, 8, 64], sync_delay_us=4000),
}
# The only workloads of the slower setups.
WRITES = ["propose-journal", "put"]


class Load(NamedTuple):
    system: str  # A peer, or one of Synod's clusters.
    workload: str
    clients: int
    connections: int | None  # None leaves them to synod-client.

    def __str__(self) -> str:
        return f"{self.system} {self.workload}, {self.clients} on {self.connections or 'synod-client'}"


class Row(NamedTuple):
    workload: str
    clients: int
    connections: int | None

    def loads(self, has_baseline: bool) -> list[Load]:
        """Synod's load, then those that it is compared with. ZooKeeper has no linearizable read."""
        workload = self.workload.removesuffix("-journal")
        system = {"propose": "synod-files", "propose-random": "synod-random"}.get(self.workload, "synod")
        ours = Load(system, workload, self.clients, self.connections)
        peers = ["etcd"] if workload == "get" else PEERS
        loads = [ours, *(Load(peer, workload, self.clients, self.connections or shared(self.clients)) for peer in peers)]
        return [*loads, ours._replace(system=system + BASELINE)] if has_baseline else loads


def shared(clients: int) -> int:
    return min(clients, SHARED_CONNECTIONS)


def rows_of(workload: str, client_counts: list[int], at: str) -> list[Row]:
    most = max(client_counts)
    if workload in ["propose", "propose-random"]:
        return [Row(workload, n, shared(n)) for n in (client_counts if workload == "propose" else [most])]
    is_read = workload.startswith("get")
    rows = [Row(workload, n, connections) for n in ([most] if is_read else client_counts) for connections in sorted({shared(n), n})]
    return rows if is_read or at == "any" else [*rows, Row(workload, most, None)]


def rows_in(setup: Setup, args: argparse.Namespace) -> list[Row]:
    clients = args.clients or setup.clients
    if setup.link_delay_us or setup.sync_delay_us:
        return [Row(workload, n, shared(n)) for workload in args.workloads if workload in WRITES for n in clients]
    workloads = [workload for workload in args.workloads if not (args.node_down and workload == "propose-random")]
    return [row for workload in workloads for row in rows_of(workload, clients, args.at)]


def instances_needed(load: Load) -> int:
    """How many instances a cluster stores before it is measured."""
    if not load.workload.startswith("propose"):
        return 0
    return {"synod": STORED_INSTANCES, "synod-random": NAME_BATCH + 1}.get(load.system.removesuffix(BASELINE), 0)


def is_flat(rates: list[float]) -> bool:
    if len(rates) < 2 * FLAT_SLICES:
        return False
    return FLAT_BOUNDS[0] <= median(rates[-FLAT_SLICES:]) / median(rates[-2 * FLAT_SLICES : -FLAT_SLICES]) <= FLAT_BOUNDS[1]


def log(message: str) -> None:
    print(f"[{time.monotonic() - START:4.0f} s] {message}", file=sys.stderr)


class Comparison:
    def __init__(self, args: argparse.Namespace, setup: Setup, certs: Path | None) -> None:
        self.args, self.setup, self.rows, self.certs = args, setup, rows_in(setup, args), certs
        self.peer_load = build_load_generator()
        self.clusters: dict[str, Running] = {}
        self.samples: dict[Load, dict[int, Sample]] = defaultdict(dict)  # By round.
        self.not_flat: list[Load] = []
        self.failed: list[Load] = []
        self.instances: Counter[str] = Counter()

    def loads(self, row: Row) -> list[Load]:
        return row.loads(self.args.baseline is not None and row.workload in self.args.baseline_workloads)

    def start(self, stack: ExitStack) -> None:
        delay = self.setup.link_delay_us
        conditions = Conditions((str(self.peer_load.with_name("peer-delay")), str(delay)) if delay else (), self.setup.sync_delay_us)
        for name in dict.fromkeys(load.system for row in self.rows for load in self.loads(row)):
            log(f"starting {name}")
            program = self.args.baseline if name.endswith(BASELINE) else self.args.synod
            serve = [str(program), "serve", "--decided-format", "files" if name.startswith("synod-files") else "journal"]
            system = name if name in PEERS else serve
            self.clusters[name] = stack.enter_context(cluster(system, self.args.nodes, self.certs, self.args.peers, conditions))
        if self.args.node_down:
            for running in self.clusters.values():
                running.kill_follower()

    def warm_up(self) -> None:
        """The workloads take turns, so that the JVM compiles for all of them, and none uses up the time."""
        most, deadline = max(self.args.clients or self.setup.clients), time.monotonic() + self.args.warm_up
        rates: dict[Load, list[float]] = {load: [] for row in self.rows for load in self.loads(Row(row.workload, most, shared(most)))}
        self.not_flat = list(rates)
        while self.not_flat and time.monotonic() < deadline:
            load = self.not_flat[0]
            # Longer slices reveal the JVM's slow climb, and fill a cluster early.
            is_long = load.system == "zookeeper" or self.instances[load.system] < instances_needed(load)
            if sample := self.measure("warm-up", load, self.args.seconds * (2 if is_long else 0.5)):
                rates[load].append(sample["ops_per_second"])
            is_filled = self.instances[load.system] >= instances_needed(load)
            self.not_flat = self.not_flat[1:] + ([] if is_filled and is_flat(rates[load]) else [load])
        for load, each in rates.items():
            log(f"{'NOT FLAT' if load in self.not_flat else 'flat'}: {load}: {' '.join(f'{rate:.0f}' for rate in each)}")

    def run_round(self, number: int) -> None:
        log(f"round {number + 1} of {self.args.rounds}; instances: {dict(self.instances)}")
        for row in self.rows:
            loads = self.loads(row)
            first = number % len(loads)
            for load in loads[first:] + loads[:first]:
                # Rows that differ only for Synod share the peers' samples.
                if number not in self.samples[load] and (sample := self.measure(f"round {number + 1}", load, self.args.seconds)):
                    self.samples[load][number] = sample

    def command(self, load: Load, seconds: float) -> list[object]:
        # synod-client opens its connections during the unmeasured start; the other clients do so before it.
        running, ramp = self.clusters[load.system], self.args.seconds / (8 if load.connections else 2)
        at = "any" if load.workload == "propose-random" else self.args.at
        leader = running.leader()
        if load.system in PEERS:
            servers = [leader, *(server for server in running.servers if at == "any" and server != leader)]
            addresses, ca = ",".join(server.address for server in servers), [self.certs / "ca.pem"] if self.certs else []
            return [self.peer_load, load.system, addresses, load.workload, load.clients, load.connections, ramp, seconds, *ca]
        addresses = ",".join(server.address for server in running.servers) if self.setup.link_delay_us else leader.address
        command = [self.args.synod, "bench", "--json", "--connect", addresses, "--clients", load.clients]
        command += ["--warm-up", ramp, "--seconds", seconds]
        command += ["--workload", *(["propose", "--random-names"] if load.workload == "propose-random" else [load.workload])]
        command += ["--connections", load.connections, "--at", at, "--direct"] if load.connections else ["--library"]
        return command + (["--user", "root", "--tls-ca", self.certs / "ca.pem"] if self.certs else [])

    def measure(self, phase: str, load: Load, seconds: float) -> Sample | None:
        seconds *= RANDOM_TURNS if load.system.startswith("synod-random") else 1
        start = time.monotonic()
        before = {name: running.cpu_seconds() for name, running in self.clusters.items() if name != load.system}
        try:
            sample: Sample = json.loads(subprocess.check_output(list(map(str, self.command(load, seconds))), timeout=seconds + 60))
            if sample.get("errors"):
                raise ValueError(f"requests failed: {sample}")
        except (OSError, ValueError, subprocess.SubprocessError) as error:
            log(f"{phase}: {load}: FAILED: {error}")
            self.failed.append(load)
            return None
        finally:
            end = time.monotonic()
            idle = ", ".join(f"{name} {(self.clusters[name].cpu_seconds() - cpu) / (end - start):.0%}" for name, cpu in before.items())
            settle(self.clusters[load.system])
        if load.system not in PEERS and load.workload.startswith("propose"):
            self.instances[load.system] += int(sample["acknowledged"])
        log(f"{phase}: {load}: {cell([sample])}; idle CPU: {idle}; settled in {time.monotonic() - end:.1f} s")
        return sample

    def print_table(self) -> None:
        print(f"\n{self.setup.title}: operations per second (median / 99th percentile latency in ms), beside {self.args.peers.versions()}\n")
        others = ["etcd", "ZooKeeper", *(["baseline"] if self.args.baseline else [])]
        titles = ["workload", "clients", "connections", "Synod", *others, *(f"to {other}" for other in others)]
        print(f"| {' | '.join(titles)} |\n" + "|---" * len(titles) + "|")
        for row in self.rows:
            own, *loads = self.loads(row)
            by_system = {load.system.removeprefix(own.system): self.samples[load] for load in loads}
            ours, peers = self.samples[own], [by_system.get(system, {}) for system in [*PEERS, BASELINE][: len(others)]]
            cells = [WORKLOADS[row.workload], str(row.clients), str(row.connections or "`synod-client`")]
            cells += [cell(list(each.values())) for each in [ours, *peers]]
            for theirs in peers:
                rates = [[each[number]["ops_per_second"] for number in ours if number in theirs] for each in [ours, theirs]]
                cells.append(ratio(*rates) if rates[0] else "")
            print(f"| {' | '.join(cells)} |")
        print(f"\nInstances at the end: {dict(self.instances)}.")
        incomplete = [load for load, samples in self.samples.items() if len(samples) < self.args.rounds]
        for title, loads in [("Not flat after the warm-up", self.not_flat), ("Failed", self.failed), ("Rounds missing", incomplete)]:
            print(f"{title}: {'; '.join(map(str, loads)) or 'none'}.", flush=True)


def settle(running: Running) -> None:
    """Waits for a cluster's deferred work and dirty pages, which would slow down the next system."""
    deadline, interval = time.monotonic() + SETTLE_TIMEOUT_SECONDS, 0.1
    while time.monotonic() < deadline:
        before = running.cpu_seconds()
        time.sleep(interval)
        if running.cpu_seconds() - before < QUIET * interval:
            break
    os.sync()


def build_load_generator() -> Path:
    target = Path(os.environ.get("CARGO_TARGET_DIR", HERE.parent.parent / "target")).resolve() / "peers"
    subprocess.run(["cargo", "build", "--release", "--locked", "--quiet", "--target-dir", target], cwd=HERE, check=True)
    return target / "release" / "peer-load"


def cell(samples: list[Sample]) -> str:
    if not samples:
        return ""
    rate, p50, p99 = (median(each[name] for each in samples) for name in ["ops_per_second", "p50_ms", "p99_ms"])
    return f"{rate:,.0f} ({p50:.1f} / {p99:.1f})"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("synod", type=lambda path: Path(path).resolve(), help="a release build of synod")
    parser.add_argument("--baseline", type=lambda path: Path(path).resolve(), help="another build of synod to compare with")
    parser.add_argument("--baseline-workloads", nargs="+", choices=WORKLOADS, default=["propose-journal", "propose", "put"])
    parser.add_argument("--peers", type=lambda path: Peers(Path(path).resolve()), default="/", help="the peers' root directory")
    parser.add_argument("--workloads", nargs="+", choices=WORKLOADS, default=list(WORKLOADS))
    parser.add_argument("--setups", nargs="+", choices=SETUPS, default=list(SETUPS))
    parser.add_argument("--clients", nargs="+", type=int, help="instead of each setup's own; reads and random names use only the largest")
    parser.add_argument("--nodes", type=int, default=3)
    parser.add_argument("--tls", action="store_true", help="use TLS and credentials, for clients and between the nodes")
    parser.add_argument("--at", choices=["leader", "any"], default="leader", help="the nodes that clients call")
    parser.add_argument("--node-down", action="store_true", help="kill one follower; clients call the leader")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--seconds", type=float, default=2, help="the length of each measurement")
    parser.add_argument("--warm-up", type=float, default=900, help="the time limit of a setup's warm-ups together, in seconds")
    args = parser.parse_args()
    if args.node_down and args.at == "any":
        parser.error("--node-down excludes --at any")
    if any(clients < 1 or clients % shared(clients) for clients in args.clients or []):
        parser.error(f"--clients must be from 1 to {SHARED_CONNECTIONS}, or a multiple of {SHARED_CONNECTIONS}")
    if not (args.peers.class_path()[0].exists() and Path(args.peers.program("etcd")).exists()):
        parser.error("install etcd-server, etcd-client, zookeeper, protobuf-compiler and libprotobuf-dev first")

    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    has_failed = False
    with tempfile.TemporaryDirectory() as certs:
        if args.tls:
            os.environ["SYNOD_SECRET"] = create_credentials(args.synod, Path(certs))
        for setup in (SETUPS[name] for name in args.setups if rows_in(SETUPS[name], args)):
            with ExitStack() as stack:
                comparison = Comparison(args, setup, Path(certs) if args.tls else None)
                comparison.start(stack)
                stack.callback(comparison.print_table)
                comparison.warm_up()
                for number in range(args.rounds):
                    comparison.run_round(number)
            has_failed |= bool(comparison.failed)
    sys.exit(has_failed)


if __name__ == "__main__":
    main()
