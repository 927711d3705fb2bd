"""Stored values and the node's own large numbers: reading them, and writing back what was read."""

import copy
import json
import random
import shutil
import struct
import subprocess
import unittest
import xmlrpc.client
from collections import (
    Counter,
    OrderedDict,
    UserDict,
    UserList,
    UserString,
    defaultdict,
    namedtuple,
)
from datetime import datetime, timedelta, timezone
from decimal import Decimal
from enum import Enum, IntEnum
from http.client import HTTPConnection
from pathlib import Path
from types import SimpleNamespace

from nodes import SYNOD, Nodes, until
from test_errors import Listener

from synod import Cluster, Conflict, DefiniteError, IndefiniteError, ResultEvicted

UTC = timezone(timedelta())
DATES = {
    "20261120T09:44:00": datetime(2026, 11, 20, 9, 44),
    "20261120T09:44:00Z": datetime(2026, 11, 20, 9, 44, tzinfo=UTC),
    "20261120T09:44:00.5": datetime(2026, 11, 20, 9, 44, 0, 500_000),
    "20261120T09:44:00.000001+05:45": datetime(2026, 11, 20, 9, 44, 0, 1, timezone(timedelta(minutes=345))),
    "00010101T00:00:00-00:30": datetime(1, 1, 1, tzinfo=timezone(timedelta(minutes=-30))),
}
TRUNCATED_DATES = {
    "20261120T09:44:00.123456789Z": datetime(2026, 11, 20, 9, 44, 0, 123_456, UTC),
    "99991231T23:59:60": datetime.max,
}


def date(text):
    return {"dateTime.iso8601": text}


def nested(levels, leaf):
    return leaf if levels == 1 else [nested(levels - 1, leaf)]


# In the form of calls with JSON.
AWKWARD = [
    *map(date, [*DATES, *TRUNCATED_DATES]),
    nested(64, date("20261120T09:44:00.5Z")),
    [-(2**63), -(2**31), 2**31, 2**53 + 1, 2**63 - 1],
    [-0.0, 5.0, 1e12, 0.1 + 0.2, 5e-324, 1.7976931348623157e308],
    ["", ' \t\r\n\r<&]]>"\\\x7f\x85\x9b\u2028\ufeff😀 ', True],
    [{"base64": ""}, {"base64": "AAEC/w=="}, {"base64": "text", "struct": None}],
    {"": {}, " \r<": [], "faultCode": 1},
]


Color = Enum("Color", {"RED": "red"}, type=str)
UNSTORABLE = [None, 2**63, float("nan"), float("inf"), "\0", "\udc80", {1: 2}, {"\uffff": 1}, {1}, 1j, Decimal(1), object()]
UNSTORABLE += [type("Tags", (set,), {})("ab"), Enum("Plain", "A").A, nested, nested(66, 1)]


def disguise(rng, value):
    """The value, or an equal one of a subclass that prints differently."""
    if isinstance(value, bool) or rng.random() < 0.5:
        return value
    kind = type("Subclass", (type(value),), dict.fromkeys(("__str__", "__repr__", "__format__"), lambda *_: "?"))
    return kind.fromisoformat(value.isoformat()) if isinstance(value, datetime) else kind(value)


def random_text(rng):
    return "".join(rng.choices(" \t\r\n<&]>'a0é\x85\u2028😀", k=rng.randrange(6)))


