"""An object has one grant, whichever threads and tasks use it, and `close` ends no running block."""

from __future__ import annotations

import asyncio
import contextlib
import contextvars
import gc
import os
import random
import sys
import threading
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from types import FrameType
from typing import Any

from nodes import until
from test_sharing import OneNode, spawn
from timing import timing

import synod
from synod import LockBusy, LockLost, SessionLost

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
                if rng.random() < 0.3:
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

    def test_jobs_that_share_an_item_acknowledge_only_what_they_have_read(self) -> None:
        rng = random.Random(SEED)
        for turn in range(20):
            self.queue = self.cluster.queue(f"jobs-{turn}")
            item, jobs, seen = self.queue.take(600, wait=0), {self.queue.put(n) for n in range(6)}, set()
            tasks = [[item.acquire, lambda item=item, seen=seen: seen.add(item.id), item.ack] * 3 for _ in range(2)]
            while tasks:
                task = rng.choice(tasks)
                with contextlib.suppress(ValueError):  # The other task has the item, so this one tries again later.
                    rng.choice([self.submit, self.to_thread])(rng.randrange(3), task[0])
                    del task[0]
                tasks = [task for task in tasks if task]
            self.assertEqual((seen, self.jobs()), (jobs, set()), f"seed {SEED}, turn {turn}")

    def test_a_block_does_not_take_over_the_grant_of_another_task(self) -> None:
        lock = self.cluster.lock("job", 600, wait=0)
        self.to_thread(0, lock.acquire)
        self.assertRaises(LockBusy, self.to_thread, 0, lock.__enter__)
        self.to_thread(0, lock.release)

    def test_only_a_lock_is_renewed_without_a_reference(self) -> None:
        self.queue.put("job")
        self.cluster.lock("job", 3).acquire()

        async def abandon() -> None:
            await asyncio.to_thread(self.queue.take(3).acquire)

        asyncio.run(abandon())
        gc.collect()  # PyPy counts no references.
        with self.queue.take(600, wait=60) as item:
            self.assertEqual(item.deliveries, 2)
        self.assertRaises(LockBusy, self.cluster.lock("job", wait=1).acquire)

    def test_a_failed_job_comes_back_when_its_lease_ends(self) -> None:
        bad, good = self.queue.put("bad"), self.queue.put("good")
        for ttl, job in [(600, bad), (2, good), (600, good)]:
            with self.assertRaises(KeyError), self.queue.take(ttl, wait=60) as item:
                self.assertEqual(item.id, job)
                raise KeyError
        self.assertRaisesRegex(synod.QueueEmpty, "is empty", self.queue.take(wait=0).acquire)
        item.release()
        with item:
            self.assertEqual((item.id, item.deliveries), (good, 3))
            item.release()
        self.assertEqual(self.jobs(), {bad, good})


class Tasks(OneNode):
    def test_cancelled_tasks_leave_nothing_behind(self) -> None:
        cluster, rng, inside, done = self.cluster, random.Random(SEED), set(), []
        queue, shared = cluster.queue("jobs"), cluster.lock("job", 600)
        jobs = [queue.put(number) for number in range(60)]
        recipes = [lambda: shared, partial(cluster.lock, "job", 600), cluster.election("job", 600).campaign]
        recipes += [partial(queue.take, 600), partial(cluster.session, 600), partial(cluster.barrier, "pair", 2, 600)]

        async def work(recipe: Any, seconds: float) -> None:
            async with recipe:
                is_exclusive = type(recipe) is synod.Lock
                self.assertFalse(is_exclusive and "job" in inside, f"seed {SEED}")
                inside.update(["job"] * is_exclusive)
                try:
                    await asyncio.sleep(seconds)
                finally:
                    inside.difference_update(["job"] * is_exclusive)
                if isinstance(recipe, synod.Item):
                    done.append(recipe.id)

        async def main() -> None:
            # Waiters must not need the executor's only thread.
            asyncio.get_running_loop().set_default_executor(ThreadPoolExecutor(1))
            for _ in range(8):
                tasks = [asyncio.create_task(work(rng.choice(recipes)(), rng.choice([0, 0.02, 600]))) for _ in range(7)]
                for task in rng.sample(tasks, len(tasks)):
                    await asyncio.sleep(rng.choice([0, 0.002, 0.03]))
                    for _ in range(rng.choice([1, 2])):
                        task.cancel()
                        await asyncio.sleep(0)
                for result in await asyncio.gather(*tasks, return_exceptions=True):
                    self.assertIsInstance(result, (type(None), asyncio.CancelledError), f"seed {SEED}")
                until("every grant to end", lambda: not cluster.call("lock.list"))
                self.assertEqual(cluster.call("session.list")["entries"], [])

        asyncio.run(main())
        self.assertEqual([(row["id"], "owner" in row) for row in queue.list()], [(job, False) for job in jobs if job not in done])

    def test_every_recipe_is_an_asynchronous_block(self) -> None:
        cluster = self.cluster
        cluster.queue("jobs").put("job")

        async def party() -> None:
            async with cluster.barrier("pair", 2, 600):
                pass

        async def main() -> None:
            async with cluster.session(600) as session, cluster.lock("job", 600, session=session):
                await asyncio.gather(party(), party())
                async with cluster.election("boss", 600).campaign("ann"), cluster.queue("jobs").take(600) as item:
                    self.assertEqual((item.value, cluster.election("boss").leader()), ("job", "ann"))

        asyncio.run(main())
        self.assertEqual((cluster.call("lock.list"), list(cluster.queue("jobs").list())), ([], []))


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
                return trace if line[0].startswith((*synod.__path__, threading.__file__)) else None

            with contextlib.ExitStack() as stack:
                stack.callback(locks[1].release)
                stack.callback(sys.settrace, sys.gettrace())
                sys.settrace(trace)
                locks[0].release()
                cluster.close()
            return len(visited) > before

        with timing(GRACE=0.05):
            while spawn(interrupt_one_new_line).result(30):
                pass
        cluster.close()
        self.assertGreater(len(visited), 100)
        self.assertEqual(self.cluster.call("lock.list"), [])
