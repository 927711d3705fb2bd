"""What did not happen does not look like success, and what has ended leaves nothing behind."""

import os
import pydoc
import subprocess
import sys
import tempfile
import threading
import unittest
from collections import UserDict
from concurrent.futures import ThreadPoolExecutor
from configparser import ConfigParser
from datetime import timedelta
from pathlib import Path
from queue import SimpleQueue
from types import SimpleNamespace
from unittest import mock

from nodes import SYNOD, Nodes, until

import synod
from synod import Cancelled, Cluster, DefiniteError, Fenced, LockBusy

MINUTE = timedelta(minutes=1)


class Traps(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.nodes = Nodes()
        cls.addClassCleanup(cls.nodes.__exit__)

    def setUp(self):
        self.threads = set(threading.enumerate())
        self.cluster = Cluster(self.nodes.addresses, timeout=MINUTE)
        self.addCleanup(self.cluster.close)
        self.cluster.kv.put("ready", True)

    def assert_no_thread(self):
        self.assertEqual(set(threading.enumerate()) - self.threads, set())

    def test_a_recipe_that_was_never_entered_raises(self):
        cluster = self.cluster
        rival, item = cluster.election("boss").campaign("b", wait=0), cluster.queue("q").take()
        for recipe in [rival, item, cluster.lock("l"), cluster.barrier("b", 2), cluster.session()]:
            self.assertRaisesRegex(ValueError, "use 'with'", bool, recipe)
        self.assertRaisesRegex(ValueError, "use 'with'", lambda: item.value)
        with cluster.election("boss", MINUTE).campaign("a") as leadership:
            self.assertRaises(LockBusy, rival.acquire)
            self.assertEqual((bool(leadership), bool(rival)), (True, False))

    def test_a_failed_comparison_is_false_and_a_decision_is_no_condition(self):
        claims = [self.cluster.kv.txn([{"key": "t", "exists": False}], [{"put": "t", "value": 1}]) for _ in "ab"]
        proposals = [self.cluster.propose("a", "truth"), *self.cluster.propose_many({"truth": "b"})]
        self.assertEqual(list(map(bool, claims)), [True, False])
        self.assertRaisesRegex(ValueError, "decision.outcome == 'yours'", bool, proposals[1])
        self.assertEqual([decision.outcome for decision in proposals], ["yours", "another's"])

    def test_with_takes_over_what_was_just_acquired(self):
        lock = self.cluster.lock("twice", MINUTE, wait=0)
        with lock.acquire(), self.cluster.session(MINUTE).open() as session:
            self.cluster.kv.put("bound", 1, session=session, fence=lock)
            self.assertRaises(ValueError, lock.__enter__)
            self.assertRaises(ValueError, session.__enter__)
        self.assertIsNone(self.cluster.kv.get("bound"))
        self.assertIsNone(self.cluster.election("twice").leader())
        self.assert_no_thread()

    def test_a_string_is_no_sequence(self):
        watch = self.cluster.watch("app/", also="db/", idle=MINUTE)
        self.cluster.kv.put("b", 1)
        self.cluster.kv.put("db/1", 1)
        self.assertEqual(next(watch).key, "db/1")
        self.assertRaises(ValueError, self.cluster.kv.put_many, ("k1", "v1"))

    def test_an_idle_client_has_no_thread_even_after_a_failover(self):
        self.assert_no_thread()
        port = self.cluster._order(None)[0].port
        self.nodes.pause(port)
        self.addCleanup(self.nodes.resume, port)
        self.assertTrue(self.cluster.kv.get("ready"))
        self.assert_no_thread()

    def test_close_ends_watches_waits_and_renewals(self):
        cluster = self.cluster
        held, session = cluster.lock("closed", 600).acquire(), cluster.session(2).open()
        unread = [cluster.watch("quiet"), cluster.election("closed").observe(), cluster.service("web").watch()]
        leaders = cluster.election("closed").observe()
        next(leaders)
        with ThreadPoolExecutor() as pool:
            waits = [pool.submit(next, each) for each in (cluster.watch("quiet"), leaders)]
            waits.append(pool.submit(cluster.lock("closed", owner="other").acquire))
            until("the waiter", lambda: any(row["queue"] for row in cluster.call("lock.list")))
            cluster.close()
            for wait in waits:
                self.assertRaises(Cancelled, wait.result, 60)
        for each in unread:
            self.assertRaises(Cancelled, next, each)
        self.assertTrue(session.wait_until_lost(MINUTE))
        self.assert_no_thread()
        held.release()

    def test_an_argument_of_the_wrong_type_is_named(self) -> None:
        cluster, kv = self.cluster, self.cluster.kv
        for name, call in [
            ("timeout", lambda: Cluster(self.nodes.addresses, timeout=None).kv.get("k")),
            ("timeout", lambda: Cluster(self.nodes.addresses, timeout=None).lock("l").acquire()),
            ("timeout", lambda: Cluster(self.nodes.addresses, timeout="5")),
            ("timeout", lambda: kv.put_many({"k": 1}, timeout="5")),
            ("timeout", lambda: cluster.lock("l").wait_until_lost("5")),
            ("addresses", lambda: Cluster(8000)),
            ("addresses", lambda: Cluster([("127.0.0.1", 8000)])),
            ("ca", lambda: Cluster(self.nodes.addresses, ca=True)),
            ("ttl", lambda: cluster.lock("l", None)),
            ("ttl", lambda: cluster.session("5")),
            ("ttl", lambda: kv.put("k", 1, ttl="5")),
            ("wait", lambda: cluster.queue("q").take(wait="5")),
            ("wait", lambda: cluster.decided(wait="5")),
            ("idle", lambda: cluster.watch(idle="5")),
            ("max_behind", lambda: kv.get("k", max_behind="5")),
            ("session", lambda: cluster.lock("l", session=5)),
            ("cancel", lambda: cluster.watch(cancel=True)),
            ("on_connection", lambda: cluster.watch(on_connection=True)),
            ("also", lambda: cluster.watch(also=5)),
            ("node", lambda: cluster.status(node=8000)),
            ("method", lambda: cluster.call(None)),
            ("name", lambda: cluster.service(5)),
            ("name", lambda: cluster.lock(None).acquire()),
            ("name", lambda: cluster.queue(None).take().acquire()),
            ("entries", lambda: kv.put_many(None)),
            ("proposals", lambda: cluster.propose_many([1, 2])),
            ("compare", lambda: kv.txn(None, [])),
            ("then", lambda: kv.txn([], {"put": "k", "value": 1})),
        ]:
            with self.subTest(name):
                self.assertRaisesRegex(TypeError, f"^(each of )?{name} must be", call)
        self.assertRaisesRegex(TypeError, "argument 2 of kv.put", kv.put, "k", None)

    def test_only_none_as_the_value_of_a_key_suggests_deleting_it(self) -> None:
        cluster, kv = self.cluster, self.cluster.kv
        for call in (lambda: kv.put("k", None), lambda: kv.cas("k", 0, None)):
            self.assertRaisesRegex(TypeError, "delete the key", call)
        for call in (lambda: kv.put(None, 1), lambda: cluster.election(None).leader(), lambda: cluster.queue("q").put([None])):
            self.assertRaisesRegex(TypeError, "None cannot be sent(?!.*key)", call)

    def test_every_duration_may_be_a_timedelta(self):
        cluster, brief = self.cluster, timedelta(milliseconds=50)
        cluster.kv.put("lasting", 1, ttl=MINUTE, timeout=MINUTE)
        self.assertEqual(cluster.kv.get("lasting", max_behind=brief, timeout=MINUTE), 1)
        self.assertTrue(all(cluster.kv.put_many({"brief/1": 1}, ttl=20 * brief, timeout=MINUTE)))
        self.assertTrue(cluster.kv.txn([], [{"put": "brief/2", "value": 1, "ttl": 20 * brief}]))
        self.assertIsNone(cluster.decided("never", wait=brief))
        self.assertRaises(LockBusy, cluster.queue("empty").take(MINUTE, wait=brief).acquire)
        with cluster.barrier("alone", 1, MINUTE, wait=MINUTE) as barrier:
            self.assertFalse(barrier.wait_until_lost(brief))
        until("the keys to expire", lambda: cluster.kv.count("brief/") == 0)

    def test_no_attribute_is_dropped_silently(self):
        def labelled(base, *args, **members):
            value = type("Labelled", (base,), members)(*args)
            value.label = "new"
            return value

        with self.assertRaises(AttributeError) as typo:
            labelled(object).lable()
        for value, read in [
            (labelled(Exception, "new"), {"label": "new"}),
            (ValueError("boom", 5, None), {"args": ["boom", 5, "None"]}),
            (typo.exception, {"args": [str(typo.exception)]}),
            (FileNotFoundError(2, "gone", "a.txt"), {"errno": 2, "strerror": "gone", "filename": "a.txt"}),
            (labelled(UserDict, {"a": 1}), {"data": {"a": 1}, "label": "new"}),
            (labelled(object, __slots__=("label", "__dict__")), {"label": "new"}),
        ]:
            self.cluster.kv.put("record", {"held": value})
            self.assertEqual(self.cluster.kv.get("record"), {"held": read})
        for value in [labelled(dict), labelled(dict, __slots__=("label",)), labelled(str, "a"), [labelled(list)]]:
            self.assertRaisesRegex(TypeError, "losing its attributes .'label'", self.cluster.kv.put, "record", value)
        self.assertRaises(TypeError, self.cluster.kv.put, "record", ConfigParser())
        slotted = labelled(object, __slots__=("label", "__dict__"))
        for slotted.label in (None, {1}):
            self.assertRaises(TypeError, self.cluster.kv.put, "record", slotted)

    def test_an_exception_may_refer_to_its_record_or_wrap_many_others(self):
        job, record, wrapped, read = SimpleNamespace(), {}, ValueError(float("nan")), {"args": ["nan"]}
        job.error, record["error"] = ValueError(job), ValueError(record)
        for _ in range(25):
            wrapped, read = RuntimeError(wrapped), {"args": [read]}
        self.cluster.kv.put("record", [job, record, wrapped, job])
        cut = [{"error": {"args": [repr(each)]}} for each in (job, record)]
        self.assertEqual(self.cluster.kv.get("record"), [*cut, read, cut[0]])
        job.parent = job
        self.assertRaisesRegex(TypeError, "contains itself", self.cluster.kv.put, "record", job)

    def test_from_env_has_the_connection_and_the_fence_of_synod_lock(self):
        code = "import synod; synod.Cluster.from_env().kv.put('inherited', 1)"
        subprocess.run([SYNOD, "--connect", self.nodes.addresses[0], "lock", "job", "--", sys.executable, "-c", code], check=True)
        self.assertEqual(self.cluster.kv.get("inherited"), 1)
        with mock.patch.dict(os.environ, SYNOD_CONNECT=self.nodes.addresses[0], SYNOD_LOCK="job", SYNOD_LOCK_TOKEN="1"):
            with Cluster.from_env() as stale, stale.lock("own", MINUTE) as own:
                self.assertRaises(Fenced, stale.files.create, "f")
                self.assertRaises(Fenced, stale.kv.put_many, {"inherited": 2})
                self.assertRaises(Fenced, stale.queue("inherited").put, 1)
                stale.kv.put("inherited", 3, fence=own.token)
            os.environ["SYNOD_LOCK_TOKEN"] = "one"
            self.assertRaises(ValueError, Cluster.from_env)

    def test_help_has_every_public_class(self):
        text = pydoc.plain(pydoc.render_doc(synod))
        for name, item in vars(synod).items():
            if isinstance(item, type) and item.__module__ == "synod" and not name.startswith("_"):
                self.assertIn(f"class {name}(", text)


class OwnCluster(unittest.TestCase):
    def test_an_observer_learns_of_an_outage_and_its_end(self):
        with Nodes(1) as nodes, ThreadPoolExecutor() as pool, Cluster(nodes.addresses) as cluster, self.assertLogs("synod"):
            states = SimpleQueue()
            leaders = cluster.election("boss").observe(on_connection=states.put)
            self.assertIsNone(next(leaders))
            pool.submit(next, leaders)
            nodes.kill(nodes.ports[0])
            self.assertFalse(states.get(timeout=60))
            nodes.start(nodes.ports[0])
            self.assertTrue(states.get(timeout=60))

    def test_client_certificates_and_the_unix_socket(self):
        directory = tempfile.TemporaryDirectory()
        self.addCleanup(directory.cleanup)
        at = Path(directory.name)
        lines = [f"certs {what} --dir {ca}" for ca in ("ours", "other") for what in ("init", "client ann")]
        lines += ["certs node n --address 127.0.0.1 --dir ours", "credentials add ann --role admin", "credentials cluster"]
        for line in lines:
            subprocess.run([SYNOD, *line.split()], cwd=at, check=True, capture_output=True)
        files = {"tls-cert": "ours/n.pem", "tls-key": "ours/n.key", "tls-ca": "ours/ca.pem", "tls-clients": "ours/ca.pem"}
        files.update({"credentials": "credentials.toml", "cluster-secret": "cluster.secret"})

        def put(value, **variables):
            with mock.patch.dict(os.environ, variables), Cluster.from_env() as cluster:
                return cluster.kv.put("k", value)

        with Nodes(1, f"--listen=unix:{at}/socket", *(f"--{option}={at / file}" for option, file in files.items())) as nodes:
            tls = {"SYNOD_CONNECT": nodes.addresses[0], "SYNOD_TLS_CA": f"{at}/ours/ca.pem"}
            self.assertEqual(put(1, **tls, SYNOD_CLIENT_CERT=f"{at}/ours/ann.pem"), 1)
            for value in [1, "x" * 1_000_000] * 5:
                with self.assertRaisesRegex(DefiniteError, "client certificate"):
                    put(value, **tls, SYNOD_CLIENT_CERT=f"{at}/other/ann.pem")
            self.assertEqual(put(2, SYNOD_CONNECT=f"unix:{at}/socket,{nodes.addresses[0]}"), 2)
