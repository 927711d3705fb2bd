"""A client of a Synod cluster: it asks another node when one fails, and does each write once.

    from synod import Cluster

    cluster = Cluster(["127.0.0.1:8000", "127.0.0.1:8001", "127.0.0.1:8002"])
    cluster.kv.put("color", "blue")
    with cluster.lock("nightly", ttl=10) as lock:
        cluster.files.append("log.txt", "started", fence=lock)
    for event in cluster.watch("color"):
        print(event.key, event.value)

It needs Python 3.9 or newer and nothing else, and is this one file, which may be copied.

**Errors** say by their class whether a call had an effect. After a `DefiniteError` it certainly had none: you may make
it again. After an `IndefiniteError` it may have had one: `Cluster.outcome` tells. `code` is the fault's number.

**Durations** are seconds or a `timedelta`. A timeout is for the whole call, however many nodes are asked.

**Waits** for a lock, an item or an event last through outages, once any node has responded to this `Cluster`. They end
at their own deadline (`wait`, `idle`), plus at most three seconds to confirm the result, or when they are cancelled.
The logger `synod` and a watch's `on_connection` report an outage and its end.

**Another cluster** at the same addresses, such as one restored from a backup, is reported with `OtherCluster`, and ends
all locks, sessions and watches.

A `Cluster` may be used by many threads at once, and after a fork. It has threads of its own only while something waits
or renews.
"""

from __future__ import annotations

import builtins
import io
import logging
import os
import re
import select
import selectors
import socket
import ssl
import threading
import time
import uuid
import warnings
from base64 import b64encode
from collections import UserList, UserString, deque
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from contextvars import ContextVar
from datetime import datetime, timedelta, timezone
from decimal import Decimal
from enum import Enum
from functools import partial
from http.client import BadStatusLine, HTTPException, HTTPResponse
from types import FunctionType, GetSetDescriptorType, MemberDescriptorType, MethodType
from typing import TYPE_CHECKING, Any, NamedTuple, TypedDict, TypeVar, Union
from urllib.parse import unquote, urlsplit
from xml.parsers.expat import ExpatError
from xmlrpc.client import Error as XmlRpcError
from xmlrpc.client import ExpatParser, Fault, Marshaller, Unmarshaller

if TYPE_CHECKING:
    from typing_extensions import Self, Unpack

__version__ = "0.7.0"
__all__ = ["Cluster", "Lock", "Session", "Watch", "Election", "Entry", "Event", "Post", "Decision", "Transaction", "Options"]
__all__ += ["Barrier", "Queue", "Item", "Service", "Level", "Keys", "KeyOptions", "Files", "Board"]
__all__ += ["SynodError", "DefiniteError", "IndefiniteError", "Unavailable", "Forbidden", "Conflict", "NotFound"]
__all__ += ["Exists", "HistoryLost", "LockBusy", "LockLost", "Fenced", "SessionLost", "ResultEvicted", "OtherCluster"]
__all__ += ["Retired", "Cancelled", "raise_for_errors"]

_T = TypeVar("_T")
_Duration = Union[float, timedelta]

# How long one node is given: a few times what an election takes. Then another one is asked.
_ATTEMPT = 3.0
# How much earlier the node itself gives up, so that it can say what became of the call.
_MARGIN = 1.0
# Between two rounds of nodes that answer at once that they cannot.
_PAUSE = 0.05
# How long a watch stays with a node that tells nothing: it may be cut off from the others.
_POLL = 5.0
# How long a place in a lock's queue, and the first grant, outlive a program that was killed.
_PLACE = 5.0
# How long a call waits for its node before it probes for a better one.
_HEDGE = 0.2
# Between the probes of a healthy node at which a call is waiting.
_PROBE_INTERVAL = 0.5
# How often a waiting call checks its pending probes.
_PROBE_TICK = 0.02
# What a probe has shown of a node, from worst to best: nothing, a local read, a linearizable read.
_SILENT, _RESPONSIVE, _CURRENT = range(3)
# The longest that a renewal thread sleeps without checking the lease clock: sleeping does not count a suspension.
_LEASE_TICK = 0.5
# How long a wait may take beyond its deadline or cancellation, to confirm its result or leave the queue.
_GRACE = 3.0
# A wait reports an outage once its attempts have failed for this long, so that an ordinary failover is not reported.
_OUTAGE = 1.0
# The age at which the member list is read again: after a call, and while a lease is held.
_REFRESH, _IDLE_REFRESH = 1.0, 3.0
# Nodes refuse a larger request without reading it.
_MAX_REQUEST_BYTES = 4 << 20
# How many calls of `put_many` and `propose_many` share a request, and the size above which a call is sent alone.
_GROUP, _MAX_SHARED_BYTES = 64, 16 << 10
# A group is also complete once its calls have this size.
_GROUP_BYTES = 1 << 20


class SynodError(Exception):
    """What all errors of this module are. `code` is the number of the fault or HTTP status, if there was one.

    Among the results of `put_many` and `propose_many`, an error is false until it is raised: see `raise_for_errors`.
    """

    _is_result = False

    def __init__(self, message: str, code: int | None = None, request: str | None = None) -> None:
        super().__init__(message)
        self.message = message
        self.code = code
        #: The request id of a write whose outcome is unknown, for `Cluster.outcome`.
        self.request = request

    def __bool__(self) -> bool:
        # A raised error must be true: `concurrent.futures` would take a false one for success.
        return not self._is_result or self.__traceback__ is not None

    def __reduce__(self) -> Any:
        return type(self), self.args, {**vars(self), "_is_result": not self}

    def _as_result(self) -> SynodError:
        self._is_result = True
        return self.with_traceback(None)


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
    """The cluster does not know any more what happened since. Begin anew: `cluster.watch(prefix, existing=True)`."""


class LockBusy(DefiniteError):
    """Another client held the lock for as long as this one would wait."""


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


_CLASSES = {
    **{100: Unavailable, 101: Unavailable, 115: Forbidden, 116: Conflict, 117: NotFound, 118: Exists},
    **{119: Fenced, 120: Fenced, 123: HistoryLost, 132: HistoryLost, 133: SessionLost, 135: Retired},
}
# All faults that mean that nothing was done. One that this file does not know may mean anything.
_DEFINITE = {100, 101, *range(110, 121), *range(122, 130), 131, 132, 133, 135, 140, 141, 143, 144, 145, 150, 160, 170}
_DEFINITE |= {-32700, -32701, -32702, -32600, -32601, -32602}
# What the log itself says to a request: it settles what earlier attempts left in doubt.
_SETTLED = {112, 113, 114, 116, 117, 118, 119, 120, 122, 133}
_RESTARTED = 103
_RESULT_EVICTED = 134
_OTHER_CLUSTER = 170
# The node could not; another one may.
_ELSEWHERE = {100, 101, 125}

# How many parameters stand before the options, of the methods whose options have a deadline.
_READS = {"kv.get": 1, "kv.list": 1, "files.read": 1, "files.list": 0, "board.strong.list": 0, "lock.list": 0}
_READS.update({"session.list": 0, "synod.outcome": 1, "cluster.members": 0, "kv.limits": 0, "kv.history": 1})
_READS.update({"queue.list": 1, "queue.names": 0, "election.leader": 1, "service.list": 1, "files.lines": 1})
# The same of those that take a request id, too: sent again with it, they are done once.
_WRITES = {"kv.put": 2, "kv.cas": 3, "kv.delete": 1, "kv.incr": 2, "kv.txn": 3, "lock.acquire": 4, "lock.release": 3}
_WRITES.update({"files.create": 1, "files.append": 2, "files.delete": 1, "kv.set_limits": 1, "kv.compact": 1, "lock.steal": 3})
_WRITES.update({"board.strong.post": 1, "board.strong.modify": 2, "board.strong.delete": 1})
_WRITES.update({"session.open": 2, "session.close": 1, "queue.put": 2, "queue.take": 4, "queue.ack": 2})
_WRITES.update({"election.campaign": 4, "election.resign": 3, "service.register": 3, "kv.delete_prefix": 1, "retire": 1})
# These do no harm when they are done twice.
_REPEATABLE = {"propose": 2, "lock.renew": 4, "session.renew": 1, "session.renew_all": 1}
_OPTIONS = {**_READS, **_WRITES, **_REPEATABLE}
_LAST_DEFAULT: dict[str, Any] = {"kv.incr": 1, "kv.txn": [], "lock.acquire": 0, "propose": "default", "session.open": ""}
_LAST_DEFAULT.update({"queue.take": 0, "election.campaign": 0})
# The position of the argument that becomes a key's value, counted from 1.
_KEY_VALUE = {"kv.put": 2, "kv.cas": 3}
# Who asks for a lock under the name that was last told its token is taken for its holder.
_TAKING = {"lock.acquire", "lock.steal", "queue.take", "election.campaign"}
# By their last word, the others that change nothing.
_ASKING = {"status", "decided", "watch", "history", "list", "get", "read", "members", "version", "faults", "outcome", "observe"}
_ASKING |= {"ring", "fingers", "balance", "accounts", "backup", "listMethods", "methodHelp", "methodSignature", "getCapabilities"}
_ASKING |= {"decisions"}

# The members of results that hold a client's value. Elsewhere a large float is one of the node's own integers.
_STORED = {"value", "accepted_value", "address"}
# The members that follow the revision. Beyond 2**53 they arrive as strings.
_REVISIONS = {"counter", "revision", "version", "token", "session", "id", "applied", "committed", "next", "oldest"}
# The methods whose cursor `after` is an ID, which nodes expect as a string.
_PAGED_BY_ID = {"board.strong.list", "queue.list", "session.list"}

_NOT_IN_XML = re.compile("[\x00-\x08\x0b\x0c\x0e-\x1f\ud800-\udfff\ufffe\uffff]")


def _escape(text: str) -> str:
    text = str.__str__(text)  # A subclass may override `replace` or its own formatting.
    if _NOT_IN_XML.search(text):
        raise ValueError(f"cannot send a string with control characters; encode it and send the bytes: {text[:80]!r}")
    # A parser reads a bare carriage return as a line feed.
    return text.replace("&", "&amp;").replace("<", "&lt;").replace(">", "&gt;").replace("\r", "&#13;")


_UTC = timezone(timedelta())
# The canonical form in which nodes send dates.
_DATE = re.compile(r"(\d{4})(\d\d)(\d\d)T(\d\d):(\d\d):(\d\d)(?:\.(\d+))?(Z|([+-]\d\d):(\d\d))?")


class _TruncatedDate(datetime):
    """A stored date with nanoseconds or a leap second, which `datetime` lacks. It is written back as it was read."""

    # Dates computed from this one have none.
    _stored: str | None = None

    def __reduce_ex__(self, protocol: Any) -> Any:
        return (_parse_date, (self._stored,)) if self._stored else super().__reduce_ex__(protocol)


def _parse_date(text: str) -> datetime:
    match = _DATE.fullmatch(text)
    if not match:
        raise ExpatError(f"invalid date {text[:80]!r}")
    year, month, day, hour, minute, second = map(int, match.groups()[:6])
    fraction, zone = match[7] or "", _UTC if match[8] else None
    if match[9]:
        zone = timezone(timedelta(hours=int(match[9]), minutes=int(match[9][0] + match[10])))
    microsecond = 999_999 if second == 60 else int(fraction[:6].ljust(6, "0"))
    if second < 60 and len(fraction) <= 6:
        return datetime(year, month, day, hour, minute, second, microsecond, zone)
    date = _TruncatedDate(year, month, day, hour, minute, min(second, 59), microsecond, zone)
    date._stored = text
    return date


def _format_date(date: datetime) -> str:
    if isinstance(date, _TruncatedDate) and date._stored:
        return date._stored
    # ISO 8601 has no offsets with seconds.
    if (date.utcoffset() or timedelta()) % timedelta(minutes=1):
        date = date.astimezone(_UTC)
    return date.isoformat()


class _Unmarshaller(Unmarshaller):
    """The standard one cannot read dates with a zone or a fraction."""

    dispatch = dict(Unmarshaller.dispatch)  # noqa: RUF012

    def _date(self, text: str) -> None:
        self.append(_parse_date(text))

    dispatch["dateTime.iso8601"] = _date  # type: ignore[assignment]


def _decode(answer: bytes) -> Any:
    unmarshaller = _Unmarshaller(use_builtin_types=True)
    parser = ExpatParser(unmarshaller)
    try:
        parser.feed(answer)
        parser.close()
        return _with_ints(unmarshaller.close()[0])
    except (ValueError, TypeError, LookupError) as error:
        raise ExpatError(f"invalid response: {error}") from error


def _with_ints(item: Any, name: str = "") -> Any:
    """A result with the node's own numbers as integers: they arrive as floats beyond 32 bits, and as strings beyond 2**53."""
    if isinstance(item, dict):
        # The ID of a service instance, which has an address, is any string that a client chose.
        kept = _STORED | {"id"} if "address" in item else _STORED
        return {key: member if key in kept else _with_ints(member, key) for key, member in item.items()}
    if isinstance(item, list):
        return [_with_ints(element, name) for element in item]
    if isinstance(item, float) and abs(item) >= 2**31 and item.is_integer():
        return int(item)
    if isinstance(item, str) and name in _REVISIONS and re.fullmatch("[0-9]{16,19}", item) and int(item) > 2**53:
        return int(item)
    return item


def _cursor(cursor: Any) -> Any:
    """A revision or an ID as a string of digits, also if it was received or printed as a double."""
    if isinstance(cursor, str) and re.fullmatch(r"[0-9]+(\.0|(\.[0-9]+)?[eE]\+?[0-9]{1,2})", cursor):
        cursor = float(cursor)
    return str(int(cursor)) if isinstance(cursor, (int, float)) and not isinstance(cursor, bool) else cursor


class _Encoders(dict[Any, Any]):
    """Encoders by type. A subclass is encoded as its base."""

    def __missing__(self, kind: type) -> Any:
        base = next(base for base in kind.__mro__ if base in self)

        def encode(marshaller: Any, value: object, write: Any) -> None:
            # The private attributes of these only repeat the value.
            is_known = isinstance(value, (Enum, _TruncatedDate))
            # On PyPy the base's own contents are slots too.
            slots = _slots(value) if any(vars(each).get("__slots__") for each in kind.__mro__) else {}
            names = _data_attributes(value) + [name for name in slots if not hasattr(base, name) and not callable(slots[name])]
            if dropped := [name for name in names if not (is_known and name.startswith("_"))]:
                _warn_of_dropped(value, dropped)
            self[base](marshaller, value, write)

        return self[base] if base is object else encode


# The attributes of these objects are not their contents.
_OPAQUE = (set, frozenset, deque, Enum, complex, Decimal, io.IOBase, type, FunctionType, MethodType)


def _attributes(value: object, storable: Callable[[object], object]) -> dict[str, Any]:
    """An object's `vars` and slots, and an exception's `args` unless the other attributes hold them.

    Slots and `args` pass through `storable`.
    """
    found, slots = dict(getattr(value, "__dict__", {})), _slots(value)
    held = {id(member) for member in (*found.values(), *slots.values())}
    if isinstance(value, BaseException) and not held.issuperset(map(id, value.args)):
        found["args"] = [storable(arg) for arg in value.args]
    return {**found, **{name: storable(member) for name, member in slots.items()}}


def _slots(value: object) -> dict[str, Any]:
    # PyPy defines the fields of its exceptions as properties.
    slots, types = {}, (MemberDescriptorType, GetSetDescriptorType) if isinstance(value, BaseException) else MemberDescriptorType
    for kind in () if isinstance(value, tuple) else type(value).__mro__:
        # An `AttributeError` refers to the whole object that lacked the attribute.
        for name, member in () if kind in (AttributeError, BaseException) else vars(kind).items():
            if isinstance(member, types) and not name.startswith("__") and getattr(value, name, None) is not None:
                slots[name] = getattr(value, name)
    return slots