def random_value(rng, depth):
    """A value to store, and what must be read back: None if it must be refused."""
    if rng.random() < 0.05:
        return rng.choice(UNSTORABLE), None
    if depth and rng.random() < 0.6:
        names = sorted({rng.choice([random_text(rng), "token", "faultCode"]) for _ in range(rng.randrange(4))})
        pairs = [random_value(rng, depth - 1) for _ in names]
        sent, read = [pair[0] for pair in pairs], [pair[1] for pair in pairs]
        is_refused = None in read
        if rng.random() < 0.5:
            sent, read = {disguise(rng, name): each for name, each in zip(names, sent)}, dict(zip(names, read))
        return disguise(rng, sent), None if is_refused else read
    finite = struct.unpack("d", struct.pack("Q", rng.randrange(0x7FF << 52)))[0]
    whole = rng.randrange(-(2**63), 2**63) >> rng.randrange(64)
    zone = rng.choice([None, timezone(timedelta(minutes=rng.randrange(-720, 720)))])
    moment = datetime(1, 1, 2, tzinfo=zone) + timedelta(microseconds=rng.randrange(2**58))
    value = rng.choice([finite, -finite, whole, float(whole), str(whole), whole > 0, moment, random_text(rng), rng.randbytes(70)])
    return disguise(rng, value), value


