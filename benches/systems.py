"""Clusters of Synod, etcd and ZooKeeper on loopback, with their default durability. Needs Linux."""

import re
import socket
import ssl
import subprocess
import tempfile
import time
import urllib.request
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import NamedTuple

from driver import free_ports

JARS = Path("usr/share/java")
ELECTION_TIMEOUT_SECONDS = 180


class Peers(NamedTuple):
    """The builds of etcd and ZooKeeper: Debian's packages, installed or unpacked under `root` with `dpkg -x`."""

    root: Path = Path("/")

    def program(self, name: str) -> str:
        return str(self.root / "usr/bin" / name)

    def class_path(self) -> list[Path]:
        """The manifest of zookeeper.jar names the installed libraries, among them another Jute, but lacks some of Netty's."""
        return [self.root / JARS / "zookeeper-jute.jar", self.root / JARS / "zookeeper.jar", *("/" / JARS).glob("netty-*.jar")]

    def versions(self) -> str:
        etcd = run(self.program("etcd"), "--version").split()[2]
        return f"etcd {etcd}, {self.class_path()[1].resolve().stem.replace('zookeeper-', 'ZooKeeper ')}"


INSTALLED = Peers()


class Conditions(NamedTuple):
    """What makes a cluster slower than it is on loopback with this machine's disk."""

    delay_proxy: tuple[str, ...] = ()  # The command line of `peer-delay`, without its ports.
    sync_delay_us: int = 0

    def prefix(self) -> list[str]:
        """The command that delays a server's syncs. Unlike a preloaded library, strace also affects a Go program."""
        calls = "fsync,fdatasync"
        options = ["-DfqqZ", "--seccomp-bpf", "--signal=none", f"--trace={calls}", f"--inject={calls}:delay_exit={self.sync_delay_us}"]
        return ["strace", *options] if self.sync_delay_us else []


PLAIN = Conditions()


class Server(NamedTuple):
    command: list[str]
    client_port: int
    status_port: int
    status_ca: Path | None = None

    @property
    def address(self) -> str:
        return f"127.0.0.1:{self.client_port}"

    def metric(self, pattern: str) -> float:
        """The sum of the samples whose names match. For Synod and etcd."""
        tls = [urllib.request.HTTPSHandler(context=ssl.create_default_context(cafile=self.status_ca))] if self.status_ca else []
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}), *tls)
        with opener.open(f"{'https' if tls else 'http'}://127.0.0.1:{self.status_port}/metrics", timeout=10) as response:
            samples = re.findall(rf"^{pattern}(?:{{.*}})? (\S+)$", response.read().decode(), re.MULTILINE)
        if not samples:
            raise OSError(f"{self.address} has no metric {pattern}")
        return sum(map(float, samples))

    def is_leader(self) -> bool:
        """Raises OSError unless the server is ready."""
        if self.command[0] != "java":
            return self.metric("(?:etcd|synod)_server_is_leader") == 1
        with socket.create_connection(("127.0.0.1", self.status_port), timeout=2) as connection:
            connection.sendall(b"srvr")
            status = connection.makefile("rb").read()
        if b"Mode: " not in status:
            raise OSError(f"{self.address} is not serving")
        return b"Mode: leader" in status


class Running(NamedTuple):
    servers: list[Server]
    processes: list[subprocess.Popen[bytes]]

    def leader(self) -> Server:
        """Waits until all servers respond, and one of them leads."""
        deadline, why = time.monotonic() + ELECTION_TIMEOUT_SECONDS, ""
        while time.monotonic() < deadline:
            for process in self.processes:
                if process.poll() is not None:
                    raise OSError(f"{process.args!r} exited with {process.returncode}")
            try:
                if leaders := [server for server in self.servers if server.is_leader()]:
                    return leaders[0]
                why = "no leader"
            except OSError as error:
                why = str(error)
            time.sleep(0.2)
        raise TimeoutError(f"{self.servers[0].command[0]} is not ready after {ELECTION_TIMEOUT_SECONDS} s: {why}")

    def kill_follower(self) -> None:
        follower = self.servers.index(self.leader()) - 1
        self.servers.pop(follower)
        self.processes.pop(follower).kill()

    def cpu_seconds(self) -> float:
        # The clock of clock_getcpuclockid, which is more precise than the ticks in /proc.
        return sum(time.clock_gettime(~process.pid << 3 | 2) for process in self.processes if process.returncode is None)


class Links(NamedTuple):
    """The ports of a cluster."""

    own: list[int]  # Where each server listens for its peers.
    called: list[int]  # Where its peers call it: the same port, or a proxy's.
    spare: list[int]  # At least three more for each server.


@contextmanager
def cluster(
    system: str | list[str], nodes: int, certs: Path | None = None, peers: Peers = INSTALLED, conditions: Conditions = PLAIN
) -> Iterator[Running]:
    """Runs "etcd", "zookeeper", or a command line of `synod serve`. `certs` is a directory from `create_credentials`."""
    with tempfile.TemporaryDirectory() as directory, ExitStack() as stack:

        def start(command: list[str]) -> subprocess.Popen[bytes]:
            process = stack.enter_context(subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL))
            stack.callback(process.kill)
            return process

        ports = free_ports(5 * nodes)
        own, ports = ports[:nodes], ports[nodes:]
        called, ports = (ports[:nodes], ports[nodes:]) if conditions.delay_proxy else (own, ports)
        links = Links(own, called, ports)
        if isinstance(system, list):
            servers = configure_synod(system, Path(directory), links, certs)
        else:
            servers = {"etcd": configure_etcd, "zookeeper": configure_zookeeper}[system](Path(directory), links, certs, peers)
        if conditions.delay_proxy:
            start([*conditions.delay_proxy, *(f"{proxy}:{port}" for proxy, port in zip(called, own))])
        running = Running(servers, [start(conditions.prefix() + server.command) for server in servers])
        leader = running.leader()
        if certs and system == "etcd":
            for words in ["user add root:secret", "user grant-role root root", "auth enable"]:
                run(peers.program("etcdctl"), f"--endpoints=https://{leader.address}", f"--cacert={certs}/ca.pem", *words.split())
        yield running


