"""Grants of locks and items, and the `with` blocks that the calling thread or task is in."""

from __future__ import annotations

import threading
import weakref
from contextvars import ContextVar
from typing import TYPE_CHECKING, Any

from ._calls import Client
from ._leases import Lease

if TYPE_CHECKING:
    from ._locks import Lock

# The blocks that enclose the running code, outermost first. A task and a `to_thread` call inherit those of their creator.
BLOCKS: ContextVar[tuple[Block, ...]] = ContextVar("synod.blocks", default=())
_CALLER: ContextVar[tuple[threading.Thread]] = ContextVar("synod.caller")


def caller() -> object:
    """The identity of the calling thread in its context. Each `asyncio.to_thread` call has a new one, even in a reused thread."""
    known = _CALLER.get(None)
    if known is None or known[0] is not threading.current_thread():
        known = (threading.current_thread(),)
        _CALLER.set(known)
    return known


class Grant(Lease):
    """One acquisition through a lock object, from its first request."""

    def __init__(self, holder: Lock, session: Lease | None = None) -> None:
        super().__init__(holder._cluster, holder.ttl, session)
        self.name, self.fences_block = holder.name, holder._fences_block
        # Weak, because the renewal thread must not keep an item alive.
        self.holder, self._outlives_holder = weakref.ref(holder), holder._outlives_object
        self.caller = caller()
        # The queue knows a client by the name of its requests.
        self.client = Client("")
        # Whether the cluster may have a queue position or a grant for that name.
        self.may_exist = False
        self.item: dict[str, Any] | None = None
        # The object's mutex, until the next acquisition may begin.
        self.turns: list[threading.Lock] = []
        self._ending = threading.Lock()

    def is_needed(self) -> bool:
        return (self._outlives_holder or self.holder() is not None) and super().is_needed()

    def is_of_same_lock(self, other: Grant) -> bool:
        """A queue, or a lock of another cluster, may have the same name."""
        is_same_cluster = self._cluster is other._cluster or self.identity.id == other.identity.id
        return self.fences_block and other.fences_block and self.name == other.name and is_same_cluster

    def take_token(self) -> int | None:
        """Returns the token to the one caller that may end this grant, and None to all others."""
        if self.number is None or not self._ending.acquire(blocking=False):
            return None
        token, self.number = self.number, None
        return token

    def pass_turn(self) -> None:
        """Lets the object's next acquisition begin. Only the first call has an effect."""
        try:
            self.turns.pop().release()
        except IndexError:
            pass


class Block:
    """A `with` or `async with` block of a lock object. `task` is the task of the latter."""

    def __init__(self, grant: Grant, task: object = None) -> None:
        self.grant, self.task, self._caller = grant, task, caller()
        self.has_ended = False
        self._failed_token: int | None = None

    def is_of_caller(self) -> bool:
        """Whether the caller, which has this block in its context, acts for the block.

        A task acts through `to_thread`. Another thread has its own grants, even where Python gives it its creator's context.
        """
        return self.task is not None or self._caller is caller()

    def end(self, has_failed: bool) -> None:
        self.has_ended = True
        if has_failed or self.grant.lapse():
            self._failed_token = self.grant.number

    def token(self) -> int | None:
        """The token that fences the calling code's writes, if there is one.

        A block that raises or is cancelled may leave a `to_thread` call running. That call still acts for the holder.
        """
        if not self.grant.fences_block or self.grant.is_inherited:
            return None
        return self.grant.number or (None if self._caller is caller() else self._failed_token)