def _data_attributes(value: object) -> list[str]:
    """The names of an object's attributes, without functions and without those that a mapping has as items too."""
    items = value if isinstance(value, Mapping) else {}
    found = getattr(value, "__dict__", {}).items()
    return [name for name, member in found if not callable(member) and not (name in items and items[name] is member)]


def _warn_of_dropped(value: object, names: list[str]) -> None:
    warnings.warn(f"only the contents of a {type(value).__name__} are stored, not its attributes {names}", RuntimeWarning)


class _Marshaller(Marshaller):
    """The module's own refuses more than 32 bits, and loses carriage returns, zones and microseconds."""

    dispatch = _Encoders(Marshaller.dispatch)

    def _int(self, value: int, write: Any) -> None:
        if not -(2**63) <= value < 2**63:
            raise OverflowError(f"{value} does not fit in 64 bits; send it as a string")
        kind = "int" if -(2**31) <= value < 2**31 else "i8"
        write(f"<value><{kind}>{int.__repr__(value)}</{kind}></value>\n")

    def _float(self, value: float, write: Any) -> None:
        write(f"<value><double>{float.__repr__(value)}</double></value>\n")

    def _object(self, value: object, write: Any) -> None:
        # A container keeps its contents in one attribute. With further public ones it is a record.
        if isinstance(value, (Mapping, UserList, UserString)) and len(names := _data_attributes(value)) > 1:
            if not all(name.startswith("_") for name in names) and self._is_storable(vars(value)):
                return self._struct(vars(value), write)
            _warn_of_dropped(value, names)
        if isinstance(value, Mapping):
            self.dump_struct(value, write, _escape)
        elif isinstance(value, (UserList, UserString)):
            self.dispatch[type(value.data)](self, value.data, write)
        elif isinstance(value, _OPAQUE) or not hasattr(value, "__dict__"):
            raise TypeError(f"cannot marshal {type(value)} objects: convert the value to a dict, list, string or number")
        elif id(value) in self.memo:
            raise TypeError(f"cannot marshal a {type(value)} object that contains itself")
        else:
            self.memo[id(value)] = None
            self._struct(_attributes(value, self._storable), write)
            del self.memo[id(value)]

    def _storable(self, value: object) -> object:
        return value if self._is_storable(value) else repr(value)

    def _is_storable(self, value: Any) -> bool:
        trial = _TrialMarshaller("utf-8", False)
        trial.memo.update(self.memo)  # The enclosing values, to which this one must not refer.
        try:
            return not re.search("<double>-?(nan|inf)", trial.dumps((value,)))
        except (TypeError, ValueError, OverflowError):
            return False

    def _text(self, value: str, write: Any) -> None:
        write(f"<value><string>{_escape(value)}</string></value>\n")

    def _none(self, value: None, write: Any) -> None:
        raise TypeError("None cannot be sent: omit it, or replace it with a value")

    def _struct(self, value: dict[str, Any], write: Any) -> None:
        self.dump_struct(value, write, _escape)

    def _date(self, value: datetime, write: Any) -> None:
        write(f"<value><dateTime.iso8601>{_format_date(value)}</dateTime.iso8601></value>\n")

    dispatch.update({int: _int, str: _text, dict: _struct, type(None): _none})
    dispatch.update({datetime: _date, float: _float, object: _object})


class _TrialMarshaller(_Marshaller):
    """Skips the members that can fall back on `repr`. Nested trials would double the work at each level."""

    def _storable(self, value: object) -> object:
        return ""


def _encode(method: str, args: Sequence[Any]) -> bytes:
    params = _Marshaller("utf-8", False).dumps(tuple(args))
    call = f"<methodCall><methodName>{_escape(method)}</methodName>{params}</methodCall>"
    return f"<?xml version='1.0'?>\n{call}".encode()


def _encode_element(method: str, args: Sequence[Any], is_first: bool) -> bytes:
    """One call of a multicall. The first declares all of them independent, so that none waits for another."""
    parts: list[str] = []
    order = {"independent": True} if is_first else {}
    _Marshaller("utf-8", False)._struct({"methodName": method, "params": args, **order}, parts.append)
    return "".join(parts).encode()


class _Address(NamedTuple):
    # For a Unix socket, its path and 0.
    host: str
    port: int
    tls: bool

    def __str__(self) -> str:
        if not self.port:
            return f"unix:{self.host}"
        return f"[{self.host}]:{self.port}" if ":" in self.host else f"{self.host}:{self.port}"

    @staticmethod
    def of(text: str, tls: bool) -> _Address:
        if text.startswith("unix:") and not text[5:].isdigit():
            return _Address(text[5:], 0, False)
        url = urlsplit(text if "//" in text else f"//{text}")
        if url.scheme not in ("", "http", "https") or not url.hostname or not url.port:
            raise ValueError(f"invalid address {text.rpartition('@')[2]!r}: expected HOST:PORT or https://HOST:PORT")
        return _Address(url.hostname, url.port, url.scheme == "https" if url.scheme else tls)


class _Unreached(Exception):
    """The request was not sent, or not completely, so no node can execute it."""

    def __init__(self, why: str, advice: str = "check the addresses, or start the nodes") -> None:
        super().__init__(why)
        self.advice = advice


class _TlsMismatch(_Unreached):
    """The TLS settings of the client and the node do not match, so waiting will not help."""


class _Status(Exception):
    """The node answered, but not with XML-RPC."""


_EXCHANGE_ERRORS = (_Unreached, _Status, OSError, HTTPException, ExpatError, XmlRpcError)
# How an address refuses a connection, or accepts and drops it.
_DROPPED = (ConnectionError, ssl.SSLEOFError, ssl.SSLZeroReturnError, ssl.SSLSyscallError)


class _Probe:
    """A background health check of one node, shared by concurrent calls."""

    def __init__(self, cluster: Cluster, address: _Address, identity: _Identity) -> None:
        self.health = _SILENT
        self.is_done = self.is_rejected = False
        self.started = time.monotonic()
        self._pool = cluster._idle_probes
        self.is_cancelled = False
        self.thread = threading.Thread(target=self._run, args=(cluster, address, identity), daemon=True)
        try:
            self.thread.start()
        except RuntimeError:
            # No thread can start, as at interpreter shutdown. The call falls back on its timeout.
            self.is_done = True

    def check(self) -> float:
        """Like `_Hedge.check`, for the probe's own calls."""
        if self.is_cancelled:
            raise Cancelled("no call needs this probe")
        return _PROBE_TICK

    def _run(self, cluster: Cluster, address: _Address, identity: _Identity) -> None:
        def read(**options: Any) -> Any:
            message = _encode("cluster.members", [options])
            return cluster._exchange(address, message, self.started + _ATTEMPT, False, identity, self, self._pool)

        try:
            members = read(read="local")["members"]
            self.health = _RESPONSIVE
            # The only known node may be partitioned, so that no call succeeds and discovers the others.
            cluster._learn(address, identity, members, is_current=False)
            members = read(deadline_ms=_ms(_ATTEMPT - _MARGIN))["members"]
            self.health = _CURRENT
            cluster._failed_at.pop(address, None)
            cluster._learn(address, identity, members, is_current=True)
        except Cancelled:
            pass
        except (*_EXCHANGE_ERRORS, ValueError) as error:
            if _is_rejection(error):
                self.health, self.is_rejected = _RESPONSIVE, True
            else:
                cluster._failed_at[address] = time.monotonic()
        finally:
            self.is_done = True


class _Hedge:
    """Abandons a slow attempt once another node proves healthier.

    After `delay` it probes the attempt's node, and the others if that probe is slow too. Racing probes instead of copies
    of the call distinguishes a hung or partitioned node from a long poll or an expensive call, and does not multiply
    the writes of an overloaded cluster. It runs on the caller's thread, so a prompt response costs no thread.
    """

    def __init__(
        self, cluster: Cluster, address: _Address, identity: _Identity, delay: float, wait: _Wait | None = None
    ) -> None:
        self._wait = wait
        self._cluster, self._address, self._identity, self._delay = cluster, address, identity, delay
        self._due = time.monotonic() + delay
        self._own: _Probe | None = None
        self._others: dict[_Address, _Probe] = {}
        self._behind_since: float | None = None
        self.winner: _Address | None = None

    def check(self) -> float:
        """Returns the seconds until the next check, or raises `socket.timeout` after setting `winner`."""
        if self._wait:
            self._wait.check()
        now = time.monotonic()
        if now < self._due:
            return min(self._due - now, _PROBE_INTERVAL)
        own = self._own = self._own or self._cluster._probe(self._address, self._identity)
        if own.health == _CURRENT:
            return self._restart(own.started + _PROBE_INTERVAL)
        if now < self._due + self._delay / 4:
            return _PROBE_TICK
        for address in self._cluster._order(self._address)[1:]:
            if address not in self._others:
                # A node that has not received the call must not determine the client's cluster.
                identity = self._identity if self._identity.id else _Identity()
                self._others[address] = self._cluster._probe(address, identity)
        better = [address for address, probe in self._others.items() if probe.health > own.health]
        if not better:
            self._behind_since = None
            if all(probe.is_done for probe in (own, *self._others.values())) or now >= self._due + _PROBE_INTERVAL:
                return self._restart(now + self._delay)
        elif self._behind_since is None:
            # After an election all probes return at about the same time, which is no reason to move.
            self._behind_since = now
        elif now >= self._behind_since + self._delay / 4:
            self.winner = max(better, key=lambda address: self._others[address].health)
            raise socket.timeout("timed out")
        return _PROBE_TICK

    def _restart(self, due: float) -> float:
        self._due = max(due, time.monotonic())
        self._own, self._others, self._behind_since = None, {}, None
        return _PROBE_TICK


class _Waiter:
    """What the waits of one watch, observer or acquisition share: what ends them, and whether they have lost the cluster."""

    def __init__(
        self,
        cluster: Cluster,
        cancel: threading.Event | None = None,
        on_connection: Callable[[bool], object] | None = None,
        *,
        outlasts_close: bool = False,
    ) -> None:
        _expect(not cancel or hasattr(cancel, "is_set"), "cancel", "a threading.Event", cancel)
        _expect(not on_connection or callable(on_connection), "on_connection", "a function", on_connection)
        self.cluster, self.cancel, self._on_connection = cluster, cancel or threading.Event(), on_connection
        self._closings = None if outlasts_close else cluster._closings
        self._failing_since: float | None = None
        self.is_connected = True

    def check(self) -> None:
        if self.cancel.is_set():
            raise Cancelled("the wait was cancelled")
        if self._closings not in (None, self.cluster._closings):
            raise Cancelled("the wait was cancelled, because its Cluster was closed")

    def on_failure(self) -> None:
        since = self._failing_since = self._failing_since or time.monotonic()
        if time.monotonic() - since >= _OUTAGE:
            self.report(False)

    def on_response(self, method: str) -> None:
        self._failing_since = None
        # A node without a majority still responds to long polls.
        if not method.endswith((".watch", ".observe")):
            self.report(True)

    def report(self, is_connected: bool) -> None:
        if is_connected != self.is_connected:
            self.is_connected = is_connected
            state = "available again" if is_connected else "unavailable; still waiting"
            logging.getLogger("synod").warning("the cluster is %s", state)
            if self._on_connection:
                self._on_connection(is_connected)


class _Wait:
    """Repeats calls through outages, for `duration` or forever, until it is cancelled."""

    def __init__(self, waiter: _Waiter, duration: _Duration | None, name: str = "wait") -> None:
        self.waiter, cluster = waiter, waiter.cluster
        seconds = None if duration is None else _seconds(duration, name)
        self._ends = time.monotonic() + (float("inf") if seconds is None else max(0.0, seconds))
        # No call lasts beyond this time. A wait of zero is an ordinary call.
        self.limit = self._ends + (_GRACE if seconds is None or seconds > 0 else _seconds(cluster.timeout))

    def left(self) -> float:
        return max(0.0, self._ends - time.monotonic())

    def check(self) -> None:
        self.waiter.check()

    def retry(self, step: Callable[..., _T], *args: Any, **options: Any) -> _T:
        """Returns the first result of `step`, or raises its last error."""
        while True:
            self.check()
            try:
                return step(*args, **options)
            except SynodError as error:
                # If no node has ever responded, the addresses are more likely wrong than the cluster is down.
                is_misconfigured = not self.waiter.cluster._has_responded or isinstance(error.__cause__, _TlsMismatch)
                if is_misconfigured or not _is_outage(error) or not self.left():
                    raise
            self.waiter.cancel.wait(min(4 * _PAUSE, self.left()))


def _is_outage(error: SynodError) -> bool:
    """True if the same call may succeed later. The faults are `no member` and `disk full`."""
    return isinstance(error, (Unavailable, IndefiniteError)) or error.code in (125, 129)


def _is_rejection(error: Exception) -> bool:
    """True if a working node refused the caller or the arguments, so that waiting will not help."""
    if isinstance(error, Fault):
        return error.faultCode in (115, 123) or (error.faultCode < 0 and error.faultCode in _DEFINITE)
    return isinstance(error, _Status) and error.args[0] in (400, 401, 403, 413)


def _is_other_service(error: Exception) -> bool:
    """True for the HTTP statuses with which a server that is not the cluster would refuse a call."""
    return isinstance(error, _Status) and error.args[0] in (400, 401, 403, 404, 405)


class _Connection:
    """A connection that is kept. What is done on it ends at a deadline, even if the answer comes byte by byte."""

    def __init__(self, address: _Address, tls: ssl.SSLContext | None, until: float, hedge: _Hedge | _Probe | None = None) -> None:
        self._until, self._hedge = until, hedge
        self.kept = True
        # The cluster ID in the last response.
        self.cluster_id: str | None = None
        try:
            found = self._resolve(address)
            refusal: OSError | None = None
            for at, (family, kind, protocol, _, place) in enumerate(found):
                self.sock = socket.socket(family, kind, protocol)
                try:
                    self._connect(place)
                    break
                except OSError as error:
                    self.sock.close()
                    # A refusal says more than that the host's other address family has no route.
                    refusal = error if isinstance(error, ConnectionRefusedError) else refusal
                    if at + 1 == len(found):
                        raise refusal or error from None
                except BaseException:
                    self.sock.close()
                    raise
            if tls:
                self.sock = tls.wrap_socket(self.sock, server_hostname=address.host, do_handshake_on_connect=False)
                try:
                    self.wait_for(self.sock.do_handshake)
                except BaseException:
                    self.sock.close()
                    raise
        except ssl.SSLCertVerificationError as error:
            why = f"certificate verify failed: {error.verify_message}"
            advice = "check ca= (it must contain the certificate's CA) and the address (the certificate must list it)"
            raise _TlsMismatch(why, advice) from error
        except OSError as error:
            raise _Unreached(f"{error.strerror or error}") from error

    def left(self) -> float:
        left = self._until - time.monotonic()
        if left <= 0:
            raise socket.timeout("timed out")
        return min(left, self._hedge.check()) if self._hedge else left

    def _resolve(self, address: _Address) -> Any:
        """Looks up a host name in a thread, because the resolver has no timeout."""
        if not address.port:
            return [(socket.AF_UNIX, socket.SOCK_STREAM, 0, "", address.host)]
        with suppress(socket.gaierror):
            return socket.getaddrinfo(address.host, address.port, type=socket.SOCK_STREAM, flags=socket.AI_NUMERICHOST)
        results: list[Any] = []

        def look_up() -> None:
            try:
                results.append(socket.getaddrinfo(address.host, address.port, type=socket.SOCK_STREAM))
            except (OSError, UnicodeError) as error:
                results.append(error)

        thread = threading.Thread(target=look_up, daemon=True)
        try:
            thread.start()
        except RuntimeError:
            look_up()  # No thread can start at interpreter shutdown.
        while thread.is_alive():
            thread.join(self.left())
        if isinstance(results[0], Exception):
            raise results[0]
        return results[0]

    def _connect(self, target: Any) -> None:
        if isinstance(target, tuple):
            # On macOS this fails once the peer has reset the connection.
            self.sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.sock.setblocking(False)
        try:
            self.sock.connect(target)
        except (BlockingIOError, InterruptedError):
            with selectors.DefaultSelector() as selector:
                selector.register(self.sock, selectors.EVENT_WRITE)
                while not selector.select(self.left()):
                    pass
            code = self.sock.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR)
            if code:
                raise OSError(code, os.strerror(code)) from None

    def wait_for(self, operation: Callable[..., Any], *args: Any) -> Any:
        """Runs a blocking socket operation, interrupting it whenever the hedge is due."""
        while True:
            self.sock.settimeout(self.left())
            try:
                return operation(*args)
            except socket.timeout as error:
                # The kernel's ETIMEDOUT means that the connection is dead.
                if error.errno is not None:
                    raise

    def post(self, message: bytes, until: float, hedge: _Hedge | _Probe | None = None) -> bytes:
        self._until, self._hedge = until, hedge
        try:
            unsent = memoryview(message)
            while unsent:
                unsent = unsent[self.wait_for(self.sock.send, unsent) :]
        except OSError as error:
            # The node may have responded with its reason before it closed the connection.
            try:
                if isinstance(error, _DROPPED):
                    self._response()
            except _Status as status:
                if status.args[0] < 500 or status.args[0] == 503:
                    raise
            except (OSError, HTTPException):
                pass
            raise _Unreached(f"{error.strerror or error} while sending") from error
        return self._response()

    def _response(self) -> bytes:
        with HTTPResponse(self, method="POST") as response:  # type: ignore[arg-type]
            return self._read(response)

    def _read(self, response: HTTPResponse) -> bytes:
        try:
            response.begin()
        except BadStatusLine as error:
            if str(error).startswith("\x15\x03"):
                raise _TlsMismatch("it requires TLS", "pass ca=, or use an https:// address") from error
            raise
        except ssl.SSLError as error:
            # In TLS 1.3, a client learns only now that the server has refused its handshake.
            if re.search("ALERT_.*(CERTIFICATE|UNKNOWN_CA|DECRYPT_ERROR|HANDSHAKE_FAILURE)", str(error)):
                raise _TlsMismatch(str(error), "check that the client certificate is from the nodes' CA") from error
            raise
        self.kept = not response.will_close
        self.cluster_id = response.getheader("Synod-Cluster")
        if response.status == 503 and response.getheader("Retry-After") is None:
            raise _Status(502, "a proxy's 503, after it may have forwarded the call")
        if response.status != 200:
            raise _Status(response.status, response.reason)
        return response.read()

    def makefile(self, _: str) -> io.BufferedReader:
        """What `HTTPResponse` reads from."""
        return io.BufferedReader(_Reader(self))

    def is_over(self) -> bool:
        """Whether the node has closed it meanwhile."""
        if hasattr(select, "poll"):
            poll = select.poll()
            poll.register(self.sock, select.POLLIN)
            return bool(poll.poll(0))
        return bool(select.select([self.sock], [], [], 0)[0])


