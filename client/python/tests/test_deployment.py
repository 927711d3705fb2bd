"""Clients behind tunnels and load balancers, of restored clusters, and on machines that are suspended."""

from __future__ import annotations

import contextlib
import socket
import subprocess
import threading
import time
import unittest
from collections.abc import Iterator
from pathlib import Path
from typing import Any
from unittest import mock
from xmlrpc.client import Fault, dumps

from nodes import SYNOD, Nodes, free_ports, until
from test_errors import request_from

import synod
from synod import (
    Cluster,
    IndefiniteError,
    LockLost,
    OtherCluster,
    SessionLost,
    Unavailable,
)


class FakeNode:
    """Answers every read with "blue", and names one member. It refuses connections unless it is `listening`."""

    def __init__(self, port: int, member: str = "") -> None:
        self.port, self.address, self.member = port, f"127.0.0.1:{port}", member
        self.status, self.cluster, self.headers = 200, "ours", ""

    @contextlib.contextmanager
    def listening(self) -> Iterator[None]:
        with socket.create_server(("127.0.0.1", self.port)) as server:
            thread = threading.Thread(target=self._serve, args=(server,), daemon=True)
            thread.start()
            try:
                yield
            finally:
                server.shutdown(socket.SHUT_RDWR)
                thread.join()

    def _serve(self, server: socket.socket) -> None:
        while True:
            try:
                connection = server.accept()[0]
            except OSError:
                return
            with connection, contextlib.suppress(OSError):
                connection.sendall(self._response(request_from(connection)))

    def _response(self, request: bytes) -> bytes:
        result = {"found": True, "value": "blue", "version": 1, "members": [{"address": self.member or self.address}]}
        is_foreign = b"Synod-Cluster" in request and f"Synod-Cluster: {self.cluster}".encode() not in request
        body = dumps(Fault(170, "another cluster") if is_foreign else (result,), methodresponse=True)
        head = f"HTTP/1.1 {self.status} X\r\nSynod-Cluster: {self.cluster}\r\nConnection: close\r\n"
        return f"{head}{self.headers}Content-Length: {len(body)}\r\n\r\n{body}".encode()


@contextlib.contextmanager
def returning(node: FakeNode) -> Iterator[None]:
    """The node starts to listen when it has refused three connections."""
    connect, attempts = synod._connection.Connection._connect, []
    with contextlib.ExitStack() as stack:

        def counted(connection: Any, target: tuple[str, int]) -> None:
            if target[1] == node.port and threading.current_thread() is threading.main_thread():
                attempts.append(target)
                if len(attempts) == 4:
                    stack.enter_context(node.listening())
            connect(connection, target)

        with mock.patch.object(synod._connection.Connection, "_connect", counted):
            yield


class Addresses(unittest.TestCase):
    def setUp(self) -> None:
        public, internal = free_ports(2)
        self.internal = FakeNode(internal)
        self.public = FakeNode(public, self.internal.address)
        self.cluster = Cluster(self.public.address, timeout=30)
        self.addCleanup(self.cluster.close)

    def discover(self) -> None:
        with self.public.listening():
            self.assertEqual(self.cluster.kv.get("color"), "blue")
        self.assertEqual([str(member) for member in self.cluster._members], [self.internal.address])

    def test_a_refused_connection_is_retried(self) -> None:
        for _ in ("before the members are known", "after"):
            with returning(self.public):
                self.assertEqual(self.cluster.kv.put("color", "blue"), 1)

    def test_the_timeout_ends_the_retries(self) -> None:
        self.assertRaisesRegex(Unavailable, "nothing was done", self.cluster.kv.put, "color", "blue", timeout=0.3)

    def test_a_503_is_definite_only_with_retry_after(self) -> None:
        self.public.status = 503
        with self.public.listening():
            self.assertRaises(IndefiniteError, self.cluster.kv.put, "color", "blue", timeout=2)
            self.assertRaises(Unavailable, self.cluster.kv.get, "color", timeout=1)
            self.public.headers = "Retry-After: 1\r\n"
            self.assertRaises(Unavailable, self.cluster.kv.put, "color", "blue", timeout=2)

    def test_several_addresses_and_a_named_node_are_tried_once(self) -> None:
        with returning(self.public):
            self.assertRaises(Unavailable, Cluster([self.public.address, self.internal.address]).kv.get, "color")
            self.assertRaises(Unavailable, self.cluster.status, node=self.public.address)

    def test_the_address_is_kept_whatever_responds_at_an_internal_one(self) -> None:
        self.discover()
        for status, cluster in [(200, "other"), (401, "other"), (403, "ours"), (404, "ours")]:
            self.internal.status, self.internal.cluster = status, cluster
            with self.subTest(status), mock.patch("logging.Logger.warning"):
                with self.internal.listening(), returning(self.public):
                    self.assertEqual(self.cluster.kv.get("color"), "blue")
                self.assertEqual((str(self.cluster._good), self.cluster._identity.id), (self.public.address, "ours"))

    def test_given_addresses_come_before_members_that_never_answered(self) -> None:
        first = FakeNode(free_ports(1)[0], self.internal.address)
        with Cluster([first.address, self.public.address], timeout=30) as cluster:
            with first.listening():
                cluster.kv.get("color")
            with self.public.listening(), self.internal.listening():
                cluster.kv.get("color")
            self.assertEqual(str(cluster._good), self.public.address)

    def test_another_cluster_at_the_given_address_is_reported(self) -> None:
        self.discover()
        self.public.cluster = "restored"
        with self.public.listening(), self.assertLogs("synod"):
            self.assertRaises(OtherCluster, self.cluster.kv.get, "color")


