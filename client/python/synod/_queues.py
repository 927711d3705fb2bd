"""Queues and their items."""

from __future__ import annotations

import threading
from collections.abc import Iterator
from typing import TYPE_CHECKING, Any

from ._arguments import Duration
from ._errors import QueueEmpty
from ._grants import Grant
from ._keys import same_revision
from ._locks import Lock
from ._settings import own_name

if TYPE_CHECKING:
    from typing_extensions import Unpack

    from ._cluster import Cluster
    from ._writes import Options


class Queue:
    """A queue of items, each for one client at a time: see `Cluster.queue`.

    cluster.queue("mails").put({"to": "ann"})
    with cluster.queue("mails").take() as item:
        send(item.value)
    """

    def __init__(self, cluster: Cluster, name: str) -> None:
        self.name, self._cluster = name, cluster

    def put(self, value: Any, **options: Unpack[Options]) -> int:
        """Adds an item, of any type but None, and returns its id."""
        return int(self._cluster._write("queue.put", (self.name, value), **options)["id"])

    def take(self, ttl: Duration = 10.0, *, wait: Duration | None = None, owner: str | None = None) -> Item:
        """The next item, to be taken by `with`. It waits for one as long as it takes, or raises `QueueEmpty` after `wait`."""
        return Item(self._cluster, self.name, ttl, wait, owner or own_name())

    def list(self) -> Iterator[dict[str, Any]]:
        """The items: `id`, `value`, `deliveries`, and `owner` and `token` if a client has it.

        All are as they were at the moment of the first page. They are fetched as they are needed.
        """
        after: dict[str, Any] = {}
        while True:
            page = self._cluster.call("queue.list", self.name, after)
            yield from page["entries"]
            if not page["more"]:
                return
            after = {"after": str(int(page["entries"][-1]["id"])), **same_revision(page)}


class _ItemField:
    """An attribute of the item that the object holds, or held last."""

    def __set_name__(self, _: type, name: str) -> None:
        self._name = name

    def __get__(self, item: Item | None, _: type) -> Any:
        return self if item is None else item._fields()[self._name]

    def __set__(self, item: Item, value: Any) -> None:
        item._fields()[self._name] = value


class Item(Lock):
    """An item of a queue, which is this client's during a `with` or `async with` block.

    When the block ends, the item is removed. If the block raises, or the program dies, the item is delivered again when its
    lease ends; so it may be delivered more than once. `release` returns it at once, and so does a cancelled task.
    `fence=item` guards writes, as with a `Lock`.

    The object has at most one item at a time, which any thread may read and acknowledge. A second `acquire` raises
    `ValueError`, so call `Queue.take` for each job. An item that the program no longer refers to is not renewed.
    """

    _method = "queue.take"
    _fences_block = _takes_turns = _outlives_object = False
    #: The value, the id, and how often the item was delivered.
    value: Any = _ItemField()
    id = _ItemField()
    deliveries = _ItemField()

    def _fields(self) -> dict[str, Any]:
        fields = self._grant.item
        if fields is None:
            raise ValueError(f"no item of queue {self.name!r} was taken: use 'with', or acquire()")
        return fields

    def _in_vain(self, holder: str) -> QueueEmpty:
        return QueueEmpty(f"queue {self.name!r} is empty: it had no item available within {self.wait} s; retry")

    def ack(self) -> None:
        """Removes the item: the work is done. Raises `LockLost` if it went to another client before.

        Raises `Unavailable` or `IndefiniteError` if the cluster does not confirm the call.
        """
        self._ack(self._grant)

    def _ack(self, grant: Grant) -> None:
        self._end(grant, "queue.ack", self.name)
        self._cluster._give_back(grant.client)

    def _conclude(self, grant: Grant, kind: type[BaseException] | None, task_cancel: threading.Event) -> None:
        if kind is None:
            self._ack(grant)
        elif task_cancel.is_set():
            self._release(grant)
        else:
            # If it came back at once, a job that always fails would keep its worker from all others.
            grant.stop_renewing()
            grant.pass_turn()