class _Reader(io.RawIOBase):
    def __init__(self, connection: _Connection) -> None:
        self._connection = connection

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int:
        return int(self._connection.wait_for(self._connection.sock.recv_into, buffer))


class _Call:
    """A call while nodes are asked to do it: its message, and what is known of its effect."""

    def __init__(self, method: str, args: Sequence[Any], options: dict[str, Any]) -> None:
        self.method, self.args, self.options = method, list(args), options
        before = _OPTIONS.get(method)
        if before is not None and len(self.args) == before - 1 and method in _LAST_DEFAULT:
            self.args.append(_LAST_DEFAULT[method])
        if before is not None and len(self.args) == before + 1 and isinstance(self.args[-1], dict):
            self.options = {**options, **self.args.pop()}
        if method in _PAGED_BY_ID and "after" in self.options:
            self.options = {**self.options, "after": _cursor(self.options["after"])}
        if method == "kv.watch" and len(self.args) > 1:
            self.args[1] = _cursor(self.args[1])
        self.has_options = len(self.args) == before
        self.request: str | None = self.options.get("request") if self.has_options else None
        self.is_read = method in _READS or method.rpartition(".")[2] in _ASKING
        self.may_repeat = self.is_read or self.request is not None or method in _REPEATABLE
        self.doubt: IndefiniteError | None = None
        self.nothing: DefiniteError | None = None
        # Why, and what to do about it.
        self.unreached: dict[_Address, tuple[str, str]] = {}
        self.was_heard = False
        self.node: _Address | None = None
        self.answer: Any = None

    def params(self, span: float) -> list[Any]:
        """For a node that has so many seconds."""
        args = self.args
        if self.has_options:
            deadline = max(1, int(1000 * (span - min(_MARGIN, span / 2))))
            deadline = min(deadline, self.options.get("deadline_ms", deadline))
            args = [*args, {**self.options, "deadline_ms": deadline}]
        return args

    def message(self, span: float) -> bytes:
        for position, arg in enumerate(self.args, 1):
            if arg is None:
                advice = "pass a value, or delete the key" if _KEY_VALUE.get(self.method) == position else "pass a value"
                raise TypeError(f"argument {position} of {self.method}: None cannot be sent: {advice}")
        message = _encode(self.method, self.params(span))
        if len(message) > _MAX_REQUEST_BYTES:
            text = f"the request is too large: {len(message)} bytes, and the limit is {_MAX_REQUEST_BYTES}"
            raise self.doubt or DefiniteError(f"{text}; nothing was done; store a reference to a large value", 413)
        return message

    def failed(self, node: _Address, error: Exception) -> None:
        """Returns if another node may do better."""
        # The last attempt may have almost no time left, so its timeout must not hide why an earlier one failed.
        # A write that was sent is the exception: its timeout makes the outcome unknown.
        is_timeout = isinstance(error.__cause__ or error, socket.timeout)
        if isinstance(error, _Unreached):
            if not is_timeout or node not in self.unreached:
                self.unreached[node] = (str(error), error.advice)
            if not self.was_heard:
                whys = ", ".join(f"{node} ({why})" for node, (why, _) in self.unreached.items())
                advice = "; ".join(dict.fromkeys(advice for _, advice in self.unreached.values()))
                self.nothing = Unavailable(f"cannot reach {whys}; nothing was done; {advice}")
            return
        if is_timeout and self.is_read and self.was_heard:
            return
        self.was_heard = True
        if isinstance(error, Fault):
            self._refused(error.faultCode, error.faultString)
        elif isinstance(error, _Status):
            self._not_served(node, *error.args)
        else:
            self._doubted(None, f"no response from {node}: {str(error) or type(error).__name__}")

    def _refused(self, code: int, text: str) -> None:
        # In membership changes, fault 125 is about the node in the arguments.
        if code in _ELSEWHERE and (code != 125 or self.may_repeat or self.method.startswith(("board.", "register."))):
            self.nothing = _CLASSES.get(code, DefiniteError)(text, code)
        elif code == _RESULT_EVICTED:
            raise ResultEvicted(text, code, self.request)
        elif code not in _DEFINITE:
            self._doubted(code, text)
        elif self.doubt is not None and self.method == "propose" and code in (112, 135):
            # These faults say nothing about an earlier attempt.
            raise self.ended()
        elif self.doubt is None or code in _SETTLED:
            raise _CLASSES.get(code, DefiniteError)(text, code)

    def _not_served(self, node: _Address, status: int, reason: str) -> None:
        text = f"{node} returned HTTP status {status} ({reason}); nothing was done"
        if status in (408, 429, 503):
            self.nothing = Unavailable(f"{text}; retry", status)
        elif not 400 <= status < 500:
            self._doubted(status, f"{node} returned HTTP status {status} ({reason})")
        elif self.doubt is None:
            known = "; authentication failed: check user= and secret=" if status == 401 else ""
            if status == 403:
                known = "; the node does not accept this host name: start it with --host for this name"
            raise (Forbidden if status in (401, 403) else DefiniteError)(text + known, status)

    def _doubted(self, code: int | None, text: str) -> None:
        if self.is_read:
            self.nothing = Unavailable(f"{text}; nothing was read; retry", code)
            return
        if self.request is not None:
            # What the node advises is said better here.
            text = text.partition("; ")[0] + (
                f"; the request ID is {self.request}: check with cluster.outcome({self.request!r}), "
                f"or retry with request={self.request!r} to apply it exactly once"
            )
        elif self.method == "propose":
            text += "; the value may or may not be chosen: propose again until a call returns the chosen value"
        else:
            text += f"; {self.method} may have taken effect: check before retrying"
        self.doubt = self.doubt or IndefiniteError(text, code, self.request)
        # After a lab's restart, a repeated write or proposal would act on the next run.
        if not self.may_repeat or (code == _RESTARTED and (self.request is not None or self.method == "propose")):
            raise self.doubt

    def ended(self) -> SynodError:
        """No node could do it in time."""
        return self.doubt or self.nothing or Unavailable("timed out before any node was contacted; nothing was done")


class _Identity:
    """The cluster that calls are for: the first one that sends an ID. Locks, sessions and watches stay with theirs."""

    def __init__(self) -> None:
        self.id: str | None = None
        # Why it has ended, once another cluster has replaced it.
        self.replaced: str | None = None
        self._reported: set[_Address] = set()

    def observe(self, address: _Address, id: str | None) -> None:
        """Records the ID in a response. Logs a warning the first time that an address responds with another one."""
        if id is None or id == self.id or not re.fullmatch(r"[!-~]+", id):
            return
        if self.id is None:
            self.id = id
        elif id != self.id and address not in self._reported:
            self._reported.add(address)
            text = "the node at %s belongs to cluster %s, not to cluster %s; skipping it"
            logging.getLogger("synod").warning(text, address, id, self.id)


class _Client:
    """A name under which writes are numbered, one after the other: the cluster keeps the answer of the last one."""

    def __init__(self, name: str) -> None:
        self.name, self._last = name, 0

    def next(self) -> str:
        self._last += 1
        return f"{self.name}/{self._last}"


class _Group:
    """Independent calls whose first attempts share one `system.multicall`. Each gets its result or error as `answer`.

    A call that the multicall does not settle continues in a thread of its own, so it uses up no other call's timeout.
    """

    def __init__(self, cluster: Cluster, identity: _Identity, timeout: float) -> None:
        self._cluster, self._identity = cluster, identity
        self._until = time.monotonic() + timeout
        # A node responds only when all calls have ended, so a stuck one must leave time for the others' retries.
        self._span = min(_ATTEMPT, timeout / 2)
        self.calls: dict[str, _Call] = {}
        self._elements: dict[_Call, bytes] = {}
        self._bytes = 0

    def accepts(self, name: str) -> bool:
        """The calls of a group take effect in any order, so each must have another key or instance."""
        return len(self.calls) < _GROUP and self._bytes < _GROUP_BYTES and name not in self.calls

    def add(self, name: str, call: _Call) -> None:
        self.calls[name] = call
        try:
            element = _encode_element(call.method, call.params(self._span), not self._elements)
        except (TypeError, ValueError, OverflowError, RecursionError) as error:
            call.answer = DefiniteError(f"{error}; nothing was sent")
            return
        self._bytes += len(element)
        if len(element) <= _MAX_SHARED_BYTES:
            self._elements[call] = element

    def run(self) -> None:
        if self._elements and not self._identity.replaced:
            self._send_together(self._elements)
        threads = []
        for call in self.calls.values():
            if call.answer is None:
                thread = threading.Thread(target=self._send_alone, args=(call,), daemon=True)
                try:
                    thread.start()
                    threads.append(thread)
                except RuntimeError:
                    self._send_alone(call)  # No thread can start at interpreter shutdown.
        for thread in threads:
            thread.join()

    def _send_together(self, elements: dict[_Call, bytes]) -> None:
        cluster, address = self._cluster, self._cluster._order(None)[0]
        body = _encode("system.multicall", [[]]).replace(b"<data>", b"<data>" + b"".join(elements.values()))
        hedge = _Hedge(cluster, address, self._identity, min(_HEDGE, self._span / 2))
        try:
            response = cluster._exchange(address, body, time.monotonic() + self._span, False, self._identity, hedge)
            results = self._unwrap(response, len(elements))
        except _EXCHANGE_ERRORS as error:
            is_refused = isinstance(error, _Status) and 400 <= error.args[0] < 500
            if is_refused or (isinstance(error, Fault) and error.faultCode in _DEFINITE):
                return  # Nothing was done, and the cause may be a single call.
            cluster._failed_at[address], cluster._refresh_at = time.monotonic(), 0.0
            cluster._good = hedge.winner or cluster._good
            results = [error] * len(elements)
        for call, result in zip(elements, results):
            try:
                if isinstance(result, Exception):
                    call.failed(address, result)
                else:
                    call.answer = result
            except SynodError as final:
                call.answer = final
        if any(isinstance(result, dict) for result in results):
            cluster._answered(address, self._until, False, self._identity)

    @staticmethod
    def _unwrap(response: Any, count: int) -> list[Any]:
        with suppress(TypeError, LookupError):
            if len(response) == count:
                return [row[0] if isinstance(row, list) else Fault(**row) for row in response]
        raise ExpatError("invalid response to a multicall")

    def _send_alone(self, call: _Call) -> None:
        try:
            self._cluster._ask(call.method, (), timeout=self._until - time.monotonic(), identity=self._identity, resumed=call)
        except SynodError as error:
            call.answer = error


