#!/usr/bin/env python3
"""Compare Synod's throughput and latency with etcd's and ZooKeeper's on this machine.

Needs cargo and Debian's etcd-server, etcd-client, zookeeper, protobuf-compiler and libprotobuf-dev.

Each round runs the systems one after another, so that a change in the machine's speed affects all of them. Each has a new
cluster on loopback with its default durability: a write is acknowledged once a majority has synced it. The table shows medians
over the rounds; a ratio is the median of the rounds' ratios, with their range.
"""

import argparse
import os
import socket
import statistics
import subprocess
import sys
import tempfile
import time
import urllib.request
from collections import defaultdict
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import NamedTuple

sys.path.insert(0, str(Path(__file__).resolve().parent.parent))
from driver import free_ports, measure, ratio

HERE = Path(__file__).resolve().parent
ZOOKEEPER_JAR = Path("/usr/share/java/zookeeper.jar")
ELECTION_TIMEOUT_SECONDS = 60
# Lets the JVM compile ZooKeeper's hot paths before anything is measured.
JIT_WARM_UP_SECONDS = 12

Sample = dict[str, float]


class Server(NamedTuple):
    command: list[str]
    client_port: int
    status_port: int  # Without TLS.


class Peer(NamedTuple):
    configure: Callable[[Path, int, Path | None], list[Server]]
    is_leader: Callable[[int], bool]


def configure_etcd(directory: Path, nodes: int, certs: Path | None) -> list[Server]:
    ports = free_ports(3 * nodes)
    urls = [f"{'https' if certs else 'http'}://127.0.0.1:{port}" for port in ports]
    cluster = ",".join(f"node{node}={urls[nodes + node]}" for node in range(nodes))
    servers = []
    for node in range(nodes):
        options = {
            "name": f"node{node}",
            "data-dir": str(directory / str(node)),
            "initial-cluster": cluster,
            "listen-client-urls": urls[node],
            "advertise-client-urls": urls[node],
            "listen-peer-urls": urls[nodes + node],
            "initial-advertise-peer-urls": urls[nodes + node],
            "listen-metrics-urls": f"http://127.0.0.1:{ports[2 * nodes + node]}",
            "quota-backend-bytes": str(8 << 30),
        }
        if certs:
            files = {"cert": "node.pem", "key": "node.key", "peer-cert": "node.pem", "peer-key": "node.key", "peer-trusted-ca": "ca.pem"}
            options |= {f"{name}-file": str(certs / file) for name, file in files.items()}
        command = ["etcd", *(f"--{name}={value}" for name, value in options.items())]
        servers.append(Server(command, ports[node], ports[2 * nodes + node]))
    return servers


def is_etcd_leader(port: int) -> bool:
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    with opener.open(f"http://127.0.0.1:{port}/metrics", timeout=2) as response:
        return b"\netcd_server_is_leader 1" in response.read()


def configure_zookeeper(directory: Path, nodes: int, certs: Path | None) -> list[Server]:
    ports = free_ports(4 * nodes)
    members = [f"server.{node + 1}=127.0.0.1:{ports[nodes + node]}:{ports[2 * nodes + node]}" for node in range(nodes)]
    servers = []
    for node in range(nodes):
        data = directory / str(node)
        data.mkdir()
        (data / "myid").write_text(str(node + 1))
        settings = [f"dataDir={data}", f"clientPort={ports[node]}", "clientPortAddress=127.0.0.1", "tickTime=2000"]
        settings += ["initLimit=10", "syncLimit=5", "admin.enableServer=false", *members]
        client_port = ports[3 * nodes + node if certs else node]
        if certs:
            (data / "own.pem").write_text((certs / "node.key").read_text() + (certs / "node.pem").read_text())
            settings += [f"secureClientPort={client_port}", "secureClientPortAddress=127.0.0.1", "ssl.clientAuth=none"]
            settings += ["sslQuorum=true", "serverCnxnFactory=org.apache.zookeeper.server.NettyServerCnxnFactory"]
            for scope in ["ssl", "ssl.quorum"]:
                settings += [f"{scope}.keyStore.location={data}/own.pem", f"{scope}.trustStore.location={certs}/ca.pem"]
        (data / "zoo.cfg").write_text("\n".join(settings))
        main_class = "org.apache.zookeeper.server.quorum.QuorumPeerMain"
        # Debian's manifest lacks some of the Netty archives that TLS needs.
        class_path = ":".join(map(str, [ZOOKEEPER_JAR, *ZOOKEEPER_JAR.parent.glob("netty-*.jar")]))
        command = ["java", "-Xmx1g", "-cp", class_path, main_class, str(data / "zoo.cfg")]
        servers.append(Server(command, client_port, ports[node]))
    return servers


def is_zookeeper_leader(port: int) -> bool:
    with socket.create_connection(("127.0.0.1", port), timeout=2) as connection:
        connection.sendall(b"srvr")
        return b"Mode: leader" in connection.makefile("rb").read()


PEERS = {"etcd": Peer(configure_etcd, is_etcd_leader), "zookeeper": Peer(configure_zookeeper, is_zookeeper_leader)}


def wait_for_leader(name: str, servers: list[Server]) -> str:
    deadline = time.monotonic() + ELECTION_TIMEOUT_SECONDS
    while time.monotonic() < deadline:
        for server in servers:
            try:
                if PEERS[name].is_leader(server.status_port):
                    return f"127.0.0.1:{server.client_port}"
            except OSError:
                pass  # Not listening yet.
        time.sleep(0.1)
    sys.exit(f"error: {name} elected no leader in {ELECTION_TIMEOUT_SECONDS} s")


