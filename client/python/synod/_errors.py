"""The errors, and the class and meaning of each fault."""

from __future__ import annotations

from typing import Any


class SynodError(Exception):
    """What all errors of this module are. `code` is the number of the fault or HTTP status, if there was one."""

    def __init__(self, message: str, code: int | None = None, request: str | None = None) -> None:
        super().__init__(message)
        self.message = message
        self.code = code
        #: The request id of a write whose outcome is unknown, for `Cluster.outcome`.
        self.request = request
        #: If `put_many` or `propose_many` has raised this error: the result or the error of each call, in order.
        self.results: list[Any] = []


class DefiniteError(SynodError):
    """The call had no effect."""


class IndefiniteError(SynodError):
    """The call may have had its effect, or may still have it."""


class Unavailable(DefiniteError):
    """No node could do it in time. Start those that are down, or try again."""


class Forbidden(DefiniteError):
    """The name and secret are wrong, or do not allow this."""


class Conflict(DefiniteError):
    """The key has another version than the one compared with."""


class NotFound(DefiniteError):
    """There is no such file or post."""


class Exists(DefiniteError):
    """There is such a file already."""


class HistoryLost(DefiniteError):
    """The cluster has compacted the changes since then. Start again: `cluster.watch(prefix, existing=True)`."""


class LockBusy(DefiniteError):
    """Another client held the lock for as long as this one would wait."""


class QueueEmpty(LockBusy):
    """The queue had no item for as long as this client would wait."""


class LockLost(SynodError):
    """The lock was not held to the end. What was written with its token was written while it was held."""


class Fenced(LockLost, DefiniteError):
    """The write's lock is no longer held, so nothing was written."""


class SessionLost(DefiniteError):
    """The session has ended, and all that was bound to it. Open another."""


class Retired(DefiniteError):
    """The Paxos instance is retired: its value is deleted, and its name cannot be used again."""


class ResultEvicted(IndefiniteError):
    """An earlier attempt of the transaction was applied, and its result is no longer cached. Read the keys instead."""


class OtherCluster(DefiniteError):
    """Only nodes of another cluster answer. If it has replaced the former one, later calls use the new cluster."""


class Cancelled(SynodError):
    """The wait was cancelled, or its `Cluster` closed. The caller holds no grant, and a watch has skipped no event."""


CLASSES = {
    100: Unavailable,
    101: Unavailable,
    115: Forbidden,
    116: Conflict,
    117: NotFound,
    118: Exists,
    119: Fenced,
    120: Fenced,
    123: HistoryLost,
    132: HistoryLost,
    133: SessionLost,
    135: Retired,
}
# All faults that mean that nothing was done. One that this client does not know may mean anything.
DEFINITE = {100, 101, *range(110, 121), *range(122, 130), 131, 132, 133, 135, 140, 141, 143, 144, 145, 150, 160, 170}
DEFINITE |= {-32700, -32701, -32702, -32600, -32601, -32602}
# What the log itself says to a request: it settles what earlier attempts left in doubt.
SETTLED = {112, 113, 114, 116, 117, 118, 119, 120, 122, 133}
RESTARTED = 103
RESULT_EVICTED = 134
OTHER_CLUSTER = 170
# The node could not; another one may.
ELSEWHERE = {100, 101, 125}


def is_outage(error: SynodError) -> bool:
    """True if the same call may succeed later. The faults are `no member` and `disk full`."""
    return isinstance(error, (Unavailable, IndefiniteError)) or error.code in (125, 129)