class Cluster:
    """A cluster, by the addresses of some of its nodes: `HOST:PORT`, `unix:PATH` or a URL. The others are learned from those.

    The attributes `kv`, `files` and `board` have the methods of `Keys`, `Files` and `Board`.

    `user` and `secret` are what `synod credentials add` made; the secret may stand in the variable SYNOD_SECRET, or
    else in the file named by SYNOD_SECRET_FILE.

    With `ca`, TLS is spoken: it is a file with the authorities that the nodes' certificates come from, or an
    `ssl.SSLContext`. `timeout` is that of all calls that are given none.
    """

    def __init__(
        self,
        addresses: str | Iterable[str],
        *,
        user: str | None = None,
        secret: str | None = None,
        ca: str | os.PathLike[str] | ssl.SSLContext | None = None,
        timeout: _Duration = 10.0,
    ) -> None:
        given = addresses.split(",") if isinstance(addresses, str) else _listed(addresses, "addresses")
        for text in given:
            _expect(isinstance(text, str), "each of addresses", "a string such as '127.0.0.1:8000'", text)
        given = [text.strip() for text in given]
        _expect(ca is None or isinstance(ca, (str, bytes, os.PathLike, ssl.SSLContext)), "ca", "a path or an SSLContext", ca)
        self._given = [_Address.of(text, ca is not None) for text in given]
        if not self._given:
            raise ValueError("expected at least one node address, such as '127.0.0.1:8000'")
        for url in map(urlsplit, given):
            if user is None and url.username:
                user, secret = unquote(url.username), unquote(url.password or "")
        self._head = ""
        if user is not None:
            secret = _secret_from_environment() if secret is None else secret
            if secret is None:
                raise ValueError(f"missing secret for {user!r}: pass secret= or set SYNOD_SECRET or SYNOD_SECRET_FILE")
            self._head = f"Authorization: Basic {b64encode(f'{user}:{secret}'.encode()).decode()}\r\n"
        self._tls = _context(ca) if ca is not None or any(node.tls for node in self._given) else None
        # A program may give each call its own timeout, so None is refused only when a call needs this one.
        self.timeout = timeout if timeout is None else _seconds(timeout)
        # The options that fence writes to keys and files by default.
        self._fence: dict[str, Any] = {}
        # How often it was closed. Each time ends the waits that began before.
        self._closings = 0
        # The threads at the end of `with cluster:`.
        self._exiting: set[threading.Thread] = set()
        self._identity = _Identity()
        self._members: list[_Address] = []
        # The addresses that have answered a call. A member's may be internal, and lead nowhere or elsewhere from here.
        self._reached: set[_Address] = set()
        # When each address last failed to serve, unless it has served since.
        self._failed_at: dict[_Address, float] = {}
        self._has_responded = False
        self._fork_guards: dict[int, threading.RLock] = {}
        self._begin()
        #: Keys and their values.
        self.kv = Keys(self)
        #: Files of lines.
        self.files = Files(self)
        #: The board, which all nodes show in one order.
        self.board = Board(self)

    @classmethod
    def from_env(cls, *, timeout: _Duration = 10.0) -> Self:
        """Connects with the variables of the `synod` program, which `synod lock` and `synod watch` also export.

        They are SYNOD_CONNECT (by default 127.0.0.1:8000), SYNOD_USER with its secret, SYNOD_TLS_CA and SYNOD_CLIENT_CERT.
        Under `synod lock`, writes to keys and files are fenced by that lock, unless they have a `fence=` of their own.
        """
        names = ("CONNECT", "USER", "TLS_CA", "CLIENT_CERT", "LOCK")
        addresses, user, ca, certificate, lock = (os.environ.get(f"SYNOD_{name}") or None for name in names)
        if not addresses and os.environ.get("SYNOD_CONTEXT"):
            raise ValueError("the Python client cannot read the context in SYNOD_CONTEXT: set SYNOD_CONNECT")
        context = _context(ca) if ca else None
        if certificate and not user:
            if context is None:
                raise ValueError("SYNOD_CLIENT_CERT requires TLS: set SYNOD_TLS_CA")
            key = certificate if "PRIVATE KEY" in _read_text(certificate) else os.path.splitext(certificate)[0] + ".key"
            context.load_cert_chain(certificate, key)
        if addresses and addresses.startswith("unix:") and not (user or certificate):
            addresses = addresses.partition(",")[0]  # Only the socket authenticates this process.
        cluster = cls(addresses or "127.0.0.1:8000", user=user, ca=context, timeout=timeout)
        token = os.environ.get("SYNOD_LOCK_TOKEN")
        if token is not None:
            if not token.isdecimal():
                raise ValueError(f"invalid SYNOD_LOCK_TOKEN: expected a number, got {token!r}")
            cluster._fence = {"token": int(token), "lock": lock} if lock else {"token": int(token)}
        return cluster

    def _begin(self) -> None:
        """Also in a process that was forked: connections and names of its parent are not its own."""
        # Reentrant, because a signal handler may call `close` in a thread that holds the guard.
        self._guard = threading.RLock()
        self._name = f"python-{uuid.uuid4().hex[:16]}"
        self._names = 0
        self._clients: list[_Client] = []
        self._idle: dict[_Address, list[_Connection]] = {}
        # Probes have their own connections, so that they never cost a call a handshake.
        self._idle_probes: dict[_Address, list[_Connection]] = {}
        self._probes: dict[tuple[_Address, str | None], _Probe] = {}
        self._refresh_at = 0.0
        # The number of calls and renewal threads that may need a probe.
        self._probe_users = 0
        self._renewed: set[_Lease] = set()
        self._good = self._given[0]
        self._process = os.getpid()

    def __repr__(self) -> str:
        return f"Cluster({[str(node) for node in self._given]})"

    def __enter__(self) -> Cluster:
        return self

    def __exit__(self, *_: Any) -> None:
        self._exiting.add(threading.current_thread())
        try:
            self.close()
        finally:
            self._exiting.discard(threading.current_thread())

    def close(self) -> None:
        """Closes the connections, ends all watches and waits with `Cancelled`, and stops renewals.

        A lock, item or session whose `with` block is still running stays renewed, and so does the session of such a lock.
        Any other that is not released expires with its TTL. A later call opens new connections.

        `wait_until_lost` returns True instead of raising, also in a running block. The end of `with cluster:` does not
        affect it in the blocks of the same thread.

        A signal handler may call this method.
        """
        self._mind_fork()
        with self._guard:
            # A function's `with cluster:` is no shutdown of its caller's blocks.
            if threading.current_thread() in self._exiting:
                for lease in self._leases_in_blocks(threading.current_thread()):
                    lease.closings += 1
            self._closings, self._refresh_at = self._closings + 1, 0.0
            leases = self._renewed.copy() - self._leases_in_blocks()
            for lease in leases:
                lease.stop_renewing(0.0)
        until = time.monotonic() + _GRACE
        for lease in leases:
            lease.stop_renewing(until - time.monotonic())
        self._close_idle()

    def _leases_in_blocks(self, thread: threading.Thread | None = None) -> set[_Lease]:
        """The leases of the running `with` blocks, in one thread or in all, and their sessions."""
        blocks = [lease for lease in self._renewed.copy() if lease.has_block and thread in (None, lease.thread)]
        return {kept for lease in blocks for kept in (lease, lease.session) if kept}

    def _close_idle(self) -> None:
        with self._guard:
            idle, self._idle = self._idle, {}
            probes, self._idle_probes = self._idle_probes, {}
        for kept in (*idle.values(), *probes.values()):
            while connection := _pop(kept):
                connection.sock.close()

    # Calls.

    def call(self, method: str, *args: Any, timeout: _Duration | None = None, node: str | None = None) -> Any:
        """Calls any method, and returns what the node answers. `node` is the address of the one to ask, and no other.

        If an answer is lost, reads are sent again, and so are writes that a request id makes safe. Others are not.
        Revisions, versions, tokens and IDs are integers of any size.
        """
        _expect(isinstance(method, str), "method", "a string", method)
        _expect(node is None or isinstance(node, str), "node", "a string such as '127.0.0.1:8000'", node)
        at = None if node is None else _Address.of(node, self._given[0].tls)
        if method in _WRITES:
            return self._write(method, args, timeout=timeout, node=at)
        return self._ask(method, args, timeout=timeout, node=at).answer

    def status(self, *, node: str | None = None) -> dict[str, Any]:
        """How a node is: the one that answers first, or the one at this address."""
        answer: dict[str, Any] = self.call("status", node=node)
        return answer

    def outcome(self, request: str) -> dict[str, Any]:
        """What became of a write: `applied`, and if so `answer`, or `fault_code` and `fault_string`.

        A write that was not applied may still be on its way. To settle it, make it again with the same `request=`.
        """
        answer: dict[str, Any] = self.call("synod.outcome", request)
        return answer

    def propose(self, value: Any, instance: str = "default", *, timeout: _Duration | None = None) -> Decision:
        """Proposes a value, and returns the one that was chosen, for good: this one, or an earlier one."""
        answer = self.call("propose", value, instance, timeout=timeout)
        return Decision(answer["value"], answer["outcome"], answer["ballot"])

    def propose_many(
        self, proposals: Mapping[str, Any] | Iterable[tuple[str, Any]], *, timeout: _Duration | None = None
    ) -> list[Decision | SynodError]:
        """Proposes concurrently, given a dict or pairs of instance and value.

        Order, errors and timeouts are as for `kv.put_many`. Every `Decision` is true, even if another value was chosen,
        so read its `outcome` to learn who won. Equal values all get 'yours': each claimant must propose a unique value.

            results = cluster.propose_many({job: my_name for job in jobs})
            won = [job for job, decision in zip(jobs, raise_for_errors(results)) if decision.outcome == "yours"]
        """
        rows = self._many("propose", _pairs(proposals, "proposals"), {}, timeout, None)
        return [row if isinstance(row, SynodError) else Decision(row["value"], row["outcome"], row["ballot"]) for row in rows]

    def decided(self, instance: str = "default", *, linearizable: bool = False, wait: _Duration = 0.0) -> Any:
        """The value that was chosen, or None if none was chosen before the call.

        A lab node returns None as long as it has not learned a value, unless `linearizable` is set. `wait` implies
        that, and waits up to this many seconds, at most 60, for a value.
        """
        if not linearizable and not wait:
            return self.call("decided", instance).get("value")
        options = {"read": "linearizable", "deadline_ms": _ms(_ATTEMPT / 2)}
        waiting = _Wait(_Waiter(self), wait)
        call = waiting.retry(lambda: self._ask("decided", [instance, dict(options)], poll=waiting.left(), wait=waiting))
        return call.answer.get("value")

    def retire(self, prefix: str) -> None:
        """Permanently deletes the instances with this prefix. Later calls for such names raise `Retired`."""
        self.call("retire", prefix)

    def decisions(self, prefix: str = "") -> Iterator[dict[str, Any]]:
        """The decided instances with this prefix, in name order: `instance`, `value` and `ballot`. Fetched as needed.

        Each page holds what the responding node has learned, so the latest decisions may be missing.
        """
        after: dict[str, Any] = {}
        while True:
            page = self.call("decisions", prefix, after)
            yield from page["entries"]
            if not page["more"]:
                return
            after = {"after": page["entries"][-1]["instance"]}

    def lock(
        self,
        name: str,
        ttl: _Duration = 10.0,
        *,
        wait: _Duration | None = None,
        owner: str | None = None,
        shared: bool = False,
        holders: int | None = None,
        session: Session | None = None,
    ) -> Lock:
        """A lock, to be taken by `with`. It waits for as long as it takes, or for `wait` seconds.

        With `shared`, all that share the lock may hold it at the same time, like the readers of a file; who writes takes it
        without that. With `holders`, so many may hold it at the same time. With `session`, the lock, and the place in its
        queue, end with that session instead of `ttl` seconds after this program.
        """
        share: dict[str, Any] = {"shared": True} if shared else {}
        if holders is not None:
            share["holders"] = holders
        return Lock(self, name, ttl, wait, owner or _own_name(), share, session)

    def barrier(
        self, name: str, parties: int, ttl: _Duration = 10.0, *, wait: _Duration | None = None, owner: str | None = None
    ) -> Barrier:
        """A `with` block that begins when so many parties have come to theirs, and ends when all have ended theirs."""
        return Barrier(self, name, ttl, wait, owner or _own_name(), {"together": parties})

    def queue(self, name: str) -> Queue:
        """A queue of items, each for one client at a time."""
        return Queue(self, name)

    def session(self, ttl: _Duration = 10.0, *, name: str | None = None) -> Session:
        """A session, to be opened by `with`. What is bound to it ends with it, or `ttl` seconds after this program."""
        return Session(self, ttl, name or _own_name())

    def election(self, name: str, ttl: _Duration = 10.0) -> Election:
        """An election among clients."""
        return Election(self, name, ttl)

    def service(self, name: str) -> Service:
        """Where the instances of a service answer."""
        return Service(self, name)

    def watch(
        self,
        prefix: str = "",
        *,
        also: str | Sequence[str] = (),
        since: str | int | None = None,
        existing: bool = False,
        previous: bool = False,
        idle: _Duration | None = None,
        cancel: threading.Event | None = None,
        on_connection: Callable[[bool], object] | None = None,
    ) -> Watch:
        """The changes of all keys that begin like this, from now on, each once and in order.

        Keys that begin like one of `also` are watched, too. With `existing`, the keys that there are come first. With
        `previous`, events have the value that was replaced. `since` goes on from the `position` of an earlier watch, or
        after a counter. With `idle`, the loop ends when nothing has happened for so many seconds.

        During an outage this call waits too, for at most `idle`. Setting `cancel` ends it, like `Watch.cancel` later.
        The waiting thread calls `on_connection(False)` when it has lost the cluster, and `on_connection(True)` when it is back.
        """
        options: dict[str, Any] = {"also": [also] if isinstance(also, str) else _listed(also, "also")} if also else {}
        if previous:
            options["prev"] = True
        since = None if since is None else str(_cursor(since))
        return Watch(self, prefix, options, since, existing, idle, cancel, on_connection)

    # How a call finds its node.

    def _write(
        self,
        method: str,
        args: Sequence[Any],
        *,
        fence: Lock | int | None = None,
        session: Session | int | None = None,
        ttl: _Duration | None = None,
        keep_ttl: bool = False,
        request: str | None = None,
        timeout: _Duration | None = None,
        node: _Address | None = None,
        identity: _Identity | None = None,
    ) -> dict[str, Any]:
        options, identity = _write_options(fence, session, ttl, keep_ttl, identity)
        options = self._fenced(method, args, options)
        own = self._client()
        options["request"] = request or own.next()
        is_free = method not in _TAKING
        try:
            answer: dict[str, Any] = self._ask(method, args, options, timeout=timeout, node=node, identity=identity).answer
        except DefiniteError:
            if is_free:
                self._give_back(own)
            raise
        # After an indefinite one the name is not used again: the cluster remembers only the last call of each.
        if is_free:
            self._give_back(own)
        return answer

    def _fenced(self, method: str, args: Sequence[Any], options: dict[str, Any]) -> dict[str, Any]:
        """Adds the default fence to the options of a write that takes one, and has none."""
        if not self._fence or not method.startswith(("kv.", "files.")) or method in ("kv.set_limits", "kv.compact"):
            return options
        return options if "token" in _Call(method, args, options).options else {**self._fence, **options}

    def _many(
        self,
        method: str,
        pairs: list[tuple[str, Any]],
        options: dict[str, Any],
        timeout: _Duration | None,
        identity: _Identity | None,
    ) -> list[Any]:
        """The result or error of one call for each name and value."""
        self._mind_fork()
        identity, options = identity or self._identity, self._fenced(method, (), options)
        calls: list[_Call] = []
        unsent = deque(pairs)
        # A call with an unknown outcome could still take effect after a later one for its name.
        in_doubt: set[str] = set()
        while unsent:
            group, clients = _Group(self, identity, _seconds(self.timeout if timeout is None else timeout)), {}
            while unsent and group.accepts(str(unsent[0][0])):
                name, value = unsent.popleft()
                client = self._client() if method in _WRITES and str(name) not in in_doubt else None
                args = (value, name) if method == "propose" else (name, value)
                call = _Call(method, args, {**options, "request": client.next()} if client else options)
                calls.append(call)
                if str(name) in in_doubt:
                    call.answer = Unavailable(f"an earlier call for {name!r} has an unknown outcome; nothing was sent; retry")
                else:
                    group.add(str(name), call)
                    clients[call] = client
            with self._probing():
                group.run()
            for name, call in group.calls.items():
                if isinstance(call.answer, IndefiniteError):
                    in_doubt.add(name)
                elif client := clients[call]:
                    self._give_back(client)
            if all(isinstance(call.answer, (Unavailable, IndefiniteError)) for call in group.calls.values()):
                break
        results = [call.answer for call in calls]
        results += [Unavailable("no node served the preceding calls; nothing was sent; retry") for _ in unsent]
        return _as_results(method, results)

    def _client(self) -> _Client:
        self._mind_fork()
        with self._guard:
            if self._clients:
                return self._clients.pop()
            self._names += 1
            return _Client(f"{self._name}-{self._names}")

    def _give_back(self, client: _Client) -> None:
        with self._guard:
            self._clients.append(client)

    def _mind_fork(self) -> None:
        if self._process == os.getpid():
            return
        with self._fork_guards.setdefault(os.getpid(), threading.RLock()):
            if self._process != os.getpid():
                # A thread of the parent may have held the old one.
                self._guard = threading.RLock()
                self._close_idle()
                self._begin()

    @contextmanager
    def _probing(self) -> Iterator[None]:
        """A block that may start probes. The last one to end stops them, so that an idle client has no thread."""
        self._mind_fork()
        with self._guard:
            self._probe_users += 1
        try:
            yield
        finally:
            unneeded: dict[Any, _Probe] = {}
            with self._guard:
                self._probe_users -= 1
                if not self._probe_users:
                    unneeded, self._probes = self._probes, {}
            for probe in unneeded.values():
                probe.is_cancelled = True
            for probe in unneeded.values():
                _join(probe.thread)

    def _ask(self, *args: Any, **options: Any) -> _Call:
        with self._probing():
            return self._ask_in_turn(*args, **options)

    def _ask_in_turn(
        self,
        method: str,
        args: Sequence[Any],
        options: dict[str, Any] | None = None,
        *,
        timeout: _Duration | None = None,
        node: _Address | None = None,
        poll: float = 0.0,
        first: _Address | None = None,
        lease: float = float("inf"),
        identity: _Identity | None = None,
        wait: _Wait | None = None,
        resumed: _Call | None = None,
    ) -> _Call:
        """Asks one node after the other, starting with `first`. It may take `poll` seconds to answer.

        Only nodes of the cluster `identity` execute the call; by default that is the present one. A renewal passes the
        remaining TTL as `lease`, and no single node may use it up. A call that is part of a `wait` ends with it.
        """
        identity = identity or self._identity
        call = resumed or _Call(method, args, options or {})
        timeout = _seconds(self.timeout) + poll if timeout is None else _seconds(timeout)
        until = min(time.monotonic() + timeout, wait.limit if wait else float("inf"))
        poll_until = time.monotonic() + poll
        delay = min(_HEDGE, lease / 8, timeout / 4)
        if not call.may_repeat and not node:
            call.message(_ATTEMPT)  # What cannot be sent fails before any node is contacted.
            first = self._responsive_node(method, until, identity)
        while True:
            # In this round: the refusals of nodes of other clusters, and whether a node of this one may be up. Also
            # whether such a refusal came from an address that is not internal, and whether a load balancer may return.
            foreign: dict[_Address, str] = {}
            is_up = is_taken = may_return = False
            rejection: Exception | None = None
            errors: list[Exception] = []
            pending = [node] if node else self._order(first)
            while pending:
                address = pending.pop(0)
                if identity.replaced:
                    raise self._other_cluster(call, identity, identity.replaced)
                now = time.monotonic()
                if now >= until:
                    raise call.ended()
                span = min(until - now, _ATTEMPT + poll)
                if poll and method == "decided":
                    call.args[1]["wait_ms"] = _ms(poll_until - now)
                elif poll:
                    # The next node waits only for the rest of the long poll's timeout_ms.
                    call.args[2] = _ms(poll_until - now)
                ends = now + (min(span, lease / 2) if pending else span)
                hedge = _Hedge(self, address, identity, delay, wait) if call.may_repeat and not node else None
                try:
                    call.answer = self._exchange(address, call.message(span), ends, not call.may_repeat, identity, hedge)
                except _EXCHANGE_ERRORS as error:
                    errors.append(error)
                    if not isinstance(error, Fault) or error.faultCode not in _DEFINITE - _ELSEWHERE - {_OTHER_CLUSTER}:
                        self._failed_at[address], self._refresh_at = time.monotonic(), 0.0
                    elif not node:
                        self._answered(address, until, bool(poll), identity)
                    if hedge and hedge.winner:
                        first = self._good = hedge.winner
                        pending = [first, *(other for other in pending if other != first)]
                        # A call that itself stalls each node must eventually be left to finish.
                        delay *= 2
                    is_foreign = isinstance(error, Fault) and error.faultCode == _OTHER_CLUSTER
                    if isinstance(error, Fault) and is_foreign:
                        foreign[address] = error.faultString
                    if not node and self._may_be_internal(address) and (is_foreign or _is_other_service(error)):
                        call.failed(address, _Unreached("another service or cluster responds there"))
                        continue
                    # A load balancer refuses connections while it has no ready node, or restarts. A published port
                    # accepts and resets them.
                    if not node and self._given == [address] and isinstance(error.__cause__, _DROPPED):
                        may_return = True
                    if _is_rejection(error):
                        rejection = error
                    if is_foreign:
                        is_taken = True
                        continue
                    is_up = is_up or not isinstance(error, _Unreached)
                    call.failed(address, error)
                    if wait and self._has_responded and not (hedge and hedge.winner):
                        wait.waiter.on_failure()
                    continue
                call.node = address
                if wait:
                    wait.waiter.on_response(method)
                if not node:
                    self._answered(address, until, bool(poll), identity)
                return call
            if is_taken and not is_up:
                raise self._other_cluster(call, identity, self._judge(identity, foreign))
            if not call.was_heard and not may_return:
                raise call.ended() from (errors[0] if all(isinstance(each, _TlsMismatch) for each in errors) else None)
            if rejection and call.doubt:
                why = rejection.faultString if isinstance(rejection, Fault) else f"HTTP status {rejection.args[0]}"
                text = f"{call.doubt}; a retry was rejected: {why.partition('; ')[0]}"
                raise IndefiniteError(text, call.doubt.code, call.request)
            # An attempt without time for its response would turn a definite failure into an unknown outcome.
            if call.was_heard and not (call.is_read or call.doubt) and until - time.monotonic() < min(_MARGIN, timeout / 4):
                raise call.ended()
            time.sleep(max(0.0, min(_PAUSE, until - time.monotonic())))

    def _probe(self, address: _Address, identity: _Identity) -> _Probe:
        """The pending or recent probe of a node, or else a new one."""
        with self._guard:
            probe = self._probes.get((address, identity.id))
            if probe is None or (probe.is_done and time.monotonic() - probe.started > _HEDGE / 2):
                probe = self._probes[address, identity.id] = _Probe(self, address, identity)
            return probe

    def _responsive_node(self, method: str, until: float, identity: _Identity) -> _Address | None:
        """A node that has just responded, for a call that can be sent only once."""
        if not self._has_responded:
            # A port may accept and reset connections while its node starts, which would leave the call in doubt.
            try:
                self._ask("system.getCapabilities", (), timeout=until - time.monotonic(), identity=identity)
            except DefiniteError:
                if not self._has_responded:
                    raise
        if len(self._order(None)) == 1:
            return None
        reads: list[tuple[dict[str, Any], float]] = [({"read": "local"}, _ATTEMPT)]
        # The other methods are meant to work in a minority partition too.
        if method.startswith(("cluster.", "register.", "tpc.", "system.multicall")) or method in _WRITES:
            reads.insert(0, ({}, 4 * _HEDGE))
        for options, limit in reads:
            timeout = min(limit, (until - time.monotonic()) / 2)
            try:
                return self._ask("cluster.members", (), options, timeout=timeout, identity=identity).node
            except OtherCluster:
                raise
            except DefiniteError:
                continue  # The call itself reports what is wrong.
        return None

    def _judge(self, identity: _Identity, foreign: dict[_Address, str]) -> str:
        """Describes these refusals, and ends the cluster if they come from a majority of its members' addresses."""
        address, refusal = next(iter(foreign.items()))
        why = f"only another cluster responds ({address}: {refusal.partition('; ')[0]})"
        members = set(self._members or self._given)
        # A minority may be a wiped member that has started a second cluster while the others are down.
        if 2 * len(members & foreign.keys()) > len(members):
            identity.replaced = why
        return why

    def _other_cluster(self, call: _Call, identity: _Identity, why: str) -> SynodError:
        """The error of a call that only another cluster answers. Later calls use a new cluster once the program knows of it."""
        if call.doubt:
            text = f"outcome unknown: the former cluster may have applied {call.method}, and now {why}"
            return IndefiniteError(text, call.doubt.code, call.request)
        if not identity.replaced:
            return OtherCluster(f"{why}; nothing was done; start the members, or create a new Cluster", _OTHER_CLUSTER)
        if not isinstance(threading.current_thread(), _Background):
            with self._guard:
                if self._identity is identity:
                    self._identity, self._refresh_at = _Identity(), 0.0
        ended = "the locks, sessions and watches of the former cluster have ended"
        return OtherCluster(f"{why}; nothing was done; {ended}", _OTHER_CLUSTER)

    def _order(self, first: _Address | None) -> list[_Address]:
        """All known nodes, starting with `first` and the one that responded last. Members that never answered follow.

        Nodes that have failed come last, the latest failure at the end.
        """
        reached = [member for member in self._members if member in self._reached]
        known = dict.fromkeys([first or self._good, self._good, *reached, *self._given, *self._members])
        return sorted(known, key=lambda address: 0.0 if address == first else self._failed_at.get(address, 0.0))

    def _may_be_internal(self, address: _Address) -> bool:
        """True for a member that never answered, if the cluster is reached by other addresses, as through a tunnel."""
        return address not in self._given and address not in self._reached and set(self._given).isdisjoint(self._members)

    def _answered(self, address: _Address, until: float, is_poll: bool, identity: _Identity) -> None:
        """Asks it who the members are, if that is not known or may have changed."""
        # A node that is cut off still answers a watch.
        if not is_poll:
            self._good = address
            self._failed_at.pop(address, None)
        self._reached.add(address)
        if not self._claim_refresh():
            return
        try:
            message = _encode("cluster.members", [{"read": "local"}])
            hedge = _Hedge(self, address, identity, _HEDGE)
            answer = self._exchange(address, message, min(until, time.monotonic() + _MARGIN), False, identity, hedge)
            self._learn(address, identity, answer["members"], is_current=False)
            if len(self._members) > len(answer["members"]):
                # Only a linearizable read shows that a member is gone.
                _join(self._probe(address, identity).thread, min(_HEDGE, until - time.monotonic()))
        except (_Unreached, _Status, OSError, HTTPException, ExpatError, XmlRpcError, ValueError):
            pass  # The call has its answer. Those that are known will do.

    def _claim_refresh(self) -> bool:
        """Whether the caller should read the member list now."""
        now = time.monotonic()
        if now < self._refresh_at:
            return False
        self._refresh_at = now + _REFRESH
        return True

    def _learn(self, source: _Address, identity: _Identity, rows: list[dict[str, Any]], is_current: bool) -> None:
        """Records a member list. One that may be stale, such as that of a removed or joining node, only adds members."""
        if not source.port:
            return  # The members' own addresses may not authenticate the caller of a Unix socket.
        members = [_Address.of(row["address"], source.tls) for row in rows]
        with self._guard:
            if identity is self._identity:
                self._members = members if is_current else list(dict.fromkeys([*self._members, *members]))

    def _exchange(
        self,
        address: _Address,
        body: bytes,
        until: float,
        is_new: bool,
        identity: _Identity,
        hedge: _Hedge | _Probe | None = None,
        pool: dict[_Address, list[_Connection]] | None = None,
    ) -> Any:
        connection = None
        with self._guard:
            pool = self._idle if pool is None else pool
            kept = pool.setdefault(address, [])
            while not is_new and (connection := _pop(kept)) and connection.is_over():
                connection.sock.close()
        connection = connection or _Connection(address, self._tls if address.tls else None, until, hedge)
        host = address if address.port else "localhost"
        head = f"POST /RPC2 HTTP/1.1\r\nHost: {host}\r\n{self._head}Content-Type: text/xml\r\n"
        if identity.id:
            head += f"Synod-Cluster: {identity.id}\r\n"
        head += f"Content-Length: {len(body)}\r\n\r\n"
        try:
            answer = connection.post(head.encode() + body, until, hedge)
        except BaseException:
            connection.sock.close()
            raise
        self._has_responded = True
        identity.observe(address, connection.cluster_id)
        with self._guard:
            # Calls that never take a connection from the pool must not grow it.
            if connection.kept and not (is_new and kept):
                kept.append(connection)
            else:
                connection.sock.close()
            # A call may outlast `close`, which a signal handler can run between any two of these lines.
            while pool is not self._idle and pool is not self._idle_probes and (connection := _pop(kept)):
                connection.sock.close()
        return _decode(answer)