def run(*command: object) -> str:
    return subprocess.check_output([str(word) for word in command], text=True)


def create_credentials(synod: Path, certs: Path) -> str:
    """Writes certificates for all systems, and credentials for Synod. Returns the secret of Synod's user `root`."""
    run(synod, "certs", "init", "--dir", certs)
    run(synod, "certs", "node", "node", "--address", "127.0.0.1", "localhost", "--dir", certs)
    run(synod, "credentials", "cluster", certs / "cluster.secret")
    return run(synod, "credentials", "add", "root", "--role", "admin", "--file", certs / "credentials.toml").split()[0]


def configure_synod(serve: list[str], directory: Path, links: Links, certs: Path | None) -> list[Server]:
    command = [*serve, "--new", *(f"--member={port}=127.0.0.1:{called}" for port, called in zip(links.own, links.called))]
    if certs:
        files = {"tls-cert": "node.pem", "tls-key": "node.key", "tls-ca": "ca.pem"}
        files |= {"credentials": "credentials.toml", "cluster-secret": "cluster.secret"}
        command += ["--open-metrics", *(f"--{option}={certs / file}" for option, file in files.items())]
    ca = certs / "ca.pem" if certs else None
    own = [[f"--id={port}", f"--listen=127.0.0.1:{port}", f"--data={directory}/{port}"] for port in links.own]
    return [Server(command + options, port, port, ca) for options, port in zip(own, links.own)]


def configure_etcd(directory: Path, links: Links, certs: Path | None, peers: Peers) -> list[Server]:
    nodes, ports = len(links.own), links.spare
    urls, own, called = ([f"{'https' if certs else 'http'}://127.0.0.1:{port}" for port in each] for each in [ports, links.own, links.called])
    cluster = ",".join(f"node{node}={called[node]}" for node in range(nodes))
    servers = []
    for node in range(nodes):
        options = {
            "name": f"node{node}",
            "data-dir": str(directory / str(node)),
            "initial-cluster": cluster,
            "listen-client-urls": urls[node],
            "advertise-client-urls": urls[node],
            "listen-peer-urls": own[node],
            "initial-advertise-peer-urls": called[node],
            "listen-metrics-urls": f"http://127.0.0.1:{ports[2 * nodes + node]}",
            "quota-backend-bytes": str(8 << 30),
            "bcrypt-cost": "4",  # Every connection logs in, before the measurement.
        }
        if certs:
            files = {"cert": "node.pem", "key": "node.key", "peer-cert": "node.pem", "peer-key": "node.key", "peer-trusted-ca": "ca.pem"}
            options |= {f"{name}-file": str(certs / file) for name, file in files.items()}
        command = [peers.program("etcd"), *(f"--{name}={value}" for name, value in options.items())]
        servers.append(Server(command, ports[node], ports[2 * nodes + node]))
    return servers


def configure_zookeeper(directory: Path, links: Links, certs: Path | None, peers: Peers) -> list[Server]:
    nodes, ports = len(links.own), links.spare
    servers = []
    for node in range(nodes):
        quorum_ports = [*links.called[:node], links.own[node], *links.called[node + 1 :]]
        members = [f"server.{at + 1}=127.0.0.1:{port}:{ports[nodes + at]}" for at, port in enumerate(quorum_ports)]
        data = directory / str(node)
        data.mkdir()
        (data / "myid").write_text(str(node + 1))
        settings = [f"dataDir={data}", f"clientPort={ports[node]}", "clientPortAddress=127.0.0.1", "tickTime=2000"]
        settings += ["initLimit=10", "syncLimit=5", "maxClientCnxns=0", "admin.enableServer=false", *members]
        client_port = ports[2 * nodes + node if certs else node]
        if certs:
            (data / "own.pem").write_text((certs / "node.key").read_text() + (certs / "node.pem").read_text())
            settings += [f"secureClientPort={client_port}", "secureClientPortAddress=127.0.0.1", "ssl.clientAuth=none"]
            settings += ["sslQuorum=true", "serverCnxnFactory=org.apache.zookeeper.server.NettyServerCnxnFactory"]
            for scope in ["ssl", "ssl.quorum"]:
                settings += [f"{scope}.keyStore.location={data}/own.pem", f"{scope}.trustStore.location={certs}/ca.pem"]
        (data / "zoo.cfg").write_text("\n".join(settings))
        main_class = "org.apache.zookeeper.server.quorum.QuorumPeerMain"
        class_path = ":".join(map(str, peers.class_path()))
        # The heap has its full size from the start, so that no measurement pays for its growth.
        command = ["java", "-Xms1g", "-Xmx1g", "-XX:+AlwaysPreTouch", "-cp", class_path, main_class, str(data / "zoo.cfg")]
        servers.append(Server(command, client_port, ports[node]))
    return servers