class Values(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.nodes = Nodes(1)
        cls.addClassCleanup(cls.nodes.__exit__)
        cls.cluster = Cluster(cls.nodes.addresses, timeout=30)
        cls.addClassCleanup(cls.cluster.close)
        cls.cluster.kv.put("ready", True)

    def over_json(self, method, *params):
        connection = HTTPConnection(self.nodes.addresses[0], timeout=30)
        self.addCleanup(connection.close)
        connection.request("POST", f"/v1/{method}", json.dumps(params), {"Content-Type": "application/json"})
        response = connection.getresponse()
        answer = json.load(response)
        self.assertEqual(response.status, 200, answer)
        return answer

    def assert_stored(self, key, value):
        """The node compares the stored forms, so types count."""
        answer = self.over_json("kv.txn", [{"key": key, "value": value}], [], [{"get": key}])
        self.assertTrue(answer["succeeded"], (value, answer))

    def test_writing_back_stores_an_equal_value(self):
        kv, watch = self.cluster.kv, self.cluster.watch("awkward", previous=True)
        for value in AWKWARD:
            self.over_json("kv.put", "awkward", value)
            reads = [kv.get("awkward"), next(kv.list("awkward")).value, next(kv.history("awkward")).value]
            reads += [next(watch).value, kv.txn([], [{"get": "awkward"}]).results[0]["value"]]
            for read in [*reads, copy.deepcopy(reads[0])]:
                kv.txn([], [{"put": "copy", "value": read}])
                self.assert_stored("copy", value)

    def test_a_value_round_trips_or_is_refused(self):
        cases = [(f"seed {seed}", *random_value(random.Random(seed), 3)) for seed in range(300)]
        for key, sent, read in cases + [(f"unstorable {at}", value, None) for at, value in enumerate(UNSTORABLE)]:
            with self.subTest(key):
                if read is None:
                    self.assertRaises((TypeError, ValueError, OverflowError, DefiniteError), self.cluster.kv.put, key, sent)
                else:
                    self.cluster.kv.put(key, sent)
                self.assertEqual(repr(self.cluster.kv.get(key)), repr(read))

    def test_common_types_are_read_as_plain_ones(self):
        for sent, read in [
            ([OrderedDict(a=1), defaultdict(int, a=1), Counter("a")], [{"a": 1}] * 3),
            (UserDict(a=UserList([UserString("b")])), {"a": ["b"]}),
            ({Color.RED: Color.RED}, {"red": "red"}),
            (namedtuple("Pair", "a b")(IntEnum("Level", "LOW").LOW, (2,)), [1, [2]]),
            ([bytearray(b"a"), xmlrpc.client.Binary(b"a")], [b"a"] * 2),
            (SimpleNamespace(**{"\r": 1}), {"\r": 1}),
        ]:
            self.cluster.kv.put(Color.RED, sent)
            self.assertEqual(repr(self.cluster.kv.get("red")), repr(read))

    def test_dates_keep_zone_and_fraction(self):
        for text, expected in {**DATES, **TRUNCATED_DATES}.items():
            self.over_json("kv.put", "date", date(text))
            self.assertEqual(self.cluster.kv.get("date").isoformat(), expected.isoformat())
        for text, value in DATES.items():
            self.cluster.kv.put("date", value)
            self.assert_stored("date", date(text))
        self.cluster.kv.put("date", datetime(1900, 1, 1, 12, tzinfo=timezone(timedelta(seconds=61))))
        self.assert_stored("date", date("19000101T11:58:59Z"))

    def test_a_changed_date_is_not_written_as_the_stored_one(self):
        self.over_json("kv.put", "date", date("20261120T09:44:00.123456789Z"))
        read = self.cluster.kv.get("date")
        for changed in (read + timedelta(days=1), read.replace(day=21)):
            self.cluster.kv.put("date", changed)
            self.assert_stored("date", date("20261121T09:44:00.123456Z"))


def restore(nodes):
    """Replaces a cluster of one node by its own backup, which skips at least 10**9 numbers."""
    port, directory = nodes.ports[0], Path(nodes._directory.name)
    backup, data = directory / "backup", directory / str(port)
    with Cluster(nodes.addresses, timeout=30) as cluster:
        cluster.kv.put("ready", True)
    subprocess.run([SYNOD, "backup", "--connect", nodes.addresses[0], backup], check=True, capture_output=True)
    nodes.kill(port)
    shutil.rmtree(data)
    subprocess.run([SYNOD, "restore", backup, "--data", data], check=True, capture_output=True)
    backup.unlink()
    nodes.start(port)
    until("the restored node", lambda: nodes._listens(port))


class RestoredCluster(unittest.TestCase):
    def assert_large(self, *numbers):
        for number in numbers:
            self.assertIs(type(number), int)
            self.assertGreater(number, 2**31)

    def test_numbers_beyond_32_bits(self):
        with Nodes(1) as nodes, Cluster(nodes.addresses, timeout=30) as cluster:
            for _ in range(3):
                restore(nodes)
            kv, watch = cluster.kv, cluster.watch("key")
            version = kv.cas("key", kv.put("key", 1), 2)
            self.assertRaises(Conflict, kv.cas, "key", version - 1, 3)
            result = kv.txn([{"key": "key", "version": version}], [{"get": "key"}]).results[0]
            first = next(watch)
            self.assert_large(version, kv.entry("key").version, result["version"], result["counter"], first.counter)
            for since in (watch.position, first.counter, float(first.counter), f"{first.counter}.0", f"{first.counter:.15e}"):
                self.assertEqual(next(cluster.watch("key", since=since)).version, version)
            self.assertEqual(kv.get("key", at=first.counter), 1)
            self.assertEqual([event.value for event in kv.history("key")], [2, 1])

            with cluster.session(ttl=60) as session, cluster.lock("lock", 60, session=session) as lock:
                self.assert_large(session.id, lock.token)
                kv.put("bound", 1, session=session.id, fence=lock.token)
                self.assertEqual(next(cluster.election("lock").observe()), lock.owner)
            self.assertIsNone(kv.get("bound"))

            queue = cluster.queue("queue")
            item_id = queue.put(0.5)
            with queue.take(60) as item:
                (row,) = queue.list()
                self.assert_large(item_id, item.id, item.token, row["id"], row["token"])
                self.assertEqual(row["value"], 0.5)

            post_id = cluster.board.post("old")
            cluster.board.modify(post_id, "new")
            self.assert_large(post_id)
            self.assertEqual([post[:2] for post in cluster.board.list()], [(post_id, "new")])


class EvictedResult(unittest.TestCase):
    def test_it_is_not_retried(self):
        def evicted(connection, _request):
            body = xmlrpc.client.dumps(xmlrpc.client.Fault(134, "result evicted"), methodresponse=True).encode()
            connection.sendall(b"HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: %d\r\n\r\n%b" % (len(body), body))

        with Listener(evicted) as node, Cluster(node.address, timeout=30) as cluster:
            with self.assertRaises(ResultEvicted) as caught:
                cluster.kv.txn([], [{"get": "key"}], request="me/1")
            self.assertIsInstance(caught.exception, IndefiniteError)
            self.assertEqual((caught.exception.code, caught.exception.request, node.calls), (134, "me/1", 1))
