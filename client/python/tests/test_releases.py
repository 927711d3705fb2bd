"""Programs written for 0.4.0 and 0.5.0 that could notice a later change. Each class also passes with its release's client."""

from __future__ import annotations

import asyncio
import contextlib
import contextvars
import os
import signal
import threading
import warnings
from concurrent.futures import ThreadPoolExecutor
from decimal import Decimal
from fractions import Fraction

from nodes import until
from synod import Cluster, Lock, LockBusy, LockLost, Session, SessionLost, SynodError
from test_sharing import OneNode, spawn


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

    def test_an_optional_lock_or_session_is_true(self) -> None:
        for recipe in (self.cluster.lock("job", 600), self.cluster.barrier("phase", 1, 600), self.cluster.session(600)):
            with warnings.catch_warnings():
                warnings.simplefilter("ignore")
                with recipe or contextlib.nullcontext():
                    self.assertFalse(recipe.is_lost)

    def test_errors_of_a_batch_are_found_by_their_class(self) -> None:
        results = self.cluster.kv.put_many({"a": 1, "b": None})
        self.assertEqual([isinstance(result, SynodError) for result in results], [False, True])

    def test_one_holder_changes_threads(self) -> None:
        lock = self.cluster.lock("job", 600)
        with ThreadPoolExecutor(1) as first, ThreadPoolExecutor(1) as second:
            for taker, releaser in [(first, second), (second, first)]:
                self.assertIs(taker.submit(lock.acquire).result(60), lock)
                releaser.submit(lock.release).result(60)
        self.assertEqual(self.cluster.call("lock.list"), [])

    def test_a_thread_discards_its_item_while_another_works(self) -> None:
        queue = self.cluster.queue("jobs")
        item, ids = queue.take(600), [queue.put(value) for value in "ab"]
        with ThreadPoolExecutor(1) as worker, ThreadPoolExecutor(1) as discarder:
            self.assertEqual(worker.submit(lambda: item.acquire().value).result(60), "a")
            discarder.submit(lambda: item.acquire().ack()).result(60)
            self.assertEqual([row["id"] for row in queue.list()], ids[:1])
            worker.submit(item.ack).result(60)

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

    def test_the_cleanup_after_lock_busy_leaves_a_later_holder_alone(self) -> None:
        lock, item = self.cluster.lock("job", 600, wait=0), self.cluster.queue("jobs").take(600, wait=0)
        with ThreadPoolExecutor(1) as rival:
            with self.cluster.lock("job", 600):
                for recipe in (lock, item):
                    self.assertRaises(LockBusy, rival.submit(recipe.acquire).result, 60)
            self.cluster.queue("jobs").put("a")
            for recipe in (lock, item):
                recipe.acquire()
                self.assertTrue(rival.submit(getattr, recipe, "is_lost").result(60))
                self.assertRaisesRegex(ValueError, "not acquired", rival.submit(recipe.release).result, 60)
            self.assertEqual((rival.submit(lambda: item.value).result(60), item.value), (None, "a"))
        lock.release()
        item.ack()

    def test_a_batch_is_a_list_in_which_only_errors_are_false(self) -> None:
        results = self.cluster.propose_many([("job", "ann"), ("job", "bob"), ("other", None)])
        self.assertIs(type(results), list)
        self.assertEqual(list(map(bool, results)), [True, True, False])

    def test_threads_read_their_items_after_acknowledging_them(self) -> None:
        queue = self.cluster.queue("jobs")
        item = queue.take(600)
        with ThreadPoolExecutor(1) as first, ThreadPoolExecutor(1) as second:
            for value, thread in zip("ab", (first, second)):
                queue.put(value)
                thread.submit(item.acquire).result(60)
            for value, thread in zip("ab", (first, second)):
                thread.submit(item.ack).result(60)
                self.assertEqual(thread.submit(lambda: item.value).result(60), value)

    def test_a_thread_keeps_the_item_of_its_block(self) -> None:
        queue = self.cluster.queue("jobs")
        item, ids = queue.take(600), [queue.put(value) for value in "ab"]
        with item:
            pass
        with ThreadPoolExecutor(1) as other:
            other.submit(item.acquire).result(60)
            self.assertEqual(item.id, ids[0])
            other.submit(item.ack).result(60)

    def test_a_block_may_span_contexts(self) -> None:
        queue = self.cluster.queue("jobs")
        item, ids = queue.take(600), [queue.put(value) for value in "ab"]
        spawn(item.acquire).result(60)
        with contextlib.ExitStack() as stack:
            contextvars.copy_context().run(stack.enter_context, item)
            self.assertEqual(item.id, ids[1])
        self.assertEqual([row["id"] for row in queue.list()], ids[:1])

    def test_tasks_pass_one_barrier_object(self) -> None:
        barrier = self.cluster.barrier("phase", 2, 600, wait=60)

        async def main() -> None:
            asyncio.get_running_loop().set_default_executor(ThreadPoolExecutor(2))
            for step in (barrier.acquire, barrier.release):
                await asyncio.gather(asyncio.to_thread(step), asyncio.to_thread(step))

        asyncio.run(main())
        self.assertEqual(self.cluster.call("lock.list"), [])

    def test_a_cluster_needs_no_timeout_if_every_call_has_one(self) -> None:
        with Cluster(self.nodes.addresses, timeout=None) as cluster:
            self.assertTrue(cluster.kv.get("ready", timeout=30))
