"""Failures of Python's sockets, resolver and parser, and what the client learns from them."""

from __future__ import annotations

import socket
import threading
import unittest
from typing import Any
from unittest import mock

from nodes import free_ports, until
from test_deployment import FakeNode
from test_errors import Listener, says_nothing
from timing import timing

import synod
from synod import Cluster, DefiniteError, IndefiniteError, Unavailable


class Outcomes(unittest.TestCase):
    def test_an_incomplete_request_is_definite(self) -> None:
        for error in (ConnectionResetError("reset"), TimeoutError("timed out")):
            with Listener(says_nothing) as node, mock.patch.object(synod._connection.Connection, "wait_for", side_effect=error):
                self.assertRaises(Unavailable, Cluster(node.address, timeout=0.3).kv.put, "key", 1)

    def test_a_refusal_is_definite_without_its_body(self) -> None:
        head = b"HTTP/1.1 413 Too Large\r\nContent-Length: 9\r\n\r\n"
        with Listener(lambda connection, _: connection.sendall(head)) as node:
            self.assertRaisesRegex(DefiniteError, "413", Cluster(node.address, timeout=30).kv.put, "key", 1)

    def test_a_garbled_response_is_indefinite(self) -> None:
        response = b"HTTP/1.0 200 OK\r\n\r\n<params><param><value><int>x</int></value></param></params>"
        with Listener(lambda connection, _: connection.sendall(response)) as node:
            self.assertRaises(IndefiniteError, Cluster(node.address, timeout=30).call, "tpc.open", "a", 1, node=node.address)

    def test_a_port_without_a_node_gets_no_unrepeatable_call_and_no_endless_wait(self) -> None:
        with Listener(says_nothing) as node:
            cluster = Cluster(node.address, timeout=0.3)
            self.assertRaises(Unavailable, cluster.call, "tpc.open", "a", 1)
        self.assertRaises(Unavailable, cluster.lock("job").acquire)

    def test_the_timeout_bounds_a_name_lookup(self) -> None:
        node, over, resolve = FakeNode(free_ports(1)[0]), threading.Event(), socket.getaddrinfo

        def hanging(host: str, port: int, **options: Any) -> Any:
            if not options.get("flags"):
                self.assertTrue(over.wait(60))
            return resolve(host, port, **options)

        with node.listening(), mock.patch("socket.getaddrinfo", hanging), Cluster(f"localhost:{node.port}") as cluster:
            self.assertRaises(Unavailable, cluster.kv.put, "color", 1, timeout=0.1)
            over.set()
            self.assertEqual(cluster.kv.get("color", timeout=30), "blue")


class Members(unittest.TestCase):
    def test_a_node_that_timed_out_is_tried_last(self) -> None:
        with socket.create_server(("127.0.0.1", 0)) as hung, mock.patch.object(synod._hedging.Hedge, "check", return_value=1):
            addresses = [f"127.0.0.1:{port}" for port in (hung.getsockname()[1], *free_ports(1))]
            cluster = Cluster(addresses, timeout=1)
            self.assertRaises(Unavailable, cluster.kv.get, "color")
            self.assertEqual([str(address) for address in cluster._order(None)], addresses[::-1])

    def test_a_poll_leaves_a_node_whose_probe_fails_at_once(self) -> None:
        cluster = Cluster([f"127.0.0.1:{port}" for port in free_ports(2)])
        removed, member = cluster._given
        probes = [mock.Mock(health=synod._hedging._RESPONSIVE, is_done=True), mock.Mock(health=synod._hedging._SILENT, is_done=False)]
        with mock.patch.object(cluster, "_probe", side_effect=probes), mock.patch.object(synod._hedging, "_PROBE_INTERVAL", 600):
            hedge = synod._hedging.Hedge(cluster, removed, cluster._identity, 0)
            hedge.check()
            probes[1].health = synod._hedging._CURRENT
            hedge.check()
            self.assertRaises(socket.timeout, hedge.check)
        self.assertEqual(hedge.winner, member)

    def test_a_holder_refreshes_between_its_renewals(self) -> None:
        node, other = map(FakeNode, free_ports(2))
        with node.listening(), timing(REFRESH=0, IDLE_REFRESH=0.05), Cluster(node.address) as cluster:
            cluster.kv.get("color")
            lease = synod._leases.Lease(cluster, 3600)
            lease.until = synod._timing.lease_time() + lease.ttl
            lease.begin()
            node.member = other.address
            until("the new member", lambda: list(map(str, cluster._members)) == [node.member])
