"""Threads and forked processes that share a lock, an item, a session or a watch, and the waits of Python's recipes."""

from __future__ import annotations

import contextlib
import contextvars
import os
import threading
import traceback
import unittest
import warnings
from collections.abc import Callable
from concurrent.futures import Future
from typing import Any
from unittest import mock

from nodes import Nodes, until
from timing import timing

import synod
from synod import Cancelled, Cluster, LockBusy, LockLost, SessionLost


def spawn(work: Callable[..., Any], *args: Any) -> Future[Any]:
    """Runs in a daemon thread, so that an endless wait fails its test without blocking the exit."""
    future: Future[Any] = Future()

    def run() -> None:
        try:
            future.set_result(work(*args))
        except (synod.SynodError, ValueError, AssertionError) as error:
            future.set_exception(error)

    threading.Thread(target=run, daemon=True).start()
    return future


class OneNode(unittest.TestCase):
    def setUp(self) -> None:
        self.nodes = Nodes(1)
        self.addCleanup(self.nodes.__exit__)
        self.cluster = Cluster(self.nodes.addresses, timeout=30)
        self.addCleanup(self.cluster.close)
        self.cluster.kv.put("ready", True)

    def await_waiters(self, count: int) -> None:
        until(f"{count} waiters", lambda: sum(len(row["queue"]) for row in self.cluster.call("lock.list")) == count)


class Threads(OneNode):
    def test_threads_that_share_a_lock_take_turns(self) -> None:
        inside = threading.Lock()

        def work(lock: synod.Lock) -> int:
            with lock:
                self.assertTrue(inside.acquire(blocking=False))
                self.cluster.kv.put("fenced", 1, fence=lock)
                inside.release()
                return lock.token

        locks = [self.cluster.lock("job", 600, **options) for options in ({}, {"holders": 2}, {"shared": True})]
        for lock in [*locks, self.cluster.election("job", 600).campaign("me")]:
            workers = [spawn(work, lock) for _ in range(4)]
            self.assertEqual(len({worker.result(60) for worker in workers}), 4)
            self.assertEqual(self.cluster.call("lock.list"), [])

    def test_a_second_acquisition_waits_for_the_release(self) -> None:
        lock = self.cluster.lock("job", 600, wait=0.05, shared=True).acquire()
        token = lock.token
        self.assertRaisesRegex(LockBusy, "another user of this object", lock.acquire)
        lock.wait = None
        second = spawn(lock.acquire)
        self.assertEqual(([row["token"] for row in self.cluster.call("lock.list")], lock.token), ([token], token))
        lock.release()
        self.assertGreater(second.result(60).token, token)
        third = spawn(lock.acquire)
        lock.cancel()
        self.assertRaises(Cancelled, third.result, 60)
        lock.release()

    def test_a_second_acquisition_of_an_item_or_a_barrier_raises(self) -> None:
        queue = self.cluster.queue("jobs")
        ids = [queue.put(value) for value in "ab"]
        for recipe in (queue.take(600), self.cluster.barrier("phase", 1, 600)):
            with recipe:
                self.assertRaisesRegex(ValueError, "already acquired", spawn(recipe.acquire).result, 60)
        self.assertEqual([(row["id"], row["deliveries"]) for row in queue.list()], [(ids[1], 0)])

    def test_another_thread_may_use_and_release_the_grant(self) -> None:
        lock = self.cluster.lock("job", 600)
        self.assertIs(lock.acquire(), lock)
        spawn(lambda: self.cluster.kv.put("key", 1, fence=lock)).result(60)
        self.assertFalse(lock.wait_until_lost(0.01))
        lost = spawn(lock.wait_until_lost)
        spawn(lock.release).result(60)
        self.assertTrue(lost.result(60))
        self.assertRaisesRegex(ValueError, "not acquired", lock.release)
        spawn(lock.acquire).result(60)
        lock.release()
        self.assertEqual(self.cluster.call("lock.list"), [])

    def test_a_block_ends_only_its_own_grant(self) -> None:
        lock = self.cluster.lock("job", 600)
        with lock:
            lock.release()
            # Free-threaded Python gives every new thread such a copy.
            spawn(contextvars.copy_context().run, lock.acquire).result(60)
        self.assertEqual([row["token"] for row in self.cluster.call("lock.list")], [lock.token])
        lock.release()

    def test_one_thread_opens_a_session(self) -> None:
        session = self.cluster.session(600)
        self.nodes.pause(self.nodes.ports[0])
        openers = [spawn(session.open) for _ in range(2)]
        until("a refusal", lambda: any(opener.done() for opener in openers))
        self.nodes.resume(self.nodes.ports[0])
        self.assertEqual({type(opener.exception(60)) for opener in openers}, {type(None), ValueError})
        session.close()

    def test_each_event_goes_to_one_thread(self) -> None:
        watch = self.cluster.watch("count")
        readers = [spawn(lambda: [next(watch).value for _ in range(2)]) for _ in range(3)]
        self.cluster.kv.txn([], [{"put": f"count/{value}", "value": value} for value in range(6)])
        self.assertEqual(sorted(value for reader in readers for value in reader.result(60)), list(range(6)))
        self.cluster.kv.put("count", "last")
        self.assertEqual(next(watch).value, "last")

    def test_a_forked_child_leaves_the_parents_leases_alone(self) -> None:
        self.cluster.queue("jobs").put(1)
        leases = [self.cluster.lock("job", 600, wait=0), self.cluster.lock("read", 600, shared=True)]
        leases += [self.cluster.queue("jobs").take(600), self.cluster.session(600)]
        # Each of the parent's blocks would raise at its end if the child had ended that lease.
        with contextlib.ExitStack() as blocks, warnings.catch_warnings():
            lock, reader, item, session = map(blocks.enter_context, leases)
            warnings.simplefilter("ignore", DeprecationWarning)  # Forking with threads.
            child = os.fork()
            if child == 0:
                try:
                    self.assertTrue(all(lease.is_lost for lease in leases))
                    self.cluster.kv.put("key", 1, fence=lock, session=session)
                    self.assertRaises(LockBusy, lock.acquire)
                    self.assertRaisesRegex(LockLost, "forked", item.ack)
                    with reader:
                        reader.check()
                    blocks.close()
                    os._exit(0)
                finally:
                    traceback.print_exc()
                    os._exit(1)
            self.assertEqual(os.waitpid(child, 0)[1], 0)


