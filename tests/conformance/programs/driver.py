"""Runs the commands of ../programs.rs with the Python client: driver.py OPTIONS [BUG]

Reads lines `TASK COMMAND`, `TASK leave` and `TASK cancel`, and writes a line of JSON for each report.
All threads share one Cluster, and equal `lock` commands share one Lock.
"""

from __future__ import annotations

import functools
import json
import sys
import threading
import traceback
import uuid
from concurrent.futures import Future
from types import SimpleNamespace
from typing import Any

import synod

KINDS = {"IndefiniteError": "Unknown", "DefiniteError": "Rejected", "Exception": "Crashed"}
KINDS.update({name: name for name in ("Unavailable", "Forbidden", "Conflict", "NotFound", "Exists", "HistoryLost")})
KINDS.update({name: name for name in ("OtherCluster", "LockBusy", "LockLost", "Cancelled")})
OUTPUT = threading.Lock()


class Task(threading.Thread):
    def __init__(self, cluster: synod.Cluster, number: int, command: str, args: list[str]) -> None:
        super().__init__(daemon=True)
        self.cluster, self.number, self.command, self.args = cluster, number, command, args
        self.left = threading.Event()
        # The lock or watch, once it exists.
        self.waiter: Future[Any] = Future()
        if command == "lock":
            self.waiter.set_result(shared_lock(cluster, *args))

    def run(self) -> None:
        kv, files = self.cluster.kv, self.cluster.files
        reads = {"get": lambda key: kv.get(key, ""), "incr": kv.incr, "read": files.read}
        others = {
            "put": kv.put,
            "cas": lambda key, version, text: kv.cas(key, int(version), text),
            "create": files.create,
            "append": files.append,
            "register": lambda _, name, text: self.cluster.call("register.write", name, text),
            "put-stale": lambda key: kv.put(key, "stale", fence=self.lock_briefly(key)),
            "lock-briefly": self.lock_briefly,
            "lock": self.lock,
            "watch": self.watch,
            "watch-connection": self.watch_connection,
            "put-many": self.put_many,
        }
        try:
            result = {**reads, **others}[self.command](*self.args)
            self.report(Ok=str(result) if self.command in reads else "")
        except synod.SynodError as error:
            kind = next(KINDS[base.__name__] for base in type(error).__mro__ if base.__name__ in KINDS)
            if kind == "Rejected" and error.code in (113, 413):
                kind = "TooLarge"
            self.report(Err={"kind": kind, "message": str(error), "request_id": error.request})
        except Exception:
            self.report(Err={"kind": "Crashed", "message": traceback.format_exc()})
            raise

    def lock_briefly(self, name: str) -> int:
        with self.cluster.lock(name, 60) as lock:
            return lock.token

    def lock(self, *_: str) -> None:
        with self.waiter.result() as lock:
            self.report(Ok=str(lock.token))
            while not self.left.wait(0.05):
                lock.check()

    def watch(self, key: str, revision: str, wait: str | None = None) -> None:
        watch = self.cluster.watch(key, since=int(revision), idle=float(wait) if wait else None)
        self.waiter.set_result(watch)
        for event in watch:
            self.report(Ok=str(event.value))

    def watch_connection(self, key: str) -> None:
        for event in self.cluster.watch(key, since=0, on_connection=lambda is_up: self.report(Ok=json.dumps(is_up))):
            self.report(Ok=str(event.value))

    def put_many(self, prefix: str, puts: str, keys: str, size: str) -> None:
        pairs = [(f"{prefix}{n % int(keys)}", str(n) + "x" * int(size)) for n in range(int(puts))]
        for result in self.cluster.kv.put_many(pairs, return_exceptions=True):
            if isinstance(result, synod.SynodError):
                raise result

    def report(self, **report: Any) -> None:
        with OUTPUT:
            print(json.dumps([self.number, report]), flush=True)


@functools.cache
def shared_lock(cluster: synod.Cluster, name: str, ttl: str, wait: str | None = None) -> synod.Lock:
    return cluster.lock(name, float(ttl), wait=float(wait) if wait else None)


# The planted bugs.


def shared_grant() -> None:
    """A thread enters at once if another thread holds the same Lock."""
    acquire, release = synod.Lock.__enter__, synod.Lock.__exit__
    grants: dict[synod.Lock, Any] = {}
    own = threading.local()

    def enter(lock: synod.Lock) -> Any:
        grant = grants.get(lock)
        own.is_holder = grant is None
        if own.is_holder:
            grant = grants[lock] = SimpleNamespace(token=acquire(lock).token, check=lambda: None)
        return grant

    def leave(lock: synod.Lock, *error: Any) -> None:
        if own.is_holder:
            del grants[lock]
            release(lock, *error)

    synod.Lock.__enter__, synod.Lock.__exit__ = enter, leave


def retry_under_new_id() -> None:
    """Each attempt to write a key or a file has its own request ID."""
    encode = synod._calls.encode

    def with_new_id(method: str, args: list[Any]) -> bytes:
        if method in ("kv.put", "files.append"):
            args = [*args[:-1], {**args[-1], "request": f"{uuid.uuid4().hex}/1"}]
        return encode(method, args)

    synod._calls.encode = with_new_id


def indefinite_called_definite() -> None:
    """A write whose response is lost raises Unavailable."""
    synod._calls.IndefiniteError = synod.Unavailable


def main() -> None:
    for bug in sys.argv[2:]:
        globals()[bug]()
    cluster = synod.Cluster(**json.loads(sys.argv[1]))
    tasks: dict[str, Task] = {}
    for line in sys.stdin:
        number, command, *args = line.split()
        if command == "leave":
            tasks[number].left.set()
        elif command == "cancel":
            tasks[number].waiter.result().cancel()
        else:
            tasks[number] = Task(cluster, int(number), command, args)
            tasks[number].start()


if __name__ == "__main__":
    main()