@contextmanager
def cluster(name: str, nodes: int, certs: Path | None, at: str, node_down: bool) -> Iterator[str]:
    """Run a cluster of etcd or ZooKeeper, and yield the comma-separated addresses that clients call."""
    with tempfile.TemporaryDirectory() as directory, ExitStack() as stack:
        servers = PEERS[name].configure(Path(directory), nodes, certs)
        processes = {}
        for server in servers:
            process = subprocess.Popen(server.command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
            stack.enter_context(process)
            stack.callback(process.kill)
            processes[f"127.0.0.1:{server.client_port}"] = process
        leader = wait_for_leader(name, servers)
        if certs and name == "etcd":
            for words in ["user add root:secret", "user grant-role root root", "auth enable"]:
                run("etcdctl", f"--endpoints=https://{leader}", f"--cacert={certs}/ca.pem", *words.split())
        if node_down:
            next(process for address, process in processes.items() if address != leader).kill()
        yield leader if at == "leader" else ",".join(f"127.0.0.1:{server.client_port}" for server in servers)


def run(*command: object) -> bytes:
    return subprocess.run([str(word) for word in command], stdout=subprocess.PIPE, check=True).stdout


def build_load_generator() -> Path:
    target = Path(os.environ.get("CARGO_TARGET_DIR", HERE.parent.parent / "target")).resolve() / "peers"
    subprocess.run(["cargo", "build", "--release", "--locked", "--quiet", "--target-dir", target], cwd=HERE, check=True)
    return target / "release" / "peer-load"


def cell(samples: list[Sample]) -> str:
    rate, p50, p99 = (statistics.median(each[name] for each in samples) for name in ["ops_per_second", "p50_ms", "p99_ms"])
    return f"{rate:,.0f} ({p50:.1f} / {p99:.1f})"


def print_table(results: dict[tuple[str, int], dict[str, list[Sample]]]) -> None:
    print("Operations per second (median / 99th percentile latency in ms)\n")
    print("| workload | clients | Synod | etcd | ZooKeeper | to etcd | to ZooKeeper |\n" + "|---" * 7 + "|")
    for (workload, clients), samples in results.items():
        row = [workload, str(clients), *(cell(samples[system]) for system in ["synod", *PEERS])]
        ours, *peers = ([each["ops_per_second"] for each in samples[system]] for system in ["synod", *PEERS])
        row += [ratio(ours, theirs) for theirs in peers]
        print(f"| {' | '.join(row)} |")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("synod", type=Path, help="a release build of synod")
    workloads = ["put", "get", "propose", "propose-journal"]
    parser.add_argument("--workloads", nargs="+", choices=workloads, default=workloads)
    parser.add_argument("--clients", nargs="+", type=int, default=[1, 16, 64])
    parser.add_argument("--nodes", type=int, default=3)
    parser.add_argument("--tls", action="store_true", help="use TLS and credentials, for clients and between the nodes")
    parser.add_argument("--at", choices=["leader", "any"], default="leader", help="the nodes that clients call")
    parser.add_argument("--node-down", action="store_true", help="kill one follower; clients call the leader")
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--seconds", type=float, default=3, help="the length of each measurement")
    args = parser.parse_args()
    if args.node_down and args.at == "any":
        parser.error("--node-down excludes --at any")
    if not ZOOKEEPER_JAR.exists():
        parser.error("install etcd-server, etcd-client, zookeeper, protobuf-compiler and libprotobuf-dev first")

    with tempfile.TemporaryDirectory() as certs:
        run(args.synod.resolve(), "certs", "init", "--dir", certs)
        run(args.synod.resolve(), "certs", "node", "node", "--address", "127.0.0.1", "localhost", "--dir", certs)
        compare(args, Path(certs) if args.tls else None)


def compare(args: argparse.Namespace, certs: Path | None) -> None:
    load = build_load_generator()
    ca = [certs / "ca.pem"] if certs else []
    results: dict[tuple[str, int], dict[str, list[Sample]]] = {
        (workload, clients): defaultdict(list) for workload in args.workloads for clients in args.clients
    }
    for number in range(1, args.rounds + 1):
        print(f"round {number} of {args.rounds}", file=sys.stderr)
        for name in PEERS:
            with cluster(name, args.nodes, certs, args.at, args.node_down) as addresses:
                if name == "zookeeper":
                    for workload in ["get", "put"]:
                        measure(load, name, addresses, workload, 64, JIT_WARM_UP_SECONDS, *ca)
                measured: dict[tuple[str, int], Sample] = {}
                for (workload, clients), samples in results.items():
                    key = (workload.removesuffix("-journal"), clients)
                    if key not in measured:
                        measured[key] = measure(load, name, addresses, *key, args.seconds, *ca)
                    samples[name].append(measured[key])
        for (workload, clients), samples in results.items():
            options = ["--nodes", args.nodes, "--clients", clients, "--seconds", args.seconds, *(["--tls"] if certs else [])]
            options += ["--workload", *(["propose", "--journal"] if workload == "propose-journal" else [workload])]
            options += ["--node-down"] if args.node_down else ["--at", args.at]
            samples["synod"].append(measure(args.synod.resolve(), "bench", "--json", *options))
    print_table(results)


if __name__ == "__main__":
    main()
