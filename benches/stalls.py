#!/usr/bin/env python3
"""Prints the longest driver stall that each method causes, alone and in a full multicall, on a large state.

    python3 benches/stalls.py target/release/synod [METHOD...]

A second process calls `bully.status`, which only waits for the driver, in a loop. Its longest round trip during a call
is the stall. That includes disk syncs and scheduling delays, so run this on an idle machine. The goal is under 50 ms.
"""

import argparse
import contextlib
import json
import multiprocessing
import resource
import socket
import time
from collections.abc import Callable, Iterator
from multiprocessing.sharedctypes import Synchronized
from typing import Any
from urllib.request import urlopen
from xmlrpc.client import Fault, ServerProxy, dumps

from driver import Cluster, until

GOAL_MS = 50
BATCH = 1000
HOUR_MS = 3_600_000
# Methods that change the node or the cluster, and the multicall itself.
SKIPPED = ("lab.", "validator1.", "restart", "bully.elect", "dht.leave", "cluster.add", "system.multicall")
# Arguments by parameter name; the others get one by their type.
ARGUMENTS: dict[str, Any] = {
    "since": 0,
    "timeout_ms": 0,
    "ttl_ms": HOUR_MS,
    "prefix": "",
    "request": "client/1",
    "then": [{"get": "large"}],
    "ids": list(range(90)),
}


def probe(url: str, longest: "Synchronized[float]", rounds: "Synchronized[int]") -> None:
    """Records the longest round trip, in seconds."""
    node = ServerProxy(url)
    while True:
        began = time.perf_counter()
        node.bully.status()
        longest.value = max(longest.value, time.perf_counter() - began)
        rounds.value += 1
        time.sleep(0.001)


class Bench:
    """One node, and the probe beside it."""

    def __init__(self, port: int) -> None:
        self.port = port
        self.url = f"http://127.0.0.1:{port}"
        self.node: Any = ServerProxy(self.url)
        self.longest = multiprocessing.Value("d", 0.0)
        self.rounds = multiprocessing.Value("q", 0)

    def many(self, method: str, rows: list[list[Any]]) -> None:
        """Calls a method once for each row, without parsing the results."""
        for first in range(0, len(rows), BATCH):
            calls = [{"methodName": method, "params": row, "independent": True} for row in rows[first : first + BATCH]]
            with self.send("system.multicall", calls) as connection:
                drain(connection)

    def send(self, method: str, *params: Any) -> socket.socket:
        """Starts a call on a new connection."""
        body = dumps(params, method).encode()
        head = f"POST /RPC2 HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Type: text/xml\r\nContent-Length: {len(body)}\r\n\r\n"
        connection = socket.create_connection(("127.0.0.1", self.port))
        connection.sendall(head.encode() + body)
        return connection

    def once(self, method: str, *params: Any) -> None:
        with self.send(method, *params) as connection:
            drain(connection)

    def stall_ms(self, work: Callable[..., None], *arguments: Any) -> float:
        """The longest round trip of the probe while `work` runs."""
        self.settle()
        self.longest.value = 0
        work(*arguments)
        self.settle()
        return float(self.longest.value) * 1000

    def settle(self) -> None:
        rounds = self.rounds.value
        until("the probe", lambda: self.rounds.value > rounds + 1)

    def fill(self) -> None:
        large, line = "x" * 1_000_000, "x" * 62_500
        for method in ("kv.put", "queue.put", "register.write", "dht.set"):
            self.once(method, "large", large)
        self.once("propose", large, "large")
        self.once("files.create", "large")
        self.many("files.append", [["large", line]] * 16)
        self.many("board.eventual.post", [[line]] * 16)
        self.many("board.strong.post", [[f"post {n}"] for n in range(10_000)])
        self.many("kv.put", [[f"key {n}", "x" * 400] for n in range(10_000)])
        self.many("files.create", [[f"file {n}"] for n in range(1000)])
        self.many("session.open", [[HOUR_MS]] * 1000)
        self.many("lock.acquire", [["shared", f"reader {n}", HOUR_MS, 0, {"shared": True}] for n in range(1000)])

    def methods(self) -> Iterator[tuple[str, list[Any]]]:
        """All client methods, with arguments for their required parameters."""
        with urlopen(f"{self.url}/v1/openapi.json") as reply:
            operations = [path["post"] for path in json.load(reply)["paths"].values()]
        for operation in operations:
            method, role = operation["operationId"], operation["x-role"]
            if role == "peer" or method.startswith(SKIPPED):
                continue
            named = operation["requestBody"]["content"]["application/json"]["schema"]["anyOf"][0]
            by_type: dict[str, object] = {"string": "large" if role == "reader" else "small", "array": [], "object": {}}
            arguments = []
            for name in named["required"]:
                usual = self.port if name.endswith("node") else by_type.get(str(named["properties"][name].get("type")), 1)
                arguments.append(ARGUMENTS.get(name, usual))
            yield method, arguments

    def waiting_writers(self) -> None:
        self.many("lock.acquire", [["shared", f"writer {n}", HOUR_MS, 200] for n in range(100)])

    def many_prefixes(self) -> None:
        for count in (256, 70_000):
            self.once("kv.watch", "none", 0, 0, {"also": [f"key {n}/" for n in range(count)]})

    def large_watches(self) -> None:
        since = self.node.kv.put("small", 1)["counter"]
        watches = [self.send("kv.watch", "watched", since, 60_000) for _ in range(1000)]
        self.once("kv.put", "watched", "x" * 900_000)
        for connection in watches:
            with connection:
                drain(connection)


def drain(connection: socket.socket) -> None:
    """Reads one response."""
    with connection.makefile("rb") as reply:
        head = list(iter(lambda: reply.readline().strip().lower(), b""))
        reply.read(next(int(line.split(b":")[1]) for line in head if line.startswith(b"content-length")))


def has_leader(node: ServerProxy) -> bool:
    with contextlib.suppress(Fault):
        return bool(node.kv.put("small", 1))
    return False


def report(name: str, *stalls_ms: float) -> None:
    mark = "  above the goal" if max(stalls_ms) > GOAL_MS else ""
    print(f"{name:40}{''.join(f'{ms:11.1f}' for ms in stalls_ms)}{mark}", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("binary")
    parser.add_argument("methods", nargs="*", help="only methods with these prefixes")
    arguments = parser.parse_args()
    _, descriptors = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (descriptors, descriptors))
    with Cluster(1, lab=True, program=arguments.binary) as nodes:
        bench = Bench(nodes.ports[0])
        until("a leader", lambda: has_leader(bench.node))
        bench.fill()
        prober = multiprocessing.Process(target=probe, args=(bench.url, bench.longest, bench.rounds), daemon=True)
        prober.start()
        try:
            print(f"{'longest stall in ms':40}{'alone':>11}{'multicall':>11}")
            report("no call", bench.stall_ms(time.sleep, 0.5))
            report("1,000 holders, 100 waiting writers", bench.stall_ms(bench.waiting_writers))
            report("watches with 256 and 70,000 prefixes", bench.stall_ms(bench.many_prefixes))
            report("1,000 watches of a 900 KB value", bench.stall_ms(bench.large_watches))
            for method, params in bench.methods():
                if method.startswith(tuple(arguments.methods) or ""):
                    alone = bench.stall_ms(bench.once, method, *params)
                    report(method, alone, bench.stall_ms(bench.many, method, [params] * BATCH))
        finally:
            prober.terminate()


if __name__ == "__main__":
    main()
