"""What each part of the client does, against a real cluster."""

import os
import threading
import unittest
from datetime import datetime

from nodes import ROOT, Nodes, until

import synod
from synod import Cluster, Conflict, DefiniteError, Entry, Exists, Fenced
from synod import HistoryLost, LockBusy, LockLost, NotFound, Post, SessionLost

# Of what must be renewed in time: the two thirds that a renewal has outlast a stall of a second, and an election.
TTL = 2.5


class Services(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.nodes = Nodes()
        cls.addClassCleanup(cls.nodes.__exit__)
        cls.cluster = Cluster(cls.nodes.addresses[0], timeout=30)
        cls.addClassCleanup(cls.cluster.close)

    def test_values_come_back_as_they_were(self):
        values = [0, 2**31 - 1, 2**31, 2**63 - 1, -(2**31) - 1, -(2**63), True, 0.5, 1e300, "", " a\r\nb\rc ", "<&]]>"]
        values += ["ü😀", bytes(range(256)), datetime(2026, 11, 20, 9, 44), [], [1, [2**40]]]
        values += [{"<\r>": {"b": [2**40, "\r", b""]}}]
        for value in values:
            self.cluster.kv.put("value", value)
            found = self.cluster.kv.get("value")
            self.assertEqual((type(found), found), (type(value), value))
            self.assertEqual(self.cluster.propose(value, f"value {value!r:.60}".replace("\\", "/")).value, value)
        self.assertRaisesRegex(TypeError, "None cannot be sent", self.cluster.kv.put, "value", [None])
        for value, error in [(2**63, OverflowError), ("\0", ValueError), ("\ud800", ValueError)]:
            self.assertRaises(error, self.cluster.kv.put, "value", value)

    def test_keys(self):
        kv = self.cluster.kv
        self.assertEqual((kv.get("k/none"), kv.get("k/none", 5), kv.entry("k/none")), (None, 5, None))
        kv.put("bound", 1)
        self.assertEqual(kv.get("bound", max_behind=0), 1)
        first = kv.cas("k/a", 0, "one")
        with self.assertRaises(Conflict) as caught:
            kv.cas("k/a", 0, "two")
        self.assertEqual(caught.exception.code, 116)
        self.assertIn(f"has version {first}, not 0", caught.exception.message)
        self.assertEqual(kv.cas("k/a", first, "two"), first + 1)
        self.assertEqual(kv.entry("k/a"), Entry("k/a", "two", first + 1))
        self.assertEqual((kv.incr("k/b"), kv.incr("k/b", 2**40), kv.incr("k/b", -1)), (1, 2**40 + 1, 2**40))
        self.assertEqual(kv.incr("k/b", 2**62 + 1), 2**62 + 2**40 + 1)
        self.assertEqual((kv.delete("k/a"), kv.delete("k/a")), (True, False))

    def test_transactions(self):
        kv = self.cluster.kv
        version = kv.put("t/a", 5)
        pay = [{"incr": "t/a", "by": -2}, {"incr": "t/b", "by": 2}, {"get": "t/b"}]
        done = kv.txn([{"key": "t/a", "version": version}], pay, [{"get": "t/a"}])
        self.assertEqual((done.succeeded, [result["value"] for result in done.results]), (True, [3, 2, 2]))
        again = kv.txn([{"key": "t/a", "version": version}], pay, [{"get": "t/a"}])
        self.assertEqual((again.succeeded, again.results[0]["value"]), (False, 3))
        with self.assertRaises(NotFound):
            kv.txn([], [{"put": "t/a", "value": 0}, {"append": "t/none", "line": "x"}])
        self.assertEqual(kv.get("t/a"), 3)
        self.assertRaises(DefiniteError, kv.txn, [{"key": "t/a"}], [])

    def test_the_past(self):
        kv = self.cluster.kv
        for value in range(3):
            kv.put("past/a", value)
        kv.put("past/b", "new")
        changes = list(kv.history("past/a"))
        self.assertEqual([change.value for change in changes], [2, 1, 0])
        self.assertEqual([kv.get("past/a", at=change.counter) for change in changes], [2, 1, 0])
        self.assertEqual([entry.value for entry in kv.list("past/", at=changes[1].counter)], [1])
        self.assertEqual([entry.key for entry in kv.list("past/", at="now")], ["past/a", "past/b"])
        self.cluster.call("kv.compact", changes[0].counter)
        self.assertRaises(HistoryLost, kv.get, "past/a", at=changes[1].counter)

    def test_a_watch_goes_on_within_a_transaction(self):
        watch = self.cluster.watch("x/")
        self.cluster.kv.txn([], [{"put": f"x/{number}", "value": number} for number in range(3)])
        self.cluster.kv.put("x/3", 3)
        for number in range(4):
            later = self.cluster.watch("x/", since=watch.position)
            self.assertEqual([next(later).value for _ in range(number, 4)], list(range(number, 4)))
            self.assertEqual(next(watch).value, number)

    def test_a_watch_of_several_prefixes_tells_what_was_there(self):
        kv = self.cluster.kv
        kv.put("p/a", 1)
        watch = self.cluster.watch("p/a", also=["p/b", "p/"], existing=True, previous=True)
        self.assertEqual(next(watch)[:3], ("put", "p/a", 1))
        kv.put("p/b", 2)
        kv.put("p/a", 3)
        kv.delete("p/a")
        told = [next(watch) for _ in range(3)]
        self.assertEqual([(event.value, event.previous) for event in told], [(2, None), (3, 1), (None, 3)])

    def test_a_list_of_many_pages(self):
        for number in range(1100):
            self.cluster.kv.put(f"many/{number:04}", number)
        self.assertEqual([entry.value for entry in self.cluster.kv.list("many/")], list(range(1100)))

    def test_files(self):
        files = self.cluster.files
        files.create("a.txt")
        self.assertRaises(Exists, files.create, "a.txt")
        files.append("a.txt", "one")
        files.append("a.txt", "two")
        self.assertEqual(files.read("a.txt"), "one\ntwo")
        self.assertIn("a.txt", files.list())
        files.delete("a.txt")
        self.assertNotIn("a.txt", files.list())
        for call in (files.read, files.delete):
            self.assertRaises(NotFound, call, "a.txt")

    def test_the_board(self):
        board = self.cluster.board
        ids = [board.post(text) for text in ("one", "two", "three")]
        board.modify(ids[0], "ONE")
        board.delete(ids[1])
        posts = list(board.list())
        self.assertEqual([post[:2] for post in posts], [(ids[0], "ONE"), (ids[2], "three")])
        self.assertIsInstance(posts[0], Post)
        self.assertRaises(NotFound, board.delete, ids[1])

    def test_a_single_value_is_chosen_for_good(self):
        first = self.cluster.propose("red", "colour")
        self.assertEqual((first.value, first.outcome), ("red", "yours"))
        later = self.cluster.propose("blue", "colour")
        self.assertEqual((later.value, later.outcome), ("red", "another's"))
        self.assertEqual((self.cluster.decided("colour"), self.cluster.decided("none")), ("red", None))

    def test_an_instance_is_read_linearizably_until_it_is_retired(self):
        self.assertIsNone(self.cluster.decided("old/1", wait=0.05))
        self.cluster.propose(5, "old/1")
        self.assertEqual(self.cluster.decided("old/1", linearizable=True), 5)
        self.cluster.retire("old/")
        self.assertRaises(synod.Retired, self.cluster.propose, 6, "old/1")

    def test_decisions_are_listed_across_pages(self):
        names, value = [f"listed/{number}" for number in range(3)], "x" * 900_000
        for name in names:
            self.cluster.propose(value, name)
        rows = list(self.cluster.decisions("listed/"))
        self.assertEqual([row["instance"] for row in rows], names)
        self.assertTrue(all(row["value"] == value for row in rows))

    def test_any_other_method(self):
        self.cluster.call("register.write", "r", 5)
        self.assertEqual(self.cluster.call("register.read", "r")["value"], 5)
        for port, address in zip(self.nodes.ports, self.nodes.addresses):
            self.assertEqual(self.cluster.status(node=address)["node"], port)
        with self.assertRaises(DefiniteError) as caught:
            self.cluster.call("no.such.method")
        self.assertEqual(caught.exception.code, -32601)

    def test_the_faults_are_those_of_the_nodes(self):
        rows = self.cluster.call("synod.faults")
        self.assertGreater(len(rows), 30)
        definite = {row["code"] for row in rows if row["definite"]}
        self.assertEqual(definite, {code for code in synod._errors.DEFINITE if code > 0})

    def test_the_version_is_that_of_the_nodes(self):
        line = f'version = "{synod.__version__}"'
        for file in ("Cargo.toml", "client/python/pyproject.toml"):
            self.assertIn(line, (ROOT / file).read_text().splitlines(), file)

    def test_many_threads_and_forked_processes(self):
        def count():
            for _ in range(20):
                self.cluster.kv.incr("threads")

        threads = [threading.Thread(target=count) for _ in range(8)]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
        # A child that went on with its parent's names would be told its parent's answers, and change nothing.
        children = []
        for _ in range(3):
            child = os.fork()
            if child == 0:
                try:
                    count()
                    os._exit(0)
                finally:
                    os._exit(1)
            children.append(child)
        count()
        self.assertEqual([os.waitpid(child, 0)[1] for child in children], [0, 0, 0])
        self.assertEqual(self.cluster.kv.get("threads"), 12 * 20)

    def test_a_watch_begins_now_and_goes_on_from_a_position(self):
        kv = self.cluster.kv
        kv.put("w/a", 1)
        kv.put("w/b", 1)
        watch = self.cluster.watch("w/")
        all_of_it = self.cluster.watch("w/", existing=True)
        kv.put("w/a", 2)
        kv.put("other", 0)
        kv.delete("w/b")
        kv.put("w/b", 3)
        changes = [("put", "w/a", 2), ("deleted", "w/b", None), ("put", "w/b", 3)]
        taken = [next(watch)[:3]]
        later = self.cluster.watch("w/", since=watch.position)
        self.assertEqual(taken + [next(watch)[:3], next(watch)[:3]], changes)
        event = next(later)
        self.assertEqual([event[:3], next(later)[:3]], changes[1:])
        self.assertEqual(next(self.cluster.watch("w/", since=event.counter))[:3], changes[2])
        self.assertEqual([next(all_of_it)[:3] for _ in range(5)], [("put", "w/a", 1), ("put", "w/b", 1), *changes])
        kv.put("w/a", 4)
        for each in (watch, later, all_of_it, self.cluster.watch("w/", since=watch.position)):
            self.assertEqual(next(each)[:3], ("put", "w/a", 4))
        self.assertEqual(list(self.cluster.watch("w/", idle=0.01)), [])

    def test_a_list_that_is_made_while_keys_change(self):
        """Changes that the list has already are not told again, and none of the others is left out."""
        over = threading.Event()

        def change():
            while not over.is_set():
                self.cluster.kv.incr("busy/a")
                self.cluster.kv.delete("busy/b")
                self.cluster.kv.incr("busy/b")

        thread = threading.Thread(target=change)
        thread.start()
        try:
            until("a key", lambda: self.cluster.kv.get("busy/a"))
            for _ in range(10):
                watch = self.cluster.watch("busy/a", existing=True)
                versions = [next(watch).version for _ in range(5)]
                self.assertEqual(versions, list(range(versions[0], versions[0] + 5)))
        finally:
            over.set()
            thread.join()

    def test_history_that_is_no_longer_kept(self):
        self.cluster.kv.put("h/a", 1)
        watch = self.cluster.watch("h/")
        self.cluster.kv.put("h/a", 2)
        last = self.cluster.call("kv.put", "h/a", 2)["counter"]
        self.cluster.call("kv.compact", last)
        for node in self.nodes.addresses:
            until("all of it", lambda node=node: self.cluster.call("bully.status", node=node)["applied"] > last)
        with self.assertRaises(HistoryLost) as caught:
            next(watch)
        self.assertEqual(caught.exception.code, 123)
        self.assertEqual(next(self.cluster.watch("h/", existing=True))[:3], ("put", "h/a", 2))

    def test_a_cluster_that_began_anew(self):
        with Nodes(lab=True) as nodes, Cluster(nodes.addresses, timeout=30) as cluster:
            cluster.kv.put("a", 1)
            watch = cluster.watch("a")
            for node in nodes.addresses:
                cluster.call("restart", {"all": True}, node=node)
            # A node that hears of a later generation only during a write gives that write up.
            until("one generation", lambda: len({cluster.status(node=node)["generation"] for node in nodes.addresses}) == 1)
            for number in range(5):
                cluster.kv.put("a", number)
            with self.assertRaises(HistoryLost) as caught:
                next(watch)
            self.assertEqual(caught.exception.code, 132)

    def test_a_proposal_is_not_repeated_after_a_restart(self):
        with Nodes(lab=True) as nodes, Cluster(nodes.addresses, timeout=30) as cluster:
            first = nodes.addresses[0]
            for member in cluster.status(node=first)["members"]:
                if member["address"] != first:
                    cluster.call("lab.link.cut", member["node"], node=first)

            def restart():
                until("the proposal", lambda: cluster.status(node=first)["counters"]["proposals"] > 0)
                cluster.call("restart", node=first)

            thread = threading.Thread(target=restart)
            thread.start()
            with self.assertRaises(synod.IndefiniteError) as caught:
                cluster.call("propose", "old", node=first)
            thread.join()
            self.assertEqual((caught.exception.code, cluster.propose("new").value), (103, "new"))

    def test_a_lock_guards_writes(self):
        kv = self.cluster.kv
        with self.cluster.lock("job", ttl=60) as lock:
            kv.put("guarded", 1, fence=lock)
            kv.put("guarded", 2, fence=lock.token)
            self.cluster.files.create("guarded", fence=lock)
            self.assertRaises(LockBusy, self.cluster.lock("job", wait=0).acquire)
            with self.assertRaisesRegex(LockBusy, f"held by {lock.owner!r}"):
                self.cluster.lock("job", wait=0.1).acquire()
            token = lock.token
        # The holder is known by its token, and not by who it is.
        granted = [self.cluster.call("lock.acquire", "raw", "me", 60000)["granted"] for _ in range(2)]
        self.assertEqual(granted, [True, False])
        with self.assertRaises(Fenced) as caught:
            kv.put("guarded", 3, fence=token)
        self.assertIsInstance(caught.exception, LockLost)
        self.assertIsInstance(caught.exception, DefiniteError)
        self.assertEqual(kv.get("guarded"), 2)
        with self.cluster.lock("job", wait=0) as lock:
            self.assertGreater(lock.token, token)

    def test_a_lock_is_renewed(self):
        with self.cluster.lock("short", ttl=TTL) as lock:
            first = lock._lease.until
            until("three renewals", lambda: lock._lease.until > first + TTL)
            lock.check()
            self.assertFalse(self.cluster.call("lock.acquire", "short", "other", 1000)["granted"])

    def test_one_holder_at_a_time(self):
        inside, most, errors = [], [], []

        def work():
            try:
                for _ in range(5):
                    with self.cluster.lock("narrow"):
                        inside.append(1)
                        most.append(len(inside))
                        self.cluster.kv.incr("narrow")
                        inside.pop()
            except Exception as error:
                errors.append(error)

        threads = [threading.Thread(target=work) for _ in range(4)]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
        self.assertEqual((errors, len(most), max(most)), ([], 20, 1))

    def test_a_session_is_renewed_and_takes_its_keys_along(self):
        kv = self.cluster.kv
        with self.cluster.session(ttl=TTL, name="me") as session:
            kv.put("alive", 1, session=session)
            self.assertEqual(kv.cas("alive", kv.entry("alive").version, 2, session=session.id), kv.entry("alive").version)
            first = session._lease.until
            until("three renewals", lambda: session._lease.until > first + TTL)
            session.check()
            self.assertEqual(kv.get("alive"), 2)
            (row,) = [row for row in self.cluster.call("session.list")["entries"] if row["id"] == session.id]
            self.assertEqual((row["name"], row["keys"]), ("me", 1))
        self.assertIsNone(kv.get("alive"))
        self.assertRaises(ValueError, lambda: session.id)
        kv.put("short", 1, ttl=0.01)
        until("the end of a key", lambda: kv.get("short") is None)

    def test_puts_of_a_transaction_end_by_themselves(self):
        kv = self.cluster.kv
        with self.cluster.session() as session, self.cluster.session() as other:
            claim, count = {"put": "job/owner", "value": "me", "session": session}, {"incr": "job/tries"}
            for wrong, why in [
                ({**claim, "session": other}, "only one session"),
                ({**claim, "ttl": 1}, "mutually exclusive"),
                ({**count, "session": session}, "an operation is one of"),
                ({"put": "job/note", "value": 1, "ttl": 0}, "a TTL of"),
            ]:
                self.assertRaisesRegex(DefiniteError, why, kv.txn, [], [count, claim], [wrong])
            self.assertRaisesRegex(DefiniteError, "set them on a put", kv.txn, [], [count], session=session)
            note = {"put": "job/note", "value": 1, "ttl": 0.01}
            self.assertTrue(kv.txn([{"key": "job/owner", "exists": False}], [count, claim, note]).succeeded)
            until("the end of a key", lambda: kv.get("job/note") is None)
            self.assertEqual(kv.get("job/owner"), "me")
            ended = {**claim, "session": session.id}
        self.assertRaises(SessionLost, kv.txn, [], [count, ended])
        self.assertEqual([entry[:2] for entry in kv.list("job/")], [("job/tries", 1)])

    def test_a_lock_ends_with_its_session(self):
        with self.cluster.session() as session:
            lock = self.cluster.lock("of a session", session=session).acquire()
            self.cluster.kv.put("of a session", 1, fence=lock)
            self.assertFalse(lock.is_lost)
        self.assertRaises(Fenced, self.cluster.kv.put, "of a session", 2, fence=lock)
        self.assertRaisesRegex(LockLost, "its session has ended", lock.release)

    def test_instances_of_a_service_come_and_go(self):
        service = self.cluster.service("web")
        service.register("1", "one:80", ttl=600)
        service.register("2", "two:80", ttl=600)
        seen, both = service.watch(), {"1": "one:80", "2": "two:80"}
        self.assertEqual(next(seen), both)
        with self.cluster.session() as session:
            service.register("3", "three:80", session=session)
            self.assertEqual([service.list(), next(seen)], [{**both, "3": "three:80"}] * 2)
        self.assertEqual([service.list(), next(seen)], [both] * 2)

    def test_ranges_counts_and_compaction(self):
        with Nodes(1) as nodes, Cluster(nodes.addresses) as cluster:
            first, *_, last = (int(cluster.call("kv.put", key, 1)["counter"]) for key in "bdac")
            self.assertEqual([entry.key for entry in cluster.kv.list(start="b", until="d")], ["b", "c"])
            self.assertEqual([entry.key for entry in cluster.kv.list(newest=True)], list("cadb"))
            self.assertEqual((cluster.kv.count(), cluster.kv.count(at=first)), (4, 1))
            cluster.kv.compact(last)
            self.assertRaises(HistoryLost, cluster.kv.count, at=first)

    def test_a_session_that_was_ended(self):
        with self.assertRaises(SessionLost):
            with self.cluster.session(ttl=1) as session:
                self.cluster.call("session.close", session.id)
                until("the loss", lambda: session.is_lost)
                self.assertRaises(SessionLost, session.check)
                self.assertRaises(SessionLost, self.cluster.kv.put, "late", 1, session=session)

    def test_a_lock_that_was_taken_away(self):
        with self.assertRaises(LockLost):
            with self.cluster.lock("taken", ttl=TTL, owner="me") as lock:
                self.cluster.call("lock.release", "taken", "me", lock.token)
                until("the loss", lambda: lock.is_lost)
                self.assertRaises(LockLost, lock.check)
                self.assertRaises(Fenced, self.cluster.kv.put, "taken", 1, fence=lock)
        with self.assertRaises(KeyError):
            with self.cluster.lock("taken", ttl=60, owner="me") as lock:
                self.cluster.call("lock.release", "taken", "me", lock.token)
                raise KeyError("the error of the block says more")

    def test_readers_share_a_lock_and_a_writer_has_it_alone(self):
        readers = [self.cluster.lock("file", shared=True) for _ in range(2)]
        with readers[0] as one, readers[1] as two:
            self.assertLess(one.token, two.token)
            self.cluster.kv.put("read", 1, fence=one)
            self.assertRaises(LockBusy, self.cluster.lock("file", wait=0).acquire)
        with self.cluster.lock("file"):
            self.assertRaises(LockBusy, self.cluster.lock("file", wait=0, shared=True).acquire)
        with self.cluster.lock("pool", holders=2), self.cluster.lock("pool", holders=2):
            self.assertRaises(LockBusy, self.cluster.lock("pool", wait=0, holders=2).acquire)

    def test_parties_begin_and_end_together(self):
        inside, counts, counted = [], [], threading.Lock()

        def party(number):
            for _ in range(3):
                with self.cluster.barrier("phase", 3, owner=f"party {number}"):
                    with counted:
                        inside.append(number)
                        counts.append(len(inside))
                with counted:
                    inside.remove(number)

        threads = [threading.Thread(target=party, args=(number,)) for number in range(3)]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
        self.assertEqual(counts, [1, 2, 3] * 3)

    def test_an_item_is_done_once_or_goes_to_the_next(self):
        queue = self.cluster.queue("work")
        ids = [queue.put({"job": number}) for number in range(2)]
        with self.assertRaises(ZeroDivisionError), queue.take() as item:
            self.assertEqual((item.id, item.value, item.deliveries), (ids[0], {"job": 0}, 1))
            self.cluster.kv.put("result", 1 / 0, fence=item)
        item.release()
        with queue.take() as item, queue.take() as other:
            self.assertEqual((item.id, item.deliveries, other.id), (ids[0], 2, ids[1]))
            self.assertEqual([row["token"] for row in queue.list()], [item.token, other.token])
            self.assertRaises(LockBusy, queue.take(wait=0).acquire)
        self.assertEqual(list(queue.list()), [])

    def test_an_election_among_clients(self):
        election = self.cluster.election("chief")
        self.assertIsNone(election.leader())
        with election.campaign("ann"):
            self.assertEqual(election.leader(), "ann")
            self.assertRaises(LockBusy, election.campaign("bob", wait=0).acquire)
        with election.campaign("bob"):
            self.assertEqual(election.leader(), "bob")
            leaders = election.observe()
            self.assertEqual(next(leaders), "bob")
        self.assertIsNone(next(leaders))


if __name__ == "__main__":
    unittest.main()
