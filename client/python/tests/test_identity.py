"""A client that meets another cluster at the address of its own."""

import unittest

from nodes import Nodes, until
from test_errors import Listener, forwards

import synod
from synod import (
    Cluster,
    Fenced,
    IndefiniteError,
    LockLost,
    OtherCluster,
    SessionLost,
    Unavailable,
)


def cluster_id(address):
    """The ID of the cluster at this address, once its node knows it."""

    def look():
        with Cluster(address) as cluster:
            try:
                return cluster.status(node=address).get("cluster_id")
            except Unavailable:
                return None

    return until("a cluster ID", look)


def replace(nodes, ports):
    """Replaces these nodes by a new cluster at the same addresses."""
    for port in ports:
        nodes.kill(port)
        nodes.wipe(port)
    for port in ports:
        nodes.start(port, "--new", members=ports)
    for port in ports:
        cluster_id(f"127.0.0.1:{port}")


class Identity(unittest.TestCase):
    def test_a_replaced_cluster_ends_locks_sessions_and_watches(self):
        with Nodes() as nodes, Cluster(nodes.addresses[0], timeout=30) as cluster:
            lock, session = cluster.lock("job", ttl=600).acquire(), cluster.session(ttl=600).open()
            watch, leaders = cluster.watch(), cluster.election("job").observe()
            self.assertEqual(next(leaders), lock.owner)
            former = cluster_id(nodes.addresses[0])

            with self.assertLogs("synod"):
                replace(nodes, nodes.ports)
                self.assertRaisesRegex(OtherCluster, former, cluster.kv.put, "k", 1)
            self.assertIsNone(cluster.kv.get("k"))
            self.assertRaises(Fenced, cluster.kv.put, "k", 1, fence=lock)
            self.assertRaises(SessionLost, cluster.kv.put, "k", 1, session=session)
            self.assertRaises(SessionLost, cluster.kv.txn, [], [{"put": "k", "value": 1, "session": session}])
            self.assertRaises(OtherCluster, next, watch)
            self.assertRaises(OtherCluster, next, leaders)
            self.assertRaisesRegex(LockLost, "another cluster", lock.release)
            self.assertRaisesRegex(SessionLost, "another cluster", session.close)
            with lock:
                self.assertEqual(cluster.kv.put("k", 2, fence=lock), 1)

    def test_a_change_that_a_renewal_finds_is_raised_by_the_next_call(self):
        with Nodes(1) as nodes, Cluster(nodes.addresses, timeout=30) as cluster:
            lock = cluster.lock("job", ttl=600).acquire()
            with self.assertLogs("synod"):
                replace(nodes, nodes.ports)
                renewal = synod._router.Background(target=self.assertRaises, args=(OtherCluster, lock._lease.renew))
                renewal.start()
                renewal.join()
            self.assertRaises(LockLost, lock.release)
            self.assertRaises(OtherCluster, cluster.kv.put, "k", 1)
            self.assertEqual(cluster.kv.put("k", 1), 1)

    def test_one_node_of_another_cluster_is_skipped_and_never_used(self):
        with Nodes() as nodes, Cluster(nodes.addresses, timeout=30) as cluster:
            first = nodes.addresses[0]
            with cluster.lock("job", ttl=600) as lock, self.assertLogs("synod") as logged:
                replace(nodes, nodes.ports[:1])
                cluster._good = cluster._given[0]
                cluster.kv.put("k", 1, fence=lock)
                self.assertRaises(OtherCluster, cluster.status, node=first)
            self.assertEqual([first in line for line in logged.output], [True])

            for port in nodes.ports[1:]:
                nodes.kill(port)
            for _ in range(2):
                self.assertRaises(OtherCluster, cluster.kv.put, "k", 2)
            with Cluster(first) as other:
                self.assertIsNone(other.kv.get("k"))

    def test_a_write_in_doubt_stays_in_doubt(self):
        with Nodes(1) as former, Nodes(1) as later, Cluster(former.addresses, timeout=30) as cluster:
            cluster_id(former.addresses[0])
            cluster_id(later.addresses[0])
            cluster.kv.put("k", 1)
            # The former cluster applies the first attempt, and its response is lost.
            attempts = [forwards(former.ports[0], lost=1)]

            def serve(connection, request):
                (attempts.pop() if attempts else forwards(later.ports[0], lost=0))(connection, request)

            with Listener(serve) as proxy, self.assertLogs("synod"), self.assertRaisesRegex(IndefiniteError, "another cluster"):
                cluster.call("kv.put", "k", 2, node=proxy.address)
            self.assertEqual(cluster.kv.get("k"), 2)
            with Cluster(later.addresses) as other:
                self.assertIsNone(other.kv.get("k"))


if __name__ == "__main__":
    unittest.main()