def _pop(connections: list[_Connection]) -> _Connection | None:
    """Takes a connection in one step: a signal handler could empty the list between a check and a `pop`."""
    with suppress(IndexError):
        return connections.pop()
    return None


def _write_options(
    fence: Lock | int | None, session: Session | int | None, ttl: _Duration | None, keep_ttl: bool, identity: _Identity | None
) -> tuple[dict[str, Any], _Identity | None]:
    """The options of a write on the wire, and the only cluster in which they are valid."""
    options: dict[str, Any] = {}
    # Tokens and session IDs mean something else in another cluster.
    if isinstance(session, Session):
        identity = session._lease.identity
    if isinstance(fence, Lock):
        identity = fence._lease.identity
        if identity.replaced:
            raise Fenced(f"lock {fence.name!r} is lost: {identity.replaced}; nothing was done", _OTHER_CLUSTER)
        options.update(token=fence.token, lock=fence.name)
    elif fence is not None:
        options.update(token=fence)
    options.update(_with_life(session=session, ttl=ttl, keep_ttl=keep_ttl))
    return options, identity


def _as_results(method: str, results: list[Any]) -> list[Any]:
    """Makes the errors of a batch false, and logs a warning, because a program may overlook them."""
    if errors := [result._as_result() for result in results if isinstance(result, SynodError)]:
        text = "%d of %d %s calls in a batch failed (raise_for_errors checks the results); the first error: %s"
        logging.getLogger("synod").warning(text, len(errors), len(results), method, errors[0].message)
    return results


def raise_for_errors(results: Iterable[_T | SynodError]) -> list[_T]:
    """Returns the results of `put_many` or `propose_many` if all calls succeeded, and otherwise raises an error of theirs.

    That is the first `IndefiniteError`, or else the first error. It describes one call: the others may have taken effect.
    """
    rows = list(results)
    if errors := [row for row in rows if isinstance(row, SynodError)]:
        raise next((error for error in errors if isinstance(error, IndefiniteError)), errors[0])
    return [row for row in rows if not isinstance(row, SynodError)]


def _listed(items: Iterable[_T], name: str) -> list[_T]:
    _expect(isinstance(items, Iterable) or hasattr(items, "__getitem__"), name, "a list or another iterable", items)
    return list(items)


def _pairs(entries: Mapping[str, Any] | Iterable[tuple[str, Any]], argument: str) -> list[tuple[str, Any]]:
    pairs = _listed(entries.items() if isinstance(entries, Mapping) else entries, argument)
    if any(isinstance(pair, str) for pair in pairs):
        raise ValueError("expected a dict or pairs of name and value, but got strings; nothing was sent")
    return [(name, value) for name, value in (_listed(pair, f"each of {argument}") for pair in pairs)]


def _read_text(path: str | os.PathLike[str]) -> str:
    """Reads a UTF-8 file, or a UTF-16 file with a byte order mark, and drops the mark."""
    with open(path, "rb") as file:
        data = file.read()
    encoding = "utf-16" if data.startswith((b"\xff\xfe", b"\xfe\xff")) else "utf-8"
    try:
        text = data.decode(encoding).removeprefix("\ufeff")
        if "\0" not in text:
            return text
        line = text.count("\n", 0, text.index("\0")) + 1
        raise ValueError(
            f"{path}:{line}: contains NUL, as UTF-32 and UTF-16 without a byte order mark do; save the file as UTF-8"
        )
    except UnicodeDecodeError as error:
        line = data[: error.start].decode(encoding).count("\n") + 1
    # Raised outside the handler, because the decoder's exception holds the contents, which may be secret.
    raise ValueError(f"{path}:{line}: invalid {encoding.upper()}; save the file as UTF-8")


def _secret_from_environment() -> str | None:
    secret, path = os.environ.get("SYNOD_SECRET"), os.environ.get("SYNOD_SECRET_FILE")
    if secret:
        return secret.rstrip("\r\n")
    if not path:
        return secret
    try:
        secret = _read_text(path).strip("\r\n")
    except OSError as error:
        raise ValueError(f"cannot read {path} (SYNOD_SECRET_FILE): {error.strerror}") from error
    if not secret:
        raise ValueError(f"{path} (SYNOD_SECRET_FILE) is empty")
    return secret


def _context_from_text(path: str | os.PathLike[str]) -> ssl.SSLContext:
    """Loads a PEM file whose encoding or line ends OpenSSL rejects."""
    try:
        # Never empty, which would select the system's CAs.
        pem = "\n".join(filter(None, map(str.strip, _read_text(path).splitlines()))) + "\n"
        return ssl.create_default_context(cadata=pem.encode("ascii", "ignore").decode())
    except (ssl.SSLError, ValueError) as error:
        raise ssl.SSLError(ssl.SSL_ERROR_SSL, f"cannot load PEM certificates from {path}: {error}") from error


def _context(ca: str | os.PathLike[str] | ssl.SSLContext | None) -> ssl.SSLContext:
    if isinstance(ca, ssl.SSLContext):
        return ca
    try:
        context = ssl.create_default_context(cafile=None if ca is None else os.fspath(ca))
    except OSError:
        if ca is None:
            raise
        context = _context_from_text(ca)
    if ca is not None:
        # Since Python 3.13 it asks for extensions that one's own authority often lacks.
        context.verify_flags &= ~getattr(ssl, "VERIFY_X509_STRICT", 0)
    return context