class Numbers(unittest.TestCase):
    def test_only_the_nodes_own_numbers_become_integers(self) -> None:
        large, digits = 2.0**40, str(2**60)
        stored = {"value": {"counter": large, "token": digits}, "accepted_value": large, "key": digits}
        instance = {"id": digits, "address": large}
        sent = [{"counter": large, "rows": [{"token": digits, **stored}]}, instance, 1.0]
        wanted = [{"counter": 2**40, "rows": [{"token": 2**60, **stored}]}, instance, 1.0]
        self.assertEqual(repr(synod._values.decode(dumps((sent,), methodresponse=True).encode())), repr(wanted))

    def test_they_are_integers_and_cursors_after_a_restore(self) -> None:
        for highest in (2**31, 2**40):
            with self.subTest(highest), Nodes(1) as nodes:
                self.restore(nodes, highest)
                with Cluster(nodes.addresses, timeout=30) as cluster:
                    self.check_numbers(cluster, highest)

    def restore(self, nodes: Nodes, highest: int) -> None:
        port, directory = nodes.ports[0], Path(nodes._directory.name)
        with Cluster(nodes.addresses, timeout=30) as cluster:
            cluster.kv.put("ready", True)
        backup, data = directory / "backup", directory / str(port)
        subprocess.run([SYNOD, "backup", "--connect", nodes.addresses[0], backup], check=True, capture_output=True)
        nodes.kill(port)
        nodes.wipe(port)
        subprocess.run([SYNOD, "restore", backup, "--data", data, f"--highest={highest}"], check=True, capture_output=True)
        nodes.start(port)

    def check_numbers(self, cluster: Cluster, highest: int) -> None:
        call = cluster.call
        written = call("kv.put", "key", 2.0**40)
        call("kv.cas", "key", written["version"], 2)
        posts = [call("board.strong.post", text)["id"] for text in "ab"]
        items = [call("queue.put", "jobs", value)["id"] for value in "ab"]
        sessions = [call("session.open", 60_000, name)["id"] for name in "ab"]
        token = call("lock.acquire", "job", "me", 60_000)["token"]
        for number in (written["version"], written["counter"], token, *posts, *items, *sessions):
            self.assertIs(type(number), int)
            self.assertGreater(number, highest)
        self.assertEqual(repr(cluster.kv.get("key", at=written["counter"])), repr(2.0**40))
        self.assertEqual([event["value"] for event in call("kv.watch", "key", written["counter"], 0)["events"]], [2])
        self.assertEqual([row["id"] for row in call("board.strong.list", {"after": posts[0]})], posts[1:])
        self.assertEqual([row["id"] for row in call("queue.list", "jobs", {"after": items[0]})["entries"]], items[1:])
        self.assertEqual([row["id"] for row in call("session.list", {"after": sessions[0]})["entries"]], sessions[1:])
        self.assertTrue(call("lock.release", "job", "me", token)["released"])


@unittest.skipUnless(hasattr(time, "CLOCK_BOOTTIME"), "needs CLOCK_BOOTTIME")
class Suspension(unittest.TestCase):
    def setUp(self) -> None:
        self.suspended = 0.0
        real = time.clock_gettime

        def clock_gettime(clock: int) -> float:
            return real(clock) + (self.suspended if clock == time.CLOCK_BOOTTIME else 0)

        stack = contextlib.ExitStack()
        self.addCleanup(stack.close)
        stack.enter_context(mock.patch("time.clock_gettime", clock_gettime))
        self.cluster = stack.enter_context(Cluster(stack.enter_context(Nodes(1)).addresses, timeout=30))

    def test_a_suspension_beyond_the_ttl_ends_every_lease(self) -> None:
        self.cluster.queue("jobs").put(1)
        for lease, error in [
            (self.cluster.lock("job", 600), LockLost),
            (self.cluster.election("leader", 600).campaign(), LockLost),
            (self.cluster.queue("jobs").take(600), LockLost),
            (self.cluster.session(600), SessionLost),
        ]:
            with self.subTest(lease), self.assertRaises(error), lease:
                self.assertFalse(lease.is_lost)
                self.suspended += 601
                self.assertTrue(lease.is_lost)

    def test_a_shorter_suspension_is_followed_by_a_renewal(self) -> None:
        with self.cluster.lock("job", 600) as lock:
            expiry = lock._lease.until
            self.suspended += 500
            until("a renewal", lambda: lock._lease.until > expiry + 400)


if __name__ == "__main__":
    unittest.main()
