"""The options of writes."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, TypedDict

from ._arguments import Duration, to_ms
from ._sessions import Session

if TYPE_CHECKING:
    from ._locks import Lock


class Options(TypedDict, total=False):
    """What all writes take by name."""

    #: Of keys, files and queues: write only while this lock is held, and those of the enclosing blocks. It may also be the
    #: token of one. With `False`, no lock fences the write.
    fence: Lock | int
    #: `IndefiniteError.request` of the same write: it is done once, whether it was done before or not.
    request: str
    #: Instead of the cluster's.
    timeout: Duration


class KeyOptions(Options, total=False):
    """What `kv.put` and `kv.cas` take, too. Without one of these the key stays until it is deleted."""

    #: The key is deleted when this session ends. It may also be the id of one.
    session: Session | int
    #: The key is deleted after this many seconds.
    ttl: Duration
    #: The key keeps its current TTL or session. Excludes `ttl` and `session`.
    keep_ttl: bool


def with_life(
    *, session: Session | int | None = None, ttl: Duration | None = None, keep_ttl: bool = False, **members: Any
) -> dict[str, Any]:
    """The members of a struct, with those that say how long a key lives."""
    if isinstance(session, Session) and session._lease.identity.replaced:
        session.check()
    if session is not None:
        members.update(session=session.id if isinstance(session, Session) else session)
    if ttl is not None:
        members.update(ttl_ms=to_ms(ttl, "ttl"))
    if keep_ttl:
        members.update(keep_ttl=keep_ttl)
    return members