class Options(TypedDict, total=False):
    """What all writes take by name."""

    #: Of keys and files: write only while this lock is held. It may also be the token of one.
    fence: Lock | int
    #: `IndefiniteError.request` of the same write: it is done once, whether it was done before or not.
    request: str
    #: Instead of the cluster's.
    timeout: _Duration


class KeyOptions(Options, total=False):
    """What `kv.put` and `kv.cas` take, too. Without one of these the key stays until it is deleted."""

    #: The key is deleted when this session ends. It may also be the id of one.
    session: Session | int
    #: The key is deleted after so many seconds.
    ttl: _Duration
    #: The key keeps its current TTL or session. Excludes `ttl` and `session`.
    keep_ttl: bool


class Entry(NamedTuple):
    """A key, its value, and its version, which grows with each change."""

    key: str
    value: Any
    version: int


class Level(NamedTuple):
    """One level of a key hierarchy: its keys, and the prefixes of deeper keys, each ending with the delimiter."""

    entries: list[Entry]
    prefixes: list[str]


class Transaction(NamedTuple):
    """Whether all comparisons held, and for each operation that was done what its own method returns.

    It is false if a comparison has failed.
    """

    succeeded: bool
    results: list[dict[str, Any]]

    def __bool__(self) -> bool:
        return self.succeeded


class Keys:
    """Keys and their values, of any type but None. Writes take `fence=`, a held lock or its token: see `Lock`."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster

    def get(
        self,
        key: str,
        default: Any = None,
        *,
        at: int | None = None,
        max_behind: _Duration | None = None,
        timeout: _Duration | None = None,
    ) -> Any:
        """The value of a key, or the default if there is no such key.

        With `at`, as it was after the change with this counter; what is not kept any more raises `HistoryLost`. With
        `max_behind`, it may be as old as so many seconds: then most reads need no other node than the one asked.
        """
        entry = self.entry(key, at=at, max_behind=max_behind, timeout=timeout)
        return default if entry is None else entry.value

    def entry(
        self, key: str, *, at: int | None = None, max_behind: _Duration | None = None, timeout: _Duration | None = None
    ) -> Entry | None:
        """A key with its version, for `cas`; None if there is no such key."""
        options: dict[str, Any] = {} if max_behind is None else {"read": "local", "max_behind_ms": _ms(max_behind, "max_behind")}
        if at is not None:
            options["at"] = at
        answer = self._cluster.call("kv.get", key, options, timeout=timeout)
        return Entry(key, answer["value"], int(answer["version"])) if answer["found"] else None

    def put(self, key: str, value: Any, **options: Unpack[KeyOptions]) -> int:
        """Sets a key, and returns its version."""
        return int(self._cluster._write("kv.put", (key, value), **options)["version"])

    def put_many(
        self,
        entries: Mapping[str, Any] | Iterable[tuple[str, Any]],
        *,
        fence: Lock | int | None = None,
        session: Session | int | None = None,
        ttl: _Duration | None = None,
        keep_ttl: bool = False,
        timeout: _Duration | None = None,
    ) -> builtins.list[int | SynodError]:
        """Sets many keys concurrently. Returns the version or the error of each put, in order: errors are not raised.

        Pass the results to `raise_for_errors`. An error among them is false, so `if error:` misses it. A batch with
        errors logs a warning to the logger `synod`.

        Puts of one key take effect in their order, and the others in any; `txn` is atomic. They start in groups of up to
        64 puts or about 1 MiB, each with a new timeout. If a whole group times out, the remaining puts fail unsent. So do
        the later puts of a key after one with an unknown outcome.
        """
        pairs = _pairs(entries, "entries")
        try:
            options, identity = _write_options(fence, session, ttl, keep_ttl, None)
        except SynodError as error:
            return _as_results("kv.put", [error] * len(pairs))
        rows = self._cluster._many("kv.put", pairs, options, timeout, identity)
        return [row if isinstance(row, SynodError) else int(row["version"]) for row in rows]

    def cas(self, key: str, version: int, value: Any, **options: Unpack[KeyOptions]) -> int:
        """Sets a key if it still has this version (0: if there is none), and returns the new one. Else: `Conflict`."""
        return int(self._cluster._write("kv.cas", (key, version, value), **options)["version"])

    def incr(self, key: str, by: int = 1, **options: Unpack[Options]) -> int:
        """Adds to the integer that a key holds, 0 if there is none, and returns the sum."""
        return int(self._cluster._write("kv.incr", (key, by), **options)["value"])

    def txn(
        self,
        compare: Sequence[dict[str, Any]],
        then: Sequence[dict[str, Any]],
        otherwise: Sequence[dict[str, Any]] = (),
        **options: Unpack[Options],
    ) -> Transaction:
        """Does all of `then` at one moment if all comparisons hold, and all of `otherwise` if not.

            cluster.kv.txn([{"key": "a", "version": 3}], [{"put": "a", "value": 5}, {"incr": "b", "by": 2}])

        A comparison has `key`, and `value`, `version` (0: no such key) or `exists`; or `lock` and `token`. An operation is
        `get`, `put` with `value`, `delete`, `incr` with `by`, `append` to a file with `line`, or `post`. If one is refused,
        nothing is done. A put may have `ttl` or `session`, as `put` has them; all puts that name a session must name the same.
        A put may have `keep_ttl` instead. The operation `delete_prefix` returns `deleted`, the number of keys.
        """
        args = [_listed(compare, "compare")]
        for name, operations in (("then", then), ("otherwise", otherwise)):
            rows = _listed(operations, name)
            for row in rows:
                _expect(hasattr(row, "keys"), f"each of {name}", "a dict", row)
            args.append([_with_life(**row) for row in rows])
        answer = self._cluster._write("kv.txn", args, **options)
        return Transaction(answer["succeeded"], answer["results"])

    def delete(self, key: str, **options: Unpack[Options]) -> bool:
        """Deletes a key, and says whether there was one."""
        return "version" in self._cluster._write("kv.delete", (key,), **options)

    def delete_prefix(self, prefix: str, **options: Unpack[Options]) -> int:
        """Atomically deletes all keys with this prefix, and returns their number.

        If there are more than 1000, it raises a `DefiniteError` and deletes nothing.
        """
        return int(self._cluster._write("kv.delete_prefix", (prefix,), **options)["deleted"])

    def list_level(self, prefix: str = "", delimiter: str = "/", *, at: int | str | None = None) -> Level:
        """Lists one level, like a directory: keys that contain `delimiter` after `prefix` are grouped into prefixes.

        `at` is as for `list`.
        """
        options: dict[str, Any] = {"delimiter": delimiter, "at": "now" if at is None else at}
        level = Level([], [])
        while True:
            page = self._cluster.call("kv.list", prefix, options)
            level.entries.extend(Entry(row["key"], row["value"], int(row["version"])) for row in page["entries"])
            level.prefixes.extend(page["prefixes"])
            if not page["more"]:
                return level
            options["after"] = max([row["key"] for row in page["entries"][-1:]] + page["prefixes"][-1:])
            options.update(_same_revision(page))

    def list(
        self,
        prefix: str = "",
        *,
        at: int | str | None = None,
        start: str | None = None,
        until: str | None = None,
        newest: bool = False,
    ) -> Iterator[Entry]:
        """The keys that begin like this, in order. They are fetched as they are needed.

        All are as they were at the moment of the first page, or with `at` after the change with this counter.
        `start` is the first key that is wanted, and `until` the first that is not. With `newest`, the key that was written last
        comes first.
        """
        wanted = {"at": "now" if at is None else at, "from": start, "until": until, "newest": newest or None}
        options: dict[str, Any] = {name: value for name, value in wanted.items() if value is not None}
        yield from _entries(partial(self._cluster._ask, "kv.list", (prefix,)), options)

    def count(self, prefix: str = "", *, at: int | None = None) -> int:
        """How many keys begin like this; with `at`, after the change with this counter."""
        options: dict[str, Any] = {"count": True} if at is None else {"count": True, "at": at}
        return int(self._cluster.call("kv.list", prefix, options)["count"])

    def compact(self, counter: int) -> None:
        """Has the cluster forget what all keys were before the change with this counter. For administrators."""
        self._cluster._write("kv.compact", (counter,))

    def history(self, key: str) -> Iterator[Event]:
        """The changes of a key that the cluster still knows, the newest first. They are fetched as they are needed."""
        options: dict[str, Any] = {}
        while True:
            page = self._cluster.call("kv.history", key, options)
            for row in page["changes"]:
                yield _event(row)
            if not page["more"]:
                return
            options = {"at": int(page["changes"][-1]["counter"]) - 1}


def _entries(ask: Callable[[dict[str, Any]], _Call], options: dict[str, Any]) -> Iterator[Entry]:
    """The entries of all pages of `kv.list`."""
    while True:
        page = ask(options).answer
        for row in page["entries"]:
            yield Entry(row["key"], row["value"], int(row["version"]))
        if not page["more"]:
            return
        options["after"] = page["entries"][-1]["key"]
        options.update(_same_revision(page))


def _same_revision(page: dict[str, Any]) -> dict[str, Any]:
    """The option with which the next page shows the same state as this one."""
    return {"at": int(page["revision"])} if "revision" in page else {}


class Files:
    """Files of lines. Writes take `fence=`, a held lock or its token: see `Lock`."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster

    def create(self, name: str, **options: Unpack[Options]) -> None:
        """Makes an empty file. If there is one: `Exists`."""
        self._cluster._write("files.create", (name,), **options)

    def append(self, name: str, line: str, **options: Unpack[Options]) -> None:
        """Adds a line. If there is no such file: `NotFound`."""
        self._cluster._write("files.append", (name, line), **options)

    def read(self, name: str, *, timeout: _Duration | None = None) -> str:
        """The whole text, as of one moment. If there is no such file: `NotFound`."""
        return str(self._cluster.call("files.read", name, timeout=timeout)["text"])

    def delete(self, name: str, **options: Unpack[Options]) -> None:
        """Deletes a file. If there is none: `NotFound`."""
        self._cluster._write("files.delete", (name,), **options)

    def list(self) -> builtins.list[str]:
        """The names of all files."""
        return [row["name"] for row in self._cluster.call("files.list")]


class Post(NamedTuple):
    """A text on the board, with the id of the node that took it."""

    id: int
    text: str
    author: int


