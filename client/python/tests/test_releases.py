"""Programs written for 0.4.0 and 0.5.0 that could notice a later change. Each class also passes with its release's client."""

from __future__ import annotations

import contextlib
import contextvars
import os
import signal
import threading
from concurrent.futures import ThreadPoolExecutor
from decimal import Decimal
from fractions import Fraction

from nodes import until
from test_sharing import OneNode, spawn

from synod import Cluster, Lock, LockBusy, LockLost, Session, SessionLost


class Release040(OneNode):
    def test_a_function_closes_the_cluster_inside_its_callers_blocks(self) -> None:
        cluster = self.cluster
        cluster.queue("jobs").put(1)
        session = cluster.session(3).open()
        with cluster.lock("job", 3) as lock, cluster.session(3) as own, cluster.queue("jobs").take(3) as item:
            with cluster.lock("bound", 3, session=session) as bound:
                with cluster:
                    cluster.kv.put("clock", 1, ttl=4)
                until("more than a TTL to pass", lambda: cluster.kv.get("clock") is None)
                self.assertEqual([each.is_lost for each in (lock, own, item, bound)], [False] * 4)
            self.assertRaises(LockBusy, cluster.lock("job", wait=0).acquire)
        session.close()

    def test_a_function_that_closes_the_cluster_ends_no_wait_for_its_callers_lock(self) -> None:
        session = self.cluster.session(600).open()
        with self.cluster.lock("job", 600, session=session) as lock:
            watchdog = spawn(lock.wait_until_lost, 1)
            with self.cluster:
                pass
            self.assertEqual([lock.wait_until_lost(0), session.wait_until_lost(0), watchdog.result(60)], [False] * 3)
        session.close()

    def test_one_holder_changes_threads(self) -> None:
        lock = self.cluster.lock("job", 600)
        with ThreadPoolExecutor(1) as first, ThreadPoolExecutor(1) as second:
            for taker, releaser in [(first, second), (second, first)]:
                self.assertIs(taker.submit(lock.acquire).result(60), lock)
                releaser.submit(lock.release).result(60)
        self.assertEqual(self.cluster.call("lock.list"), [])

    def test_a_duration_is_any_number(self) -> None:
        self.assertEqual(self.cluster.kv.put("key", 1, ttl=Decimal(600), timeout=Fraction(61, 2)), 1)


class Release050(OneNode):
    def test_close_lets_everything_outside_a_block_expire(self) -> None:
        leases = [self.cluster.lock("job", 2).acquire(), self.cluster.session(2).open()]
        self.cluster.close()
        self.assertFalse([thread for thread in threading.enumerate() if thread in [each._lease._renewer for each in leases]])
        self.assertEqual([lease.wait_until_lost(60) for lease in leases], [True, True])

    def test_close_ends_workers_that_wait_for_their_loss(self) -> None:
        cluster, entered, closed, seen = self.cluster, threading.Barrier(5), threading.Event(), []

        def work(recipe: Lock | Session, is_late: bool) -> None:
            with recipe:
                entered.wait(60)
                if is_late:
                    closed.wait(60)
                seen.append((recipe.wait_until_lost(), recipe.is_lost))

        job = cluster.queue("jobs").put(1)
        with cluster:
            locks = [cluster.election("boss", 2).campaign(), cluster.queue("jobs").take(2)]
            workers = [spawn(work, lock, False) for lock in locks] + [spawn(work, cluster.lock("late", 2), True)]
            workers.append(spawn(work, cluster.session(2), False))
            entered.wait(60)
        closed.set()
        self.assertEqual([type(worker.exception(30)) for worker in workers], [LockLost] * 3 + [SessionLost])
        self.assertEqual(seen, [(True, True)] * 4)
        self.assertEqual([row["id"] for row in cluster.queue("jobs").list()], [job])
        until("the leader to resign", lambda: cluster.election("boss").leader() is None)

    def test_a_signal_handler_ends_the_wait_of_its_own_thread(self) -> None:
        self.addCleanup(signal.signal, signal.SIGUSR1, signal.signal(signal.SIGUSR1, lambda *_: self.cluster.close()))
        with self.assertRaises(LockLost), self.cluster.election("boss", 2).campaign() as leadership:
            threading.Timer(0.1, os.kill, (os.getpid(), signal.SIGUSR1)).start()
            self.assertTrue(leadership.wait_until_lost(30))

    def test_a_campaign_or_a_take_without_with_raises(self) -> None:
        for recipe in (self.cluster.election("boss").campaign("ann"), self.cluster.queue("jobs").take()):
            self.assertRaisesRegex(ValueError, "use 'with'", bool, recipe)

    def test_a_lock_is_false_after_a_failed_acquisition(self) -> None:
        lock = self.cluster.lock("job", 600, wait=0)
        with lock:
            self.assertTrue(lock)
        with self.cluster.lock("job", 600):
            self.assertRaises(LockBusy, lock.acquire)
            self.assertFalse(lock)
            self.assertRaisesRegex(ValueError, "not acquired", lock.release)

    def test_a_block_may_span_contexts(self) -> None:
        queue = self.cluster.queue("jobs")
        item, ids = queue.take(600), [queue.put(value) for value in "ab"]
        with contextlib.ExitStack() as stack:
            contextvars.copy_context().run(stack.enter_context, item)
            self.assertEqual(item.id, ids[0])
        self.assertEqual([row["id"] for row in queue.list()], ids[1:])

    def test_a_cluster_needs_no_timeout_if_every_call_has_one(self) -> None:
        with Cluster(self.nodes.addresses, timeout=None) as cluster:
            self.assertTrue(cluster.kv.get("ready", timeout=30))
