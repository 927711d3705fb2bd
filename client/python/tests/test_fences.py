"""Inside the block of a lock or a campaign, every write to keys, files and queues is fenced."""

from __future__ import annotations

import asyncio
import contextlib
import contextvars
import threading
from collections.abc import Callable
from concurrent.futures import Future

from nodes import Nodes
from test_sharing import OneNode, spawn

from synod import Cluster, Fenced, Lock, LockLost


def writes(cluster: Cluster) -> list[Callable[..., object]]:
    kv, files = cluster.kv, cluster.files
    return [
        lambda **fence: kv.put("key", 1, **fence),
        lambda **fence: kv.put_many({"key": 2}, **fence),
        lambda **fence: kv.cas("new", 0, 1, **fence),
        lambda **fence: kv.incr("key", **fence),
        lambda **fence: kv.txn([], [{"put": "key", "value": 3}], **fence),
        lambda **fence: kv.delete("new", **fence),
        lambda **fence: kv.delete_prefix("key", **fence),
        lambda **fence: files.create("file", **fence),
        lambda **fence: files.append("file", "line", **fence),
        lambda **fence: files.delete("file", **fence),
        lambda **fence: cluster.queue("jobs").put(1, **fence),
        lambda **fence: cluster.service("web").register("1", "here", ttl=600, **fence),
        lambda **fence: cluster.call("kv.put", "key", 4, {"ttl_ms": 600_000}, **fence),
    ]


class Blocks(OneNode):
    def lose(self, lock: Lock) -> None:
        """Ends the grant without the holder's knowledge, as a long pause does."""
        self.cluster.call("lock.release", lock.name, lock.owner, lock.token)

    def test_a_former_holder_writes_nothing(self) -> None:
        cluster = self.cluster
        for lock in (cluster.lock("job", 600), cluster.lock("job", 600, shared=True), cluster.election("job", 600).campaign()):
            with self.assertRaises(LockLost), lock, Cluster(self.nodes.addresses) as second:
                for write in writes(second):
                    write()
                self.lose(lock)
                for write in writes(cluster) + writes(second):
                    self.assertRaises(Fenced, write)
                (result,) = cluster.call("system.multicall", [{"methodName": "kv.put", "params": ["key", 5]}])
                self.assertEqual((result["faultCode"], cluster.kv.get("key")), (119, 4))
                for write in writes(cluster):
                    write(fence=False)

    def test_every_enclosing_block_fences(self) -> None:
        for lost in range(3):
            with self.assertRaises(LockLost), contextlib.ExitStack() as blocks:
                locks = [blocks.enter_context(self.cluster.lock(name, 600)) for name in "ab"]
                locks.append(self.cluster.lock("c", 600).acquire())
                blocks.callback(locks[2].release)
                for write in writes(self.cluster):
                    write(fence=locks[2])
                self.lose(locks[lost])
                for write in writes(self.cluster):
                    self.assertRaises(Fenced, write, fence=locks[2])

    def test_a_block_fences_only_its_thread_and_cluster_until_the_release(self) -> None:
        with Nodes(1) as nodes, Cluster(nodes.addresses, timeout=30) as other, self.cluster.lock("job", 600) as lock:
            self.lose(lock)
            self.assertEqual(other.kv.put("key", 1), 1)
            self.assertEqual(spawn(contextvars.Context().run, self.cluster.kv.put, "key", 1).result(60), 1)
            self.cluster.board.post("a post takes no fence")
            self.assertRaises(LockLost, lock.release)
            self.assertEqual(self.cluster.kv.put("key", 2), 2)

    def test_a_block_continues_with_the_grant_that_it_acquires_again(self) -> None:
        with self.cluster.lock("job", 600) as lock:
            lock.release()
            lock.acquire()
        self.assertEqual(self.cluster.call("lock.list"), [])
        with self.assertRaises(LockLost), lock:
            lock.release()
            self.lose(lock.acquire())
            self.assertRaises(Fenced, self.cluster.kv.put, "key", 1)

    def test_a_thread_that_outlives_its_cancelled_block_stays_fenced(self) -> None:
        is_released, late = threading.Event(), Future()

        def work(started: Callable[[], object]) -> None:
            started()
            is_released.wait(60)
            late.set_result(spawn(contextvars.copy_context().run, self.cluster.kv.put, "key", "old").exception(60))

        async def hold() -> None:
            loop, task = asyncio.get_running_loop(), asyncio.current_task()
            try:
                async with self.cluster.lock("job", 600) as lock:
                    with self.assertRaisesRegex(ValueError, "not reentrant"):
                        await lock.__aenter__()
                    await asyncio.to_thread(work, lambda: loop.call_soon_threadsafe(task.cancel))
            except asyncio.CancelledError:
                await asyncio.to_thread(self.cluster.kv.put, "key", "new")
                is_released.set()

        asyncio.run(hold())
        self.assertEqual((type(late.result(60)), self.cluster.kv.get("key")), (Fenced, "new"))

    def test_a_task_that_outlives_a_failed_block_may_take_the_lock_itself(self) -> None:
        async def retry() -> None:
            self.cluster.queue("job").put(1, fence=False)
            # This returns once the failed block has released the lock.
            (await asyncio.to_thread(self.cluster.lock("job", 600).acquire)).release()
            async with self.cluster.queue("job").take(600):
                with self.assertRaises(Fenced):
                    await asyncio.to_thread(self.cluster.kv.put, "key", "unfenced")
            async with self.cluster.lock("job", 600):
                await asyncio.to_thread(self.cluster.kv.put, "key", "retried")

        async def fail() -> None:
            with contextlib.suppress(KeyError):
                async with self.cluster.lock("job", 600):
                    task = asyncio.create_task(retry())
                    raise KeyError
            await task

        asyncio.run(fail())
        self.assertEqual(self.cluster.kv.get("key"), "retried")

    def test_a_block_fences_its_task_and_not_the_others(self) -> None:
        async def other(is_lost: asyncio.Event) -> int:
            await is_lost.wait()
            return await asyncio.to_thread(self.cluster.kv.put, "key", 1)

        async def main() -> None:
            is_lost = asyncio.Event()
            outside = asyncio.create_task(other(is_lost))
            with self.assertRaises(LockLost):
                async with self.cluster.lock("job", 600) as lock:
                    self.lose(lock)
                    is_lost.set()
                    self.assertEqual(await outside, 1)
                    with self.assertRaises(Fenced):
                        await other(is_lost)
            self.assertEqual(await other(is_lost), 2)

        asyncio.run(main())