class Board:
    """Texts that all nodes show in one order."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster

    def post(self, text: str, **options: Unpack[Options]) -> int:
        """Posts a text, and returns its id."""
        return int(self._cluster._write("board.strong.post", (text,), **options)["id"])

    def modify(self, id: int, text: str, **options: Unpack[Options]) -> None:
        """Gives a post another text. If there is no such post: `NotFound`."""
        self._cluster._write("board.strong.modify", (id, text), **options)

    def delete(self, id: int, **options: Unpack[Options]) -> None:
        """Takes a post away. If there is none: `NotFound`."""
        self._cluster._write("board.strong.delete", (id,), **options)

    def list(self) -> Iterator[Post]:
        """The posts at the moment of the first page, in order. They are fetched as they are needed."""
        options: dict[str, Any] = {"limit": 1000}
        while True:
            rows = self._cluster.call("board.strong.list", options)
            for row in rows:
                yield Post(int(row["id"]), row["text"], int(row["author"]))
            if not rows or rows[-1].get("more") is False:
                return
            options = {"limit": 1000, "after": str(int(rows[-1]["id"])), **_same_revision(rows[-1])}


class Decision(NamedTuple):
    """What `propose` came to: the chosen value, for good, and in which ballot.

    `outcome` is 'yours' if it is the value that was proposed, and else "another's".
    """

    value: Any
    outcome: str
    ballot: str


class _Background(threading.Thread):
    """A thread whose errors do not reach the program."""


class _Lease:
    """One grant of a lock, or one opening of a session, in one process. It is renewed in the background."""

    def __init__(self, cluster: Cluster, ttl: float, session: _Lease | None = None) -> None:
        self.ttl, self._cluster, self.session = ttl, cluster, session
        self.identity: _Identity = session.identity if session else cluster._identity
        self._process, self.thread = os.getpid(), threading.current_thread()
        # The token or the session ID, until it is released.
        self.number: int | None = None
        # The method that renews it, and its arguments.
        self.renewal: tuple[Any, ...] = ()
        self.until = 0.0
        self.why: str | None = None
        self.over = threading.Event()
        self._waiter = _Waiter(cluster, outlasts_close=True)
        self._renewer: threading.Thread | None = None
        self._is_stopped = False
        # Whether a `with` block will end it.
        self.has_block = False
        # How many of the cluster's closings do not concern this lease.
        self.closings = cluster._closings
        # Whether `wait_until_lost` has reported a `close` as its loss. It is still renewed while a block needs it.
        self._is_given_up = False

    @property
    def is_inherited(self) -> bool:
        return self._process != os.getpid()

    @property
    def has_begun(self) -> bool:
        return self._renewer is not None

    def loss(self) -> str | None:
        """Why the program must treat it as ended; None while it certainly lasts. A lost lease stays lost."""
        is_given_up = any(lease and lease._is_given_up for lease in (self, self.session))
        return self.lapse() or ("its Cluster was closed" if is_given_up else None)

    def lapse(self) -> str | None:
        """Why it may have ended in the cluster."""
        if self.is_inherited:
            return f"it belongs to process {self._process}, from which this one was forked"
        if not self.until:
            return "it has not begun"
        if not self.why and self.session and self.session.lapse():
            self.why = "its session has ended"
        if not self.why and _lease_time() >= self.until:
            self.why = f"it could not be renewed within {self.ttl} s"
        return self.identity.replaced or self.why

    def remaining(self) -> float:
        return max(0.0, self.until - _lease_time())

    def renew(self, wait: _Wait | None = None) -> None:
        """Sends a renewal, within the remaining TTL. A new grant has no known expiry, and gets a whole TTL."""
        begun, lease = _lease_time(), self.remaining() or self.ttl
        timeout = min(_seconds(self._cluster.timeout), lease)
        self._cluster._ask(self.renewal[0], self.renewal[1:], timeout=timeout, lease=lease, identity=self.identity, wait=wait)
        self.until = begun + self.ttl

    def begin(self) -> None:
        self._renewer = _Background(target=self._keep, daemon=True)
        self._cluster._renewed.add(self)
        self._renewer.start()

    def stop_renewing(self, timeout: float = _GRACE) -> None:
        # A signal handler may have interrupted this thread inside `set`, which is not reentrant.
        if not self._is_stopped:
            self._is_stopped = True
            self._waiter.cancel.set()
        if self._renewer:
            _join(self._renewer, timeout)

    def enter_block(self) -> None:
        """Exempts the lease and its session from `Cluster.close`, and resumes the renewals that an earlier `close` stopped."""
        with self._cluster._guard:
            self.has_block = True
        for lease in (self.session, self):
            if lease and lease._is_stopped and not lease.loss():
                lease.stop_renewing()
                with self._cluster._guard:
                    if lease._is_stopped:
                        lease._waiter, lease._is_stopped = _Waiter(self._cluster, outlasts_close=True), False
                        lease.begin()

    def give_up_if_closed(self) -> None:
        """Makes it count as lost if it has outlasted a `close`. A lease that `close` has stopped expires by itself."""
        with self._cluster._guard:
            for lease in (self.session, self):
                if lease and lease.closings < self._cluster._closings and not lease._is_stopped:
                    lease._is_given_up = True

    def end(self, why: str) -> str | None:
        """Stops the renewals. Returns why it was lost before, if it was."""
        loss = self.loss()
        self.why = loss or why
        # A thread of the parent may have held the event's mutex.
        if not self.is_inherited:
            self.over.set()
            self.stop_renewing()
        return loss

    def _renewal_time(self) -> float:
        """When a third of the TTL has passed since the last renewal began."""
        return self.until - 2 * self.ttl / 3

    def _keep(self) -> None:
        with self._cluster._probing(), suppress(Cancelled):
            self._renew_until_lost(_Wait(self._waiter, None))
        self._cluster._renewed.discard(self)

    def _renew_until_lost(self, wait: _Wait) -> None:
        cluster, due, probe = self._cluster, self._renewal_time(), None
        while not self._waiter.cancel.wait(max(0.0, min(_LEASE_TICK, due - _lease_time()))) and not self.lapse():
            wait.check()
            if self._is_given_up and self not in cluster._leases_in_blocks():
                return
            # All members may be replaced between two renewals. Repeating a wrong secret gets this address blocked.
            is_stale = time.monotonic() >= cluster._refresh_at + _IDLE_REFRESH - _REFRESH
            if is_stale and not (probe and probe.is_rejected) and cluster._claim_refresh():
                probe = cluster._probe(cluster._order(None)[0], cluster._identity)
            if _lease_time() < due:
                continue
            try:
                self.renew(wait)
                due = self._renewal_time()
            except Cancelled:
                raise
            except SynodError as error:
                if not _is_outage(error):
                    self.end(str(error))
                due = _lease_time() + min(0.2, self.ttl / 10)


_CALLER: ContextVar[tuple[threading.Thread]] = ContextVar("synod.caller")


def _caller() -> object:
    """The identity of the calling thread in its context. Each `asyncio.to_thread` call has a new one, even in a reused thread."""
    caller = _CALLER.get(None)
    if caller is None or caller[0] is not threading.current_thread():
        caller = (threading.current_thread(),)
        _CALLER.set(caller)
    return caller


class _Grant(_Lease):
    """One acquisition of a lock, from its first request."""

    def __init__(self, cluster: Cluster, ttl: float, session: _Lease | None = None) -> None:
        super().__init__(cluster, ttl, session)
        self._caller = _caller()
        # The queue knows a client by the name of its requests.
        self.client = _Client("")
        # Whether the cluster may have a queue position or a grant for that name.
        self.may_exist = False
        self.has_failed = False
        self.item: dict[str, Any] = {"value": None, "id": 0, "deliveries": 0}
        # Whether the program has read the item.
        self.was_shown = False
        # Whether the program has read the empty fields of a failed acquisition while this item was held.
        self.was_hidden = False

    @property
    def is_callers(self) -> bool:
        """Whether the caller made this acquisition, or runs its `with` block."""
        is_in_block = self.has_block and self.number is not None and self.thread is threading.current_thread()
        return is_in_block or self._caller is _caller()


class _Renewed:
    """What lasts for a time to live, and is renewed in the background."""

    def __init__(self, cluster: Cluster, ttl: _Duration) -> None:
        self.ttl, self._cluster = _seconds(ttl, "ttl"), cluster
        self._process = os.getpid()
        self._was_entered = False
        # Whether `if` would read as a question about the outcome, as in `if election.campaign():`.
        self._is_attempt = False

    def __bool__(self) -> bool:
        """Whether it has begun; `is_lost` says whether it still lasts.

        Before it is first entered, a lock or session is true, with a `RuntimeWarning`. A campaign or an item raises
        `ValueError`.
        """
        if not self._was_entered and not self._is_attempt:
            text = f"{self!r} is true although it was never entered: use 'with' to enter it, or 'is None' to test for it"
            warnings.warn(text, RuntimeWarning, stacklevel=2)
            return True
        self._check_entered()
        return self._lease.has_begun

    def _check_entered(self) -> None:
        if not self._was_entered:
            raise ValueError(f"{self!r} was never entered, so nothing has happened: use 'with'")

    def _is_parents_block(self, lease: _Lease) -> bool:
        """Whether a `with` block began before a fork. The child may have had a lease of its own since."""
        return lease.is_inherited or (lease.number is None and self._process != os.getpid())

    @property
    def _lease(self) -> _Lease:
        raise NotImplementedError

    @property
    def is_lost(self) -> bool:
        """Whether it is no longer certain that it lasts."""
        return self._lease.loss() is not None

    def wait_until_lost(self, timeout: _Duration | None = None) -> bool:
        """Returns True once it is lost, released or closed, or False after `timeout` seconds.

        After `Cluster.close` it also returns True in a running `with` block. The block then stays renewed, but counts as
        lost: it ends with `LockLost` or `SessionLost`.
        """
        lease, wait = self._lease, _Wait(_Waiter(self._cluster), timeout, "timeout")
        while not lease.loss():
            lease.give_up_if_closed()
            if lease.loss() or not wait.left():
                break
            lease.over.wait(min(_LEASE_TICK, wait.left(), lease.remaining(), (lease.session or lease).remaining()))
        return lease.loss() is not None


class Session(_Renewed):
    """A session, which is open during a `with` block and renewed in the background.

        with cluster.session(ttl=10) as session:
            cluster.kv.put("workers/7", "here", session=session)

    What is bound to it ends with the block. If the program dies, or cannot reach the cluster for `ttl` seconds, it ends
    by itself. In a long block, call `session.check()` now and then. A forked child neither renews nor closes it.
    """

    def __init__(self, cluster: Cluster, ttl: _Duration, name: str) -> None:
        super().__init__(cluster, ttl)
        self.name = name
        self._last = _Lease(cluster, self.ttl)
        # By process ID, from the start of `open`, so that only one thread opens it.
        self._opened: dict[int, _Lease] = {}

    @property
    def _lease(self) -> _Lease:
        return self._last

    def __repr__(self) -> str:
        return f"Session({self.name!r}, id={self._lease.number})"

    @property
    def id(self) -> int:
        """The number of this session, for other programs and other methods."""
        id = self._lease.number
        if id is None:
            raise ValueError(f"session {self.name!r} is not open: use 'with', or open()")
        return id

    def check(self) -> None:
        """Raises `SessionLost` if the session may have ended."""
        self._raise_if(self._lease.loss())

    def _raise_if(self, loss: str | None) -> None:
        if loss:
            raise SessionLost(f"session {self.name!r} is lost: {loss}; open a new one and recreate its state")

    def open(self) -> Session:
        """Opens the session, and keeps it until `close`."""
        self._was_entered = True
        lease, begun = _Lease(self._cluster, self.ttl), _lease_time()
        if self._opened.setdefault(os.getpid(), lease) is not lease:
            raise ValueError(f"session {self.name!r} is already open; create another Session")
        try:
            lease.number = int(self._cluster._write("session.open", (_ms(self.ttl), self.name), identity=lease.identity)["id"])
        except BaseException:
            del self._opened[os.getpid()]
            raise
        lease.renewal, lease.until = ("session.renew", lease.number), begun + self.ttl
        self._last = lease
        lease.begin()
        return self

    def close(self) -> None:
        """Ends the session, and all that is bound to it. Raises `SessionLost` if it ended before.

        Raises `Unavailable` or `IndefiniteError` if the cluster does not confirm the call.
        """
        lease, id = self._lease, self.id
        lease.number = None
        self._opened.pop(os.getpid(), None)
        self._raise_if(lease.end("it was closed"))
        try:
            self._cluster._write("session.close", (id,), identity=lease.identity)
        except OtherCluster as error:
            raise SessionLost(f"session {self.name!r} was lost: {error}", error.code) from error
        except (Unavailable, IndefiniteError) as error:
            text = f"closing session {self.name!r} is unconfirmed, so it may last until its TTL expires: {error}"
            raise type(error)(text, error.code, error.request) from error

    def __enter__(self) -> Session:
        # In `with session.open():` it is open already.
        is_open = self._last.thread is threading.current_thread() and self._opened.get(os.getpid()) is self._last
        if not is_open or self._last.has_block:
            self.open()
        self._last.enter_block()
        return self

    def __exit__(self, kind: Any, *_: Any) -> None:
        try:
            if not self._is_parents_block(self._lease):
                self.close()
        except SynodError:
            # The error of the block says more.
            if kind is None:
                raise


class Lock(_Renewed):
    """A lock, which is held during a `with` block and renewed in the background.

        with cluster.lock("nightly", ttl=10) as lock:
            cluster.kv.put("state", "new", fence=lock)

    A program that was stopped for too long loses its lock without noticing. So give `fence=lock` to all writes that
    must not happen then: they are refused, with `Fenced`. Other programs can be given `lock.token`. In a long block,
    call `lock.check()` now and then. If the lock was not held to the end, the block ends with `LockLost`.

    Create one object for each holder. Any thread may then acquire, use and release it, as `asyncio.to_thread` requires.
    A thread whose `acquire` has failed holds nothing until it acquires again; each `to_thread` call counts as a new thread.

    Threads may also share the object: each `acquire` waits for a grant of its own. Once two acquisitions have overlapped,
    and during a `with` block, `token`, `check` and `release` refer to the calling thread's own. A thread that never called
    `acquire` may use or release the holder's. It is not reentrant.

    A forked child may pass its parent's token as a fence, but does not hold, renew or release that grant.
    """

    _method = "lock.acquire"
    _in_vain = "lock {name!r} is still held by {holder} after {wait} s; retry"

    def __init__(
        self,
        cluster: Cluster,
        name: str,
        ttl: _Duration,
        wait: _Duration | None,
        owner: str,
        share: dict[str, Any] | None = None,
        session: Session | None = None,
    ) -> None:
        super().__init__(cluster, ttl)
        self.name, self.owner, self.wait = name, owner, None if wait is None else _seconds(wait, "wait")
        _expect(session is None or hasattr(session, "_lease"), "session", "a Session", session)
        self._share, self._session = share or {}, session
        self._default_owner = _own_name()
        self._cancel = threading.Event()
        # The unreleased grants. There is no mutex, which a fork could copy while it is held: each change is atomic.
        self._grants: dict[threading.Thread, _Grant] = {}
        self._last = _Grant(cluster, self.ttl)
        # The calling thread's latest acquisition, even if it failed or was released.
        self._local = threading.local()
        # The threads in a `with` block.
        self._blocks: set[threading.Thread] = set()
        self._acquiring: set[_Grant] = set()
        # Whether two acquisitions have ever overlapped. Until then the object has one holder, in whichever thread.
        self._is_contended = False
        # Whether the program has read an item that it could mistake for an unreleased one.
        self._has_shown = False

    def __repr__(self) -> str:
        return f"Lock({self.name!r}, token={self._lease.number})"

    def _candidates(self) -> list[_Grant]:
        """The grants that the calling thread may mean: its own, or else the unreleased ones, or else the latest."""
        grants, own = list(self._grants.copy().values()), self._own_grant()
        if own and (own.has_failed or self._is_contended or self._blocks or not grants):
            return [own]
        return grants or [self._last]

    def _own_grant(self) -> _Grant | None:
        """The calling thread's latest acquisition. One that has ended counts only for the caller that made it."""
        grant: _Grant | None = getattr(self._local, "grant", None)
        return grant if grant and (grant.number is not None or grant.is_callers) else None

    @property
    def _lease(self) -> _Grant:
        # If a helper thread may be working for a holder that has lost its grant, its writes must be fenced.
        return min(self._candidates(), key=lambda grant: grant.loss() is None)

    def _only_grant(self) -> _Grant:
        grant, *others = self._candidates()
        if others:
            raise self._ambiguous()
        return grant

    def _ambiguous(self) -> ValueError:
        # No caller can ever tell two grants of finished threads apart, and so none can release them.
        orphans = [grant for grant in self._grants.copy().values() if not grant.thread.is_alive()]
        for grant in orphans if len(orphans) > 1 else ():
            grant.end("its thread has finished, and no other thread can release it")
        return ValueError(f"several other threads hold {self.name!r} through this object; create one for each holder")

    def _not_acquired(self) -> ValueError:
        return ValueError(f"lock {self.name!r} is not acquired: use 'with', or acquire()")

    @property
    def token(self) -> int:
        """The number of this grant. It only grows from one holder to the next."""
        token = self._lease.number
        if token is None:
            raise self._not_acquired()
        return token

    @property
    def is_lost(self) -> bool:
        """Whether it is no longer certain that it lasts."""
        return super().is_lost

    def check(self) -> None:
        """Raises `LockLost` if the lock is lost."""
        self._raise_if(self._lease.loss())

    def _raise_if(self, loss: str | None) -> None:
        if loss:
            raise LockLost(f"lock {self.name!r} is lost: {loss}; another client may hold it; acquire it again")

    def cancel(self) -> None:
        """Makes all present and future waits of this object leave the queue and raise `Cancelled`. Held grants stay."""
        self._cancel.set()

    def acquire(self) -> Self:
        """Takes the lock, and keeps it until `release`, or the end of this thread's next `with` block on it.

        Raises `LockBusy` when the time to wait is over, or `Unavailable` or `IndefiniteError` during an outage.
        """
        _expect(self.name is not None, "name", "a string", self.name)
        for thread, grant in self._grants.copy().items():
            if grant.is_inherited:
                self._grants.pop(thread, None)
            elif thread is threading.current_thread():
                raise ValueError(f"lock {self.name!r} is already acquired; create another Lock for another holder")
        if self.owner == self._default_owner:
            self.owner = self._default_owner = _own_name()  # It changes with a fork.
        grant = _Grant(self._cluster, self.ttl, self._session._lease if self._session is not None else None)
        grant.client = self._cluster._client()
        self._local.grant, self._was_entered = grant, True
        self._acquiring.add(grant)
        if len(self._acquiring) > 1 or self._grants:
            self._is_contended = True
        wait = _Wait(_Waiter(self._cluster, self._cancel), self.wait)
        try:
            wait.retry(self._request, grant, self._session.id if self._session is not None else None, wait)
            grant.begin()
            self._has_shown = self._has_shown and self._is_contended
            self._last = self._grants[grant.thread] = grant
        except BaseException as error:
            grant.has_failed = True
            grant.end("it was not acquired")
            if grant.may_exist:
                self._withdraw(grant, min(_GRACE, wait.limit - time.monotonic()))
            if grant.may_exist and isinstance(error, SynodError) and _is_outage(error):
                text = f"the wait for {self.name!r} ended in an outage; if it was granted, that grant is released or expires"
                raise IndefiniteError(f"{text}: {error.message.partition('; ')[0]}", error.code, error.request) from error
            raise
        finally:
            self._acquiring.discard(grant)
        return self

    def _request(self, grant: _Grant, session: int | None, wait: _Wait) -> None:
        """Polls until the lock is granted and renewed. Each request of a client continues its earlier ones."""
        holder = "another client"
        while True:
            wait.check()
            if self._session is not None and grant.session:
                self._session._raise_if(grant.session.loss())
            left = wait.left()
            # The last one waits no longer than it may.
            args = (self.name, self.owner, _ms(min(self.ttl, _PLACE)), _ms(_PLACE if left >= 1 else left))
            options = _with_life(session=session, **self._share)
            if left:
                options["deadline_ms"] = 1000
            existed, grant.may_exist = grant.may_exist, True
            try:
                answer = self._send(grant, self._method, args, options, wait)
            except (DefiniteError, TypeError, ValueError, OverflowError):
                grant.may_exist = existed
                raise
            # An answer without a holder is from a moment when there was none, or none was known.
            holder = repr(answer["holder"]) if "holder" in answer else holder
            if answer["granted"]:
                grant.renewal = ("lock.renew", self.name, self.owner, int(answer["token"]), _ms(self.ttl))
                # That grant was short, and is of an unknown age. It may have ended before its answer came.
                with suppress(Fenced):
                    grant.renew(wait)
                    if grant.remaining():
                        grant.number, grant.item = int(answer["token"]), answer.get("item", grant.item)
                        return
            elif not left:
                grant.may_exist = False
                raise LockBusy(self._in_vain.format(name=self.name, holder=holder, wait=self.wait))

    def _send(
        self, grant: _Grant, method: str, args: Sequence[Any], options: dict[str, Any], wait: _Wait | None = None
    ) -> dict[str, Any]:
        # In a wait, a healthy node takes up to 1.5 s to respond.
        timeout = _seconds(self._cluster.timeout) + (1.5 if wait else 0.0)
        options = {"request": options.get("request") or grant.client.next(), **options}
        answer: dict[str, Any] = self._cluster._ask(
            method, args, options, timeout=timeout, identity=grant.identity, wait=wait
        ).answer
        return answer

    def _withdraw(self, grant: _Grant, timeout: float, token: int | None = None) -> None:
        """Leaves the queue, and releases what was granted. After `timeout` it continues in the background.

        What is bound to a session never expires by itself, so it is retried for as long as the session lasts.
        """

        def run(token: int | None) -> None:
            while True:
                try:
                    # A release without a token could end the grant of another client with the same owner name.
                    if token is None:
                        token = self._send(grant, self._method, (self.name, self.owner, 1000, 0), self._share).get("token")
                    if token is not None:
                        self._send(grant, "lock.release", (self.name, self.owner, token), {})
                    return
                except SynodError as error:
                    if not _is_outage(error) or not grant.session or grant.session.lapse():
                        return
                time.sleep(4 * _PAUSE)

        thread = _Background(target=run, args=(token,), daemon=True)
        # No thread can start at interpreter shutdown, when all leases are about to expire anyway.
        with suppress(RuntimeError):
            thread.start()
            thread.join(timeout)

    def release(self) -> None:
        """Lets go of the lock. Raises `LockLost` if it was lost before.

        Raises `Unavailable` or `IndefiniteError` if the cluster does not confirm the call.
        """
        self._end("lock.release", self.name, self.owner)

    def _end(self, method: str, *args: str, grant: _Grant | None = None, **options: Any) -> None:
        """Ends the grant by this method, whose last argument is the token. With options, it then waits for the others."""
        grant = grant or self._only_grant()
        token = grant.number
        if token is None or self._grants.pop(grant.thread, None) is None:
            raise self._not_acquired()
        grant.number = None
        loss = grant.end("it was released")
        if loss and grant.session and not grant.session.lapse():
            self._withdraw(grant, 0.0, token)
        self._raise_if(loss)
        request = {"request": grant.client.next()}
        answer: dict[str, Any] | None = None
        try:
            answer = self._send(grant, method, (*args, token), request)
            # It is not released as long as others hold the lock for whom it shall wait.
            released, waiter = not options, _Waiter(self._cluster, self._cancel)
            while not released:
                wait = _Wait(waiter, self.wait)
                released = wait.retry(self._send, grant, method, (*args, token), {**request, **options}, wait)["released"]
            self._cluster._give_back(grant.client)
        except (Fenced, OtherCluster) as error:
            raise LockLost(f"lock {self.name!r} was lost: {error}", error.code) from error
        except (Unavailable, IndefiniteError) as error:
            if answer is not None:
                text = f"left barrier {self.name!r}, but cannot confirm that the other parties have"
                raise IndefiniteError(text, error.code, request["request"]) from error
            if grant.session:
                grant.client = self._cluster._client()  # The outcome of the failed request must stay on record.
                self._withdraw(grant, 0.0, token)
            text = f"{method} of {self.name!r} is unconfirmed, so the grant may last until its TTL or session ends"
            raise type(error)(f"{text}: {error}", error.code, error.request) from error

    def __enter__(self) -> Self:
        grant = self._grants.get(threading.current_thread())
        # In `with lock.acquire():` this thread holds it already.
        if grant is None or grant.is_inherited or grant.has_block:
            self.acquire()
        self._local.grant.enter_block()
        self._blocks.add(threading.current_thread())
        return self

    def __exit__(self, kind: Any, *_: Any) -> None:
        self._leave_block(kind, self.release)

    def _leave_block(self, kind: Any, end: Callable[[], None]) -> None:
        grant = self._only_grant()
        try:
            if not self._is_parents_block(grant):
                end()
        except SynodError:
            # The error of the block says more.
            if kind is None:
                raise
        finally:
            self._blocks.discard(grant.thread)


