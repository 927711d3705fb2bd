"""A hung node neither blocks a call nor turns a failure into a success."""

import unittest
from unittest import mock

from nodes import Nodes, until
from timing import timing

import synod
from synod import Cluster, IndefiniteError, Unavailable


class OneFaultyNode(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.nodes = Nodes(lab=True)
        cls.addClassCleanup(cls.nodes.__exit__)

    def setUp(self):
        # Without hedging, one attempt now uses up the whole timeout, so no test needs to measure time.
        patch = timing(ATTEMPT=30, MARGIN=0)
        patch.__enter__()
        self.addCleanup(patch.__exit__, None, None, None)
        admin = self.connect(self.nodes.addresses)
        for address in self.nodes.addresses:
            admin.call("kv.put", "ready", True, node=address)
        leader = until("a leader", lambda: admin.call("bully.status").get("leader"))
        self.port = min(set(self.nodes.ports) - {leader})
        self.faulty = f"127.0.0.1:{self.port}"
        self.others = [address for address in self.nodes.addresses if address != self.faulty]
        self.healthy = self.connect(self.others)

    def connect(self, addresses=None):
        cluster = Cluster(addresses or [self.faulty, *self.others], timeout=20)
        self.addCleanup(cluster.close)
        return cluster

    def hang(self):
        self.nodes.pause(self.port)
        self.addCleanup(self.nodes.resume, self.port)

    def test_non_idempotent_calls_do_not_accumulate_connections(self):
        for value in range(5):
            self.healthy.call("register.write", "pooled", value)
        self.assertEqual(max(map(len, self.healthy._idle.values())), 1)

    def test_leases_survive_a_hung_node(self):
        self.healthy.queue("jobs").put(1)
        leases = [
            self.connect().session(ttl=4),
            self.connect().lock("lock", ttl=4),
            self.connect().election("election", ttl=4).campaign(),
            self.connect().queue("jobs").take(ttl=4),
        ]
        with leases[0], leases[1], leases[2], leases[3]:
            self.hang()
            self.healthy.kv.put("timer", 1, ttl=4.5)
            until("a whole TTL", lambda: self.healthy.kv.get("timer") is None)


class Outage(unittest.TestCase):
    def test_unconfirmed_releases_raise(self):
        with Nodes(1) as nodes, Cluster(nodes.addresses, timeout=30) as cluster:
            cluster.queue("jobs").put(1)
            calls = {
                "item": cluster.queue("jobs").take(ttl=600).acquire().ack,
                "lock": cluster.lock("lock", ttl=600).acquire().release,
                "barrier": cluster.barrier("barrier", 1, ttl=600).acquire().release,
                "election": cluster.election("election", ttl=600).campaign().acquire().release,
                "session": cluster.session(ttl=600).open().close,
            }
            with self.assertRaises(Unavailable), cluster.lock("block", ttl=600):
                nodes.kill(nodes.ports[0])
                cluster.timeout = 0.2
            for name, call in calls.items():
                with self.subTest(name):
                    self.assertRaisesRegex(Unavailable, "unconfirmed", call)

    def test_an_outage_after_a_grant_is_indefinite(self):
        with Nodes(1) as nodes, Cluster(nodes.addresses, timeout=30) as cluster:
            lock = cluster.lock("lock", wait=0)
            renew = synod._leases.Lease.renew

            def crash_and_renew(*args):
                nodes.kill(nodes.ports[0])
                cluster.timeout = 0.2
                renew(*args)

            with mock.patch.object(synod._leases.Lease, "renew", crash_and_renew):
                self.assertRaisesRegex(IndefiniteError, "was granted", lock.acquire)