class Waits(OneNode):
    def test_every_recipe_waits_through_an_outage(self) -> None:
        port, admin = self.nodes.ports[0], self.cluster
        with Cluster(self.nodes.addresses, timeout=30) as cluster:
            leaders, instances = cluster.election("chief").observe(), cluster.service("web").watch()
            self.assertEqual((next(leaders), next(instances)), (None, {}))
            leaving, item = spawn(cluster.barrier("phase", 2, 600).acquire), cluster.queue("jobs").take(600)
            staying = admin.barrier("phase", 2, 600).acquire()
            leaving.result(60)
            failed, is_outage, brief = set(), synod._errors.is_outage, cluster.watch("none", idle=0.1)

            def record(error: synod.SynodError) -> bool:
                failed.add(threading.current_thread())
                return is_outage(error)

            # The barrier is left before the outage, and creates its wait once that is confirmed.
            cluster.timeout = 5
            with mock.patch.object(synod._barriers, "Wait", wraps=synod._waits.Wait) as wait:
                waits = [spawn(leaving.result().release)]
                until("the barrier's wait", lambda: wait.called)
            with mock.patch.object(synod._waits, "is_outage", record), timing(POLL=0.1):
                self.nodes.kill(port)
                waits += [spawn(next, leaders), spawn(next, instances), spawn(lambda: item.acquire().value)]
                waits += [spawn(lambda: next(cluster.watch("ready", existing=True)).key)]
                self.assertRaises(synod.Unavailable, next, brief)
                until("a failed call of each wait", lambda: len(failed) > len(waits))
            cluster.timeout = 30
            self.nodes.start(port)
            staying.release()
            admin.service("web").register("1", "here", ttl=600)
            admin.queue("jobs").put(5)
            with admin.election("chief", 600).campaign("ann"):
                self.assertEqual([wait.result(60) for wait in waits], [None, "ann", {"1": "here"}, 5, "ready"])
            item.ack()

    def test_every_recipe_can_be_cancelled(self) -> None:
        cluster, cancel = self.cluster, threading.Event()
        with cluster.session(600) as session, cluster.lock("job", 600), mock.patch.object(synod._locks, "_PLACE", 600):
            locks = [cluster.lock("job", session=session), cluster.barrier("phase", 2), cluster.queue("jobs").take()]
            streams = [cluster.election("job").observe(cancel=cancel), cluster.service("web").watch(cancel=cancel)]
            watch = cluster.watch("none")
            waits = [spawn(lock.acquire) for lock in locks] + [spawn(list, stream) for stream in (*streams, watch)]
            self.await_waiters(3)
            cancel.set()
            for each in (*locks, watch):
                each.cancel()
            for wait in waits:
                self.assertRaises(Cancelled, wait.result, 60)
            self.await_waiters(0)
            self.assertRaises(Cancelled, locks[0].acquire)

    def test_a_session_keeps_nothing_that_was_abandoned(self) -> None:
        with self.cluster.session(600) as session:
            lock = self.cluster.lock("job", 600, session=session)
            with mock.patch.object(synod._leases.Lease, "renew", side_effect=KeyboardInterrupt):
                self.assertRaises(KeyboardInterrupt, lock.acquire)
            until("the release after an interrupt", lambda: not self.cluster.call("lock.list"))
            with self.assertRaises(LockLost), lock:
                lock._lease.until = synod._timing.lease_time()
            until("the release of a lost lock", lambda: not self.cluster.call("lock.list"))
            lock.acquire()
            self.nodes.kill(self.nodes.ports[0])
            with mock.patch.object(self.cluster, "timeout", 0.2):
                self.assertRaises(synod.Unavailable, lock.release)
            self.nodes.start(self.nodes.ports[0])
            until("the release after an outage", lambda: not self.cluster.call("lock.list"))
            with self.cluster.lock("job", 600):
                wait = spawn(lock.acquire)
                self.await_waiters(1)
                self.nodes.kill(self.nodes.ports[0])
                lock.cancel()
                self.assertRaises(Cancelled, wait.result, 60)
                self.nodes.start(self.nodes.ports[0])
                self.await_waiters(0)

    def test_a_wait_ends_with_its_session(self) -> None:
        with self.cluster.lock("job", 600):
            with self.cluster.session(600) as session:
                wait = spawn(self.cluster.lock("job", session=session).acquire)
                self.await_waiters(1)
            self.assertRaises(SessionLost, wait.result, 60)