class Barrier(Lock):
    """A meeting of several programs: see `Cluster.barrier`.

        with cluster.barrier("phase 1", 3):
            compute()

    Who dies in its block holds up the others for no longer than `ttl` seconds.
    """

    def release(self) -> None:
        """Leaves, and waits until all others have. Raises `LockLost` if it had to leave before.

        The others may take any time: here `wait` limits only an outage. `cancel` ends this wait too.
        Raises `Unavailable` or `IndefiniteError` if the cluster does not confirm the call.
        """
        self._end("lock.release", self.name, self.owner, wait_ms=1000)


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

    def take(self, ttl: _Duration = 10.0, *, wait: _Duration | None = None, owner: str | None = None) -> Item:
        """The next item, to be taken by `with`. It waits for one as long as it takes, or for `wait` seconds."""
        item = Item(self._cluster, self.name, ttl, wait, owner or _own_name())
        item._is_attempt = True
        return item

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
            after = {"after": str(int(page["entries"][-1]["id"])), **_same_revision(page)}


class _ItemField:
    """An attribute of the item that the caller holds, or held last."""

    def __set_name__(self, _: type, name: str) -> None:
        self._name = name

    def __get__(self, item: Item | None, _: type) -> Any:
        return self if item is None else item._fields()[self._name]

    def __set__(self, item: Item, value: Any) -> None:
        item._fields()[self._name] = value


class Item(Lock):
    """An item of a queue, which is this client's during a `with` block.

    When the block ends, the item is removed. If the block ends with an error, or the program dies, the item goes to the
    next client; so it may be delivered more than once. `fence=item` guards writes, as with a `Lock`.

    Call `Queue.take` for each job. Any thread may then acquire, read and acknowledge the item. If holders share one object,
    an item belongs to the thread that acquired it, and `ack` raises `ValueError` where the caller may mean another item.
    """

    _method = "queue.take"
    _in_vain = "queue {name!r} had no item available within {wait} s; retry"
    #: The value, the id, and how often the item was delivered.
    value: Any = _ItemField()
    id = _ItemField()
    deliveries = _ItemField()

    def _fields(self) -> dict[str, Any]:
        """A thread keeps its own item after its block, whatever the other threads have taken since."""
        self._check_entered()
        own = self._own_grant()
        grant = own if own and own.has_block else self._certain_grant()
        grant.was_shown = self._has_shown = True
        if grant.has_failed:
            for held in self._grants.copy().values():
                held.was_hidden = True
        return grant.item

    def _certain_grant(self) -> _Grant:
        """Items are not interchangeable, so a pool's thread does not choose among several by having acquired one."""
        grant = self._only_grant()
        if not grant.is_callers and len(self._grants) > 1:
            raise self._ambiguous()
        return grant

    def ack(self) -> None:
        """Removes the item: the work is done. Raises `LockLost` if it went to another client before.

        Raises `Unavailable` or `IndefiniteError` if the cluster does not confirm the call.
        """
        grant = self._certain_grant()
        may_mean_another = grant.was_hidden or (self._has_shown and not grant.is_callers)
        if grant.number is not None and may_mean_another and not grant.was_shown:
            text = f"item {grant.item['id']} of queue {self.name!r} was never read, but another item of this object was"
            raise ValueError(f"{text}; nothing was acknowledged; release() it, and call take() for each job")
        self._end("queue.ack", self.name, grant=grant)

    def __exit__(self, kind: Any, *_: Any) -> None:
        self._leave_block(kind, self.ack if kind is None else self.release)


class Election:
    """An election among clients: the one that holds the lock of this name leads.

    with cluster.election("scheduler").campaign("host-1") as leadership:
        ...
    """

    def __init__(self, cluster: Cluster, name: str, ttl: _Duration) -> None:
        self.name, self._cluster, self._ttl = name, cluster, ttl

    def campaign(self, candidate: str | None = None, *, wait: _Duration | None = None) -> Lock:
        """Leads during a `with` block, once no other candidate does. What it gives is a `Lock`."""
        lock = self._cluster.lock(self.name, self._ttl, wait=wait, owner=candidate)
        lock._is_attempt = True
        return lock

    def leader(self) -> str | None:
        """The candidate that leads, if one does."""
        answer: dict[str, Any] = self._cluster.call("election.leader", self.name)
        return answer.get("leader")

    def observe(
        self, *, cancel: threading.Event | None = None, on_connection: Callable[[bool], object] | None = None
    ) -> Iterator[str | None]:
        """The candidate that leads now, and each that leads later; None as long as none does.

        Once `cancel` is set, it raises `Cancelled`. `on_connection` is as for `Cluster.watch`.
        """
        return self._leaders(_Wait(_Waiter(self._cluster, cancel, on_connection), None))

    def _leaders(self, wait: _Wait) -> Iterator[str | None]:
        ask = partial(self._cluster._ask, identity=self._cluster._identity, wait=wait)
        answer: dict[str, Any] = wait.retry(ask, "election.leader", (self.name,)).answer
        while True:
            wait.waiter.report(True)
            yield answer.get("leader")
            token = answer.get("token", 0)
            while answer.get("token", 0) == token:
                answer = wait.retry(ask, "election.observe", (self.name, int(token), _ms(_POLL)), poll=_POLL).answer
                if answer.get("token", 0) == token:
                    # A partitioned node also reports no change.
                    answer = wait.retry(ask, "election.leader", (self.name,)).answer


class Service:
    """Where the instances of a service answer: the keys `service/NAME/ID`.

    with cluster.session() as session:
        cluster.service("web").register("7", "10.0.0.7:80", session=session)
    """

    def __init__(self, cluster: Cluster, name: str) -> None:
        _expect(isinstance(name, str), "name", "a string", name)
        self.name, self._cluster, self._prefix = name, cluster, "/".join(("service", name, ""))

    def register(self, id: str, address: Any, **options: Unpack[KeyOptions]) -> None:
        """Lists an instance as long as `session` lives, or for `ttl` seconds. One of the two must be given."""
        self._cluster._write("service.register", (self.name, id, address), **options)

    def list(self) -> dict[str, Any]:
        """The addresses of the instances that are there now, by their ids."""
        return {entry.key[len(self._prefix) :]: entry.value for entry in self._cluster.kv.list(self._prefix)}

    def watch(
        self,
        *,
        idle: _Duration | None = None,
        cancel: threading.Event | None = None,
        on_connection: Callable[[bool], object] | None = None,
    ) -> Iterator[dict[str, Any]]:
        """What `list` returns, now and after each change. `idle` and `on_connection` are as for `Cluster.watch`.

        Once `cancel` is set, it raises `Cancelled`.
        """
        start = partial(self._cluster.watch, self._prefix, existing=True, idle=idle, cancel=cancel, on_connection=on_connection)
        return self._changes(_Waiter(self._cluster), start)

    def _changes(self, waiter: _Waiter, start: Callable[[], Watch]) -> Iterator[dict[str, Any]]:
        waiter.check()
        watch = start()
        instances: dict[str, Any] = {}
        # All that were there come as one answer.
        for event in [next(watch) for _ in watch._listed]:
            instances[event.key[len(self._prefix) :]] = event.value
        yield dict(instances)
        for event in watch:
            id = event.key[len(self._prefix) :]
            if event.what == "put":
                instances[id] = event.value
            else:
                instances.pop(id, None)
            yield dict(instances)


class Event(NamedTuple):
    """A change of a key. `what` is 'put' or 'deleted', and the value of a deleted key is None.

    `counter` is the place in the cluster's log. It is 0 for a key that was there before the watch. `previous` is the value
    that was replaced, if the watch wanted to know.
    """

    what: str
    key: str
    value: Any
    version: int
    counter: int
    previous: Any = None


def _event(row: dict[str, Any]) -> Event:
    before = row.get("previous", {}).get("value")
    return Event(row["what"], row["key"], row.get("value"), int(row["version"]), int(row["counter"]), before)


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
        idle: _Duration | None,
        cancel: threading.Event | None = None,
        on_connection: Callable[[bool], object] | None = None,
    ) -> None:
        self._cluster, self._prefix, self._options, self._idle = cluster, prefix, options, idle
        self._identity = cluster._identity
        self._waiter = _Waiter(cluster, cancel, on_connection)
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

    def _start(self, step: Callable[..., _T], *args: Any) -> _T:
        """Makes one of the first calls. Each has its own deadline, because a long listing is not idleness."""
        wait = _Wait(self._waiter, self._idle, "idle")
        return wait.retry(step, *args, wait=wait)

    def _list(self, prefix: str) -> Iterator[Entry]:
        return _entries(partial(self._start, partial(self._cluster._ask, "kv.list", (prefix,), identity=self._identity)), {})

    def _now(self, wait: _Wait) -> str:
        """The counter of a node that knows of all that was answered before."""
        return str(int(self._read_current("bully.status", (), wait)["applied"]))

    def _read_current(self, method: str, args: Sequence[Any], wait: _Wait | None = None) -> Any:
        """A local read at a node that has just served a linearizable one, and so has every acknowledged write."""
        ask = partial(self._cluster._ask, identity=self._identity, wait=wait)
        until = time.monotonic() + _seconds(self._cluster.timeout)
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
        wait, is_idle = _Wait(self._waiter, self._idle, "idle"), False
        while not is_idle:
            wait.check()
            with self._cluster._guard:
                if self._events:
                    place, event = self._events.popleft()
                    self._seen = max(self._seen, (event.counter, place))
                    return event
            is_idle = not wait.retry(self._poll, wait) and not wait.left()
        raise StopIteration

    def _poll(self, wait: _Wait) -> bool:
        """Waits for events. Returns False if there certainly were none."""
        left = min(_POLL, wait.left()) if self._waiter.is_connected else 0.0
        # A partitioned node also reports no changes.
        return (left > 0 and self._fetch(left, wait)) or self._fetch(0.0, wait, is_linearizable=True)

    def _fetch(self, poll: float, wait: _Wait | None = None, is_linearizable: bool = False) -> bool:
        """Queues the new events. Returns False if the node reported none."""
        with self._cluster._guard:
            if self._events:
                return True
            since = self._since
        args: tuple[Any, ...] = (self._prefix, since, _ms(poll))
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
            event = _event(row)
            last, place = event.counter, place + 1 if event.counter == last else 0
            listed = self._listed.get(event.key, 0)
            # The list had others already: a version grows with each put, and a delete takes the last one away.
            is_new = event.version > listed or (event.version == listed and event.what == "deleted")
            if is_new and (event.counter, place) > self._seen:
                self._listed.pop(event.key, None)
                self._events.append((place, event))
        self._before, self._since = self._since, answer["position"]


def _own_name() -> str:
    return f"{socket.gethostname()}-{os.getpid()}"


def _with_life(
    *, session: Session | int | None = None, ttl: _Duration | None = None, keep_ttl: bool = False, **members: Any
) -> dict[str, Any]:
    """The members of a struct, with those that say how long a key lives."""
    if isinstance(session, Session) and session._lease.identity.replaced:
        session.check()
    if session is not None:
        members.update(session=session.id if isinstance(session, Session) else session)
    if ttl is not None:
        members.update(ttl_ms=_ms(ttl, "ttl"))
    if keep_ttl:
        members.update(keep_ttl=keep_ttl)
    return members


def _lease_time() -> float:
    """Seconds on a clock that keeps running while this machine is suspended, as the cluster's does.

    `time.monotonic` stops on Linux and macOS. On macOS, which has no CLOCK_BOOTTIME, CLOCK_MONOTONIC does not.
    """
    clock = getattr(time, "CLOCK_BOOTTIME", getattr(time, "CLOCK_MONOTONIC", None))
    return time.monotonic() if clock is None else time.clock_gettime(clock)


def _join(thread: threading.Thread, timeout: float = _GRACE) -> None:
    """Waits for a thread, unless it is the calling one or has not started.

    The wait is bounded, because the thread may need a mutex that the caller held when a signal handler interrupted it.
    """
    with suppress(RuntimeError):
        thread.join(timeout)


def _expect(is_valid: bool, name: str, wanted: str, value: object) -> None:
    """Refuses an argument of the wrong type. The message omits the value, which may be secret."""
    if not is_valid:
        raise TypeError(f"{name} must be {wanted}, not {'None' if value is None else type(value).__name__}")


def _seconds(duration: _Duration, name: str = "timeout") -> float:
    if isinstance(duration, timedelta):
        return duration.total_seconds()
    _expect(hasattr(duration, "__float__"), name, "a number of seconds or a timedelta", duration)
    return duration


def _ms(duration: _Duration, name: str = "timeout") -> int:
    return max(0, round(1000 * _seconds(duration, name)))
