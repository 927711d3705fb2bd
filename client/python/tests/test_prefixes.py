"""Deleting by prefix, listing one level, and keeping a TTL."""

import unittest

from nodes import Nodes

from synod import Cluster, DefiniteError, Fenced


class Prefixes(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        nodes = Nodes(1)
        cls.addClassCleanup(nodes.__exit__)
        cls.cluster = Cluster(nodes.addresses, timeout=30)
        cls.addClassCleanup(cls.cluster.close)
        cls.kv = cls.cluster.kv

    def fill(self, keys):
        for start in range(0, len(keys), 100):
            self.kv.txn([], [{"put": key, "value": 1} for key in keys[start : start + 100]])

    def test_all_pages_show_one_revision(self):
        self.fill([f"pages/k{number}" for number in range(1100)] + ["pages/z"])
        keys = self.kv.list("pages/")
        next(keys)
        self.kv.txn([], [{"delete": "pages/z"}, {"put": "pages/a", "value": 1}])
        self.assertEqual(list(keys)[-1].key, "pages/z")

        jobs, board = self.cluster.queue("pages"), self.cluster.board
        for add, rows in ((jobs.put, jobs.list), (board.post, board.list)):
            for number in range(1001):
                add(str(number))
            listed = rows()
            next(listed)
            add("later")
            self.assertEqual(len(list(listed)), 1000)

    def test_delete_prefix(self):
        self.fill(["a/1", "a/2", "ab"])
        with self.cluster.lock("lock", ttl=600) as lock:
            stale = lock.token
        self.assertRaises(Fenced, self.kv.delete_prefix, "a/", fence=stale)
        self.assertEqual([self.kv.delete_prefix("a/", request="test/1") for _ in range(2)], [2, 2])
        self.assertEqual(self.kv.delete_prefix("a/"), 0)
        self.assertEqual(self.kv.txn([], [{"delete_prefix": "a"}]).results, [{"deleted": 1}])

    def test_delete_prefix_over_the_limit_deletes_nothing(self):
        self.fill([f"many/{number}" for number in range(1001)])
        self.assertRaises(DefiniteError, self.kv.delete_prefix, "many/")
        self.kv.delete("many/0")
        self.assertEqual(self.kv.delete_prefix("many/"), 1000)

    def test_list_level_across_pages(self):
        # The first page ends with a prefix, the second with a key.
        prefixes = [f"tree/{number:04}/" for number in range(2100) if number % 3 == 0]
        keys = [f"tree/{number:04}" for number in range(2100) if number % 3]
        self.fill(keys + [prefix + leaf for prefix in prefixes for leaf in ("x", "y/z")])
        for at in (None, "now"):
            level = self.kv.list_level("tree/", at=at)
            self.assertEqual(([entry.key for entry in level.entries], level.prefixes), (keys, prefixes))
        self.assertEqual(self.kv.list_level("tr", "ee"), ([], ["tree"]))
        self.assertEqual(self.kv.list_level("none/"), ([], []))

    def test_keep_ttl(self):
        with self.cluster.session(ttl=600) as session:
            for member, expiry in [("expires_in_ms", {"ttl": 600}), ("session", {"session": session})]:
                self.kv.put("kept", 1, **expiry)
                self.kv.cas("kept", self.kv.put("kept", 2, keep_ttl=True), 3, keep_ttl=True)
                self.kv.txn([], [{"put": "kept", "value": 4, "keep_ttl": True}])
                self.assertRaises(DefiniteError, self.kv.put, "kept", 5, keep_ttl=True, **expiry)
                self.assertIn(member, self.cluster.call("kv.list", "kept")["entries"][0])
                self.assertEqual([entry.value for entry in self.kv.list("kept")], [4])
        self.assertIsNone(self.kv.get("kept"))
