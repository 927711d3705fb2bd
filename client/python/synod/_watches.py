"""Watches of keys."""

from __future__ import annotations

import threading
import time
from collections import deque
from collections.abc import Callable, Iterator, Sequence
from functools import partial
from typing import TYPE_CHECKING, Any

from ._arguments import Duration, T, to_ms, to_seconds
from ._keys import Event, event_of, paged_entries
from ._timing import POLL
from ._waits import Wait, Waiter

if TYPE_CHECKING:
    from ._cluster import Cluster
    from ._keys import Entry


class Watch:
    """The changes of keys, one after the other: see `Cluster.watch`.

    The cluster keeps changes for a while, so neither the death of a node nor a pause of the reader loses one. If the
    reader was away for too long, the loop ends with `HistoryLost`. If `idle` passes during an outage, it ends with
    `Unavailable`, and a new loop over the same watch goes on from there. If only another cluster answers, it ends with
    `OtherCluster`. If threads share a watch, each event goes to one of them.
    """

    def __init__(
        self,
        cluster: Cluster,
        prefix: str,
        options: dict[str, Any],
        since: str | None,
        existing: bool,
        idle: Duration | None,
        cancel: threading.Event | None = None,
        on_connection: Callable[[bool], object] | None = None,
    ) -> None:
        self._cluster, self._prefix, self._options, self._idle = cluster, prefix, options, idle
        self._identity = cluster._identity
        self._waiter = Waiter(cluster, cancel, on_connection)
        self._events: deque[tuple[int, Event]] = deque()
        self._listed: dict[str, int] = {}
        # What the next events follow, what those that are here follow, and the last one that was taken: its counter, and its
        # place among the changes of one transaction, which have the same.
        self._since, _, seen = (since or "").partition("@")
        counter, _, place = seen.partition(".")
        self._before, self._seen = self._since, (int(counter or 0), int(place or 0))
        if since is None:
            self._since = self._start(self._now)
            # A counter alone would be taken for one of another history, after a restart of a lab for instance.
            self._start(self._fetch, 0.0)
        if existing:
            self._events.clear()
            found = {entry.key: entry for each in (prefix, *options.get("also", ())) for entry in self._list(each)}
            self._events.extend((0, Event("put", *entry, 0)) for entry in found.values())
            self._listed = {event.key: event.version for _, event in self._events}

    @property
    def position(self) -> str:
        """Where another watch goes on, behind the last event that was taken from this one: give it as `since`.

        With `existing`, that is so once all keys that were there have been taken.
        """
        return "{}@{}.{}".format(self._before, *self._seen) if self._events else self._since

    def cancel(self) -> None:
        """Makes the present and every future `next` raise `Cancelled`. `position` stays valid."""
        self._waiter.cancel.set()

    def _start(self, step: Callable[..., T], *args: Any) -> T:
        """Makes one of the first calls. Each has its own deadline, because a long listing is not idleness."""
        wait = Wait(self._waiter, self._idle, "idle")
        return wait.retry(step, *args, wait=wait)

    def _list(self, prefix: str) -> Iterator[Entry]:
        return paged_entries(partial(self._start, partial(self._cluster._ask, "kv.list", (prefix,), identity=self._identity)), {})

    def _now(self, wait: Wait) -> str:
        """The counter of a node that knows of all that was answered before."""
        return str(int(self._read_current("bully.status", (), wait)["applied"]))

    def _read_current(self, method: str, args: Sequence[Any], wait: Wait | None = None) -> Any:
        """A local read at a node that has just served a linearizable one, and so has every acknowledged write."""
        ask = partial(self._cluster._ask, identity=self._identity, wait=wait)
        until = time.monotonic() + to_seconds(self._cluster.timeout)
        options = {"limit": 1, "keys": True}
        while True:
            # What is watched may be all that this caller may read.
            node = ask("kv.list", (self._prefix,), options, timeout=until - time.monotonic()).node
            call = ask(method, args, first=node, timeout=until - time.monotonic())
            if call.node == node:
                return call.answer

    def __iter__(self) -> Watch:
        return self

    def __next__(self) -> Event:
        self._cluster._mind_fork()
        wait, is_idle = Wait(self._waiter, self._idle, "idle"), False
        while not is_idle:
            wait.check()
            with self._cluster._guard:
                if self._events:
                    place, event = self._events.popleft()
                    self._seen = max(self._seen, (event.counter, place))
                    return event
            is_idle = not wait.retry(self._poll, wait) and not wait.left()
        raise StopIteration

    def _poll(self, wait: Wait) -> bool:
        """Waits for events. Returns False if there certainly were none."""
        left = min(POLL, wait.left()) if self._waiter.is_connected else 0.0
        # A partitioned node also reports no changes.
        return (left > 0 and self._fetch(left, wait)) or self._fetch(0.0, wait, is_linearizable=True)

    def _fetch(self, poll: float, wait: Wait | None = None, is_linearizable: bool = False) -> bool:
        """Queues the new events. Returns False if the node reported none."""
        with self._cluster._guard:
            if self._events:
                return True
            since = self._since
        args: tuple[Any, ...] = (self._prefix, since, to_ms(poll))
        if self._options:
            args = (*args, self._options)
        if is_linearizable:
            answer = self._read_current("kv.watch", args, wait)
        else:
            answer = self._cluster._ask("kv.watch", args, poll=poll, identity=self._identity, wait=wait).answer
        if answer["events"]:
            self._waiter.report(True)
        with self._cluster._guard:
            # Otherwise another thread has been faster.
            if self._since == since:
                self._enqueue(answer)
        return bool(answer["events"])

    def _enqueue(self, answer: dict[str, Any]) -> None:
        last = place = 0
        for row in answer["events"]:
            event = event_of(row)
            last, place = event.counter, place + 1 if event.counter == last else 0
            listed = self._listed.get(event.key, 0)
            # The list had others already: a version grows with each put, and a delete takes the last one away.
            is_new = event.version > listed or (event.version == listed and event.what == "deleted")
            if is_new and (event.counter, place) > self._seen:
                self._listed.pop(event.key, None)
                self._events.append((place, event))
        self._before, self._since = self._since, answer["position"]
