"""An acknowledgement or release applies to the grant that its caller was shown, and `close` ends no running block."""

from __future__ import annotations

import asyncio
import contextlib
import contextvars
import itertools
import os
import random
import sys
import threading
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from types import FrameType
from typing import Any
from unittest import mock

import synod
from nodes import until
from synod import LockBusy, LockLost, SessionLost
from test_sharing import OneNode, spawn

SEED = int(os.environ.get("SYNOD_SEED", "1"))


class Pool(OneNode):
    def setUp(self) -> None:
        super().setUp()
        self.threads = [ThreadPoolExecutor(1) for _ in range(3)]
        for thread in self.threads:
            self.addCleanup(thread.shutdown)
        self.queue = self.cluster.queue("jobs")

    def submit(self, thread: int, step: Callable[[], Any]) -> Any:
        """Runs a step as `run_in_executor` does, in the chosen thread."""
        return self.threads[thread].submit(step).result(60)

    def to_thread(self, thread: int, step: Callable[[], Any]) -> Any:
        """Runs a step as `asyncio.to_thread` does, in the chosen thread."""
        return self.submit(thread, partial(contextvars.copy_context().run, step))

    def jobs(self) -> set[int]:
        return {row["id"] for row in self.queue.list()}

    def test_one_holder_drives_every_recipe_in_changing_threads(self) -> None:
        cluster, rng = self.cluster, random.Random(SEED)
        for send in (self.submit, self.to_thread):

            def run(step: Callable[[], Any], send: Callable[..., Any] = send) -> Any:
                return send(rng.randrange(3), step)

            item, session = self.queue.take(600, wait=0), cluster.session(600)
            locks = [cluster.lock("job", 600, wait=0), cluster.election("job", 600).campaign(wait=0)]
            locks += [cluster.lock("job", 600, wait=0, shared=True), cluster.lock("job", 600, wait=0, session=session)]
            locks += [cluster.barrier("job", 1, 600, wait=60)]
            run(session.open)
            for turn in range(40):
                lock = rng.choice(locks)
                # A plain pool's thread that got `LockBusy` is indistinguishable from a rival of the holder.
                if send == self.to_thread and rng.random() < 0.3:
                    self.assertRaises(LockBusy, run, item.acquire)
                    with cluster.lock("job", 600, wait=0):
                        self.assertRaises(LockBusy, run, rng.choice(locks[:-1]).acquire)
                job = self.queue.put(turn)
                run(lock.acquire)
                for delivery, end in enumerate([item.release] * rng.randrange(2) + [item.ack], 1):
                    run(item.acquire)
                    seen = [run(partial(getattr, item, name)) for name in ("id", "value", "deliveries")]
                    self.assertEqual(seen, [job, turn, delivery], f"seed {SEED}, {send.__name__}")
                    run(partial(cluster.kv.put, "key", turn, fence=rng.choice([lock, item])))
                    run(end)
                run(lock.release)
                self.assertEqual((self.jobs(), cluster.call("lock.list")), (set(), []))
            run(session.close)

    def test_a_plain_pool_acknowledges_no_unseen_job_after_lock_busy(self) -> None:
        for taker, reader, finisher in itertools.product(range(3), repeat=3):
            with self.subTest(taker=taker, reader=reader, finisher=finisher):
                item = self.queue.take(600, wait=0)
                self.assertRaises(LockBusy, self.submit, 0, item.acquire)
                job = self.queue.put("job")
                self.submit(taker, item.acquire)
                seen = self.submit(reader, partial(getattr, item, "id"))
                if taker == 0 or 0 not in (reader, finisher):
                    self.assertEqual(seen, job)
                else:
                    self.assertRaises(ValueError, self.submit, finisher, item.ack)
                    self.assertEqual(item.id, job)
                    finisher = taker
                self.submit(finisher, item.ack)

    def test_tasks_that_share_an_item_acknowledge_no_unseen_job(self) -> None:
        rng, acknowledged = random.Random(SEED), 0
        for turn in range(40):
            self.queue = self.cluster.queue(f"jobs-{turn}")
            item, jobs, seen = self.queue.take(600, wait=0), {self.queue.put(n) for n in range(6)}, set()
            tasks = [[item.acquire, lambda item=item, seen=seen: seen.add(item.id), item.ack] * 3 for _ in range(2)]
            while tasks:
                task = rng.choice(tasks)
                try:
                    for _ in range(min(len(task), rng.choice([1, 3]))):
                        self.to_thread(rng.randrange(3), task.pop(0))
                except ValueError:
                    task.clear()
                tasks = [task for task in tasks if task]
            self.assertLessEqual(jobs - self.jobs(), seen, f"seed {SEED}, turn {turn}")
            acknowledged += len(jobs - self.jobs())
            self.cluster.close()
        self.assertGreater(acknowledged, 0)

    def test_asyncio_sees_each_job_and_releases_after_lock_busy(self) -> None:
        item, lock = self.queue.take(600), self.cluster.lock("job", 600, wait=0)

        async def main() -> None:
            asyncio.get_running_loop().set_default_executor(self.threads[0])
            with self.cluster.lock("job", 600), self.assertRaises(LockBusy):
                await asyncio.to_thread(lock.acquire)
            for value, take in enumerate([asyncio.to_thread, asyncio.to_thread, in_loop]):
                self.queue.put(value)
                await take(lock.acquire)
                await take(item.acquire)
                self.assertEqual(await asyncio.to_thread(lambda: item.value), value)
                await asyncio.to_thread(item.ack)
                await asyncio.to_thread(lock.release)

        async def in_loop(step: Callable[[], object]) -> None:
            step()

        asyncio.run(main())
        self.assertEqual((self.jobs(), self.cluster.call("lock.list")), (set(), []))

    def test_a_task_releases_in_the_thread_in_which_its_rival_failed(self) -> None:
        lock = self.cluster.lock("job", 600, wait=0)
        self.to_thread(0, lock.acquire)
        self.assertRaises(LockBusy, self.to_thread, 1, lock.acquire)
        self.to_thread(1, lock.release)
        self.assertEqual(self.cluster.call("lock.list"), [])

    def test_an_item_is_not_acknowledged_in_place_of_the_one_that_was_shown(self) -> None:
        item, ids = self.queue.take(600), [self.queue.put(value) for value in "ab"]
        with item:
            pass
        self.to_thread(0, item.acquire)
        self.assertEqual(item.value, "a")
        self.assertRaisesRegex(ValueError, "never read", item.ack)
        item.release()
        self.assertEqual(self.jobs(), {ids[1]})

    def test_grants_that_nobody_can_release_expire(self) -> None:
        lock = self.cluster.lock("job", 2, shared=True)
        for thread in (0, 1):
            self.submit(thread, lock.acquire)
        for thread in self.threads:
            thread.shutdown()
        self.assertRaisesRegex(ValueError, "several other threads", lock.release)
        self.assertTrue(lock.is_lost)
        until("the grants to expire", lambda: not self.cluster.call("lock.list"))


