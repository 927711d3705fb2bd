"""Calls that share a request keep their own request IDs and outcomes."""

import inspect
import pickle
import textwrap
import unittest
from unittest import mock

from nodes import Nodes

import synod
from synod import (
    Cluster,
    Decision,
    DefiniteError,
    Fenced,
    IndefiniteError,
    Retired,
    Unavailable,
)


class ManyCalls(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.nodes = Nodes()
        cls.addClassCleanup(cls.nodes.__exit__)

    def setUp(self):
        self.cluster = Cluster(self.nodes.addresses, timeout=60)
        self.addCleanup(self.cluster.close)
        self.cluster.kv.put("ready", True)

    def failing(self, word, error, *, is_sent):
        """Fails the requests that contain a word."""
        exchange = self.cluster._exchange

        def fail(address, body, *args, **options):
            if word not in body:
                return exchange(address, body, *args, **options)
            if is_sent:
                exchange(address, body, *args, **options)
            raise error

        return mock.patch.object(self.cluster, "_exchange", fail)

    def test_puts_share_requests(self):
        entries = {f"k/{n:03}": "v" * n * n for n in range(135)}
        with mock.patch.object(self.cluster, "_exchange", wraps=self.cluster._exchange) as exchange:
            versions = self.cluster.kv.put_many(entries)
        self.assertIn(64, [call.args[1].count(b"kv.put") for call in exchange.call_args_list])
        self.assertEqual(list(self.cluster.kv.list("k/")), list(zip(entries, entries.values(), versions)))
        self.assertEqual(self.cluster.kv.put_many([]), [])

    def test_a_bad_call_fails_alone(self):
        results = self.cluster.kv.put_many({"a": 1, "nil": None, "nan": float("nan"), "large": "x" * 5_000_000, "b": 2}, return_exceptions=True)
        self.assertEqual(list(map(type, results)), [int, DefiniteError, DefiniteError, DefiniteError, int])
        self.cluster.retire("old")
        self.assertEqual(list(map(type, self.cluster.propose_many({"old-1": 1, "new": 2}, return_exceptions=True))), [Retired, Decision])

    def test_a_batch_with_a_failed_call_raises_with_all_results(self) -> None:
        for many, success in [(self.cluster.kv.put_many, int), (self.cluster.propose_many, Decision)]:
            # A definite error would claim that nothing took effect.
            with self.assertRaisesRegex(IndefiniteError, "1 of 2 calls failed, and the others took effect") as caught:
                many({"raised": 1, "nil": None})
            self.assertEqual(list(map(type, pickle.loads(pickle.dumps(caught.exception)).results)), [success, DefiniteError])
            self.assertRaisesRegex(DefiniteError, "1 of 1 calls failed", many, {"nil": None})
            self.assertTrue(many({"nil": None}, return_exceptions=True)[0])

    def test_the_check_of_a_batch_prefers_an_unknown_outcome(self) -> None:
        results = self.cluster.kv.put_many({"checked": 1, "nil": None}, return_exceptions=True)
        self.assertEqual(synod.raise_for_errors(iter(results[:1])), results[:1])
        self.assertRaises(DefiniteError, synod.raise_for_errors, results[1:])
        self.assertRaises(IndefiniteError, synod.raise_for_errors, [*results[1:], IndefiniteError("lost")])

    def test_the_example_in_the_help_tells_who_won(self) -> None:
        example = inspect.getdoc(Cluster.propose_many).rpartition("\n\n")[2]
        self.cluster.propose("bob", "job/1")
        names = {**vars(synod), "cluster": self.cluster, "jobs": ["job/1", "job/2"], "my_name": "ann"}
        exec(textwrap.dedent(example), names)  # noqa: S102
        self.assertEqual(names["won"], ["job/2"])

    def test_puts_are_fenced(self):
        with self.cluster.lock("fence", ttl=600) as lock:
            token = lock.token
        self.assertRaises(Fenced, self.cluster.kv.put_many, {"a": 1}, fence=token)

    def test_results_that_overflow_the_response_are_fetched_again(self):
        self.cluster.propose("x" * 1_000_000, "large")
        results = self.cluster.propose_many([("large", 1)] * 6)
        self.assertEqual([len(result.value) for result in results], [1_000_000] * 6)

    def test_puts_apply_once_if_the_multicall_is_lost_or_refused(self):
        for key, error in [("lost", ConnectionResetError()), ("refused", synod._connection.Status(413, "Too Large"))]:
            with self.failing(b"multicall", error, is_sent=key == "lost"):
                self.assertEqual(list(map(type, self.cluster.kv.put_many([(key, 1), (key, 2)]))), [int, int])
            self.assertEqual(sorted(event.value for event in self.cluster.kv.history(key)), [1, 2])

    def test_only_sent_puts_are_indefinite(self):
        with self.failing(b"kv.put", ConnectionResetError(), is_sent=False):
            results = self.cluster.kv.put_many({str(n): 1 for n in range(70)}, timeout=0.2, return_exceptions=True)
        self.assertEqual(list(map(type, results)), [IndefiniteError] * 64 + [Unavailable] * 6)
        self.assertEqual(len({error.request for error in results[:64]}), 64)

    def test_no_put_follows_one_of_its_key_that_is_in_doubt(self):
        with self.failing(b"lost", ConnectionResetError(), is_sent=False):
            results = self.cluster.kv.put_many([("k", "lost" * 9000), ("a", 1), ("k", 2), ("a", 2)], timeout=3, return_exceptions=True)
        self.assertEqual(list(map(type, results)), [IndefiniteError, int, Unavailable, int])

    def test_puts_survive_a_hung_node(self):
        port = self.cluster._order(None)[0].port
        self.nodes.pause(port)
        self.addCleanup(self.nodes.resume, port)
        self.assertEqual(list(map(type, self.cluster.kv.put_many({"a": 1, "b": 2}))), [int, int])