class Close(OneNode):
    def test_a_block_resumes_what_close_has_stopped(self) -> None:
        session = self.cluster.session(3).open()
        lock = self.cluster.lock("job", 3, session=session).acquire()
        self.cluster.close()
        with lock:
            self.cluster.kv.put("clock", 1, ttl=4)
            until("more than a TTL to pass", lambda: self.cluster.kv.get("clock") is None)
            self.assertFalse(lock.is_lost)
        session.close()

    def test_a_block_stays_renewed_after_close_has_ended_its_wait(self) -> None:
        session = self.cluster.session(3).open()
        with self.assertRaisesRegex(LockLost, "Cluster was closed"), self.cluster.lock("job", 3, session=session) as lock:
            self.cluster.close()
            self.assertFalse(lock.is_lost)
            self.assertTrue(lock.wait_until_lost(0))
            self.cluster.kv.put("clock", 1, ttl=4)
            until("more than a TTL to pass", lambda: self.cluster.kv.get("clock") is None)
            self.cluster.kv.put("cleanup", 1, fence=lock)
        until("the session to expire", lambda: not self.cluster.call("session.list")["entries"])
        self.assertRaises(SessionLost, session.close)
        with self.cluster.lock("job", 600) as later:
            self.assertFalse(later.wait_until_lost(0))

    def test_close_may_interrupt_any_line_as_a_signal_handler_does(self) -> None:
        # No cleanup closes this client, because it would hang after a deadlock.
        cluster, visited = synod.Cluster(self.nodes.addresses, timeout=30), set()

        def interrupt_one_new_line() -> bool:
            locks, before = [cluster.lock("job", 600, shared=True).acquire() for _ in range(2)], len(visited)

            def trace(frame: FrameType, event: str, _: object) -> Any:
                line = (frame.f_code.co_filename, frame.f_lineno)
                if event == "line" and line not in visited and len(visited) == before:
                    visited.add(line)
                    cluster.close()
                return trace if line[0] in (synod.__file__, threading.__file__) else None

            with contextlib.ExitStack() as stack:
                stack.callback(locks[1].release)
                stack.callback(sys.settrace, sys.gettrace())
                sys.settrace(trace)
                locks[0].release()
                cluster.close()
            return len(visited) > before

        with mock.patch.object(synod, "_GRACE", 0.05):
            while spawn(interrupt_one_new_line).result(30):
                pass
        cluster.close()
        self.assertGreater(len(visited), 100)
        self.assertEqual(self.cluster.call("lock.list"), [])
