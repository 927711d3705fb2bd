"""Converts values to and from XML-RPC."""

from __future__ import annotations

import io
import re
from collections import UserList, UserString, deque
from collections.abc import Callable, Mapping, Sequence
from datetime import datetime, timedelta, timezone
from decimal import Decimal
from enum import Enum
from types import FunctionType, GetSetDescriptorType, MemberDescriptorType, MethodType
from typing import Any
from xml.parsers.expat import ExpatError
from xmlrpc.client import ExpatParser, Marshaller, Unmarshaller

# The members of results that hold a client's value. Elsewhere a large float is one of the node's own integers.
_STORED = {"value", "accepted_value", "address"}
# The members that follow the revision. Beyond 2**53 they arrive as strings.
_REVISIONS = {"counter", "revision", "version", "token", "session", "id", "applied", "committed", "next", "oldest"}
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


def decode(answer: bytes) -> Any:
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


class _Encoders(dict[Any, Any]):
    """Encoders by type. A subclass is encoded as its base."""

    def __missing__(self, kind: type) -> Any:
        base = next(base for base in kind.__mro__ if base in self)

        def encode(marshaller: Any, value: object, write: Any) -> None:
            # On PyPy the base's own contents are slots too.
            slots = _slots(value) if any(vars(each).get("__slots__") for each in kind.__mro__) else {}
            names = _data_attributes(value) + [name for name in slots if not hasattr(base, name) and not callable(slots[name])]
            # The attributes of these follow from the value.
            if names and not isinstance(value, (Enum, _TruncatedDate)):
                raise _would_lose(value, names)
            self[base](marshaller, value, write)

        return self[base] if base is object else encode


# The attributes of these objects are not their contents.
_OPAQUE = (set, frozenset, deque, Enum, complex, Decimal, io.IOBase, type, FunctionType, MethodType)


def _attributes(value: object, storable: Callable[[object], object]) -> dict[str, Any]:
    """An object's `vars` and slots, and an exception's `args` unless the other attributes hold them.

    An exception's slots and `args` pass through `storable`.
    """
    found, slots = dict(getattr(value, "__dict__", {})), _slots(value)
    if not isinstance(value, BaseException):
        return {**found, **slots}
    slots = {name: member for name, member in slots.items() if member is not None}
    held = {id(member) for member in (*found.values(), *slots.values())}
    if not held.issuperset(map(id, value.args)):
        found["args"] = [storable(arg) for arg in value.args]
    return {**found, **{name: storable(member) for name, member in slots.items()}}


def _slots(value: object) -> dict[str, Any]:
    # PyPy defines the fields of its exceptions as properties.
    slots, types = {}, (MemberDescriptorType, GetSetDescriptorType) if isinstance(value, BaseException) else MemberDescriptorType
    for kind in () if isinstance(value, tuple) else type(value).__mro__:
        # An `AttributeError` refers to the whole object that lacked the attribute.
        for name, member in () if kind in (AttributeError, BaseException) else vars(kind).items():
            if isinstance(member, types) and not name.startswith("__") and hasattr(value, name):
                slots[name] = getattr(value, name)
    return slots


def _data_attributes(value: object) -> list[str]:
    """The names of an object's attributes, without functions and without those that a mapping has as items too."""
    items = value if isinstance(value, Mapping) else {}
    found = getattr(value, "__dict__", {}).items()
    return [name for name, member in found if not callable(member) and not (name in items and items[name] is member)]


def _would_lose(value: object, names: list[str]) -> TypeError:
    text = f"cannot marshal a {type(value).__name__} without losing its attributes {names}"
    return TypeError(f"{text}: convert it to a plain dict, list, string or number that holds what you need")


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
            raise _would_lose(value, names)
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


def encode(method: str, args: Sequence[Any]) -> bytes:
    params = _Marshaller("utf-8", False).dumps(tuple(args))
    call = f"<methodCall><methodName>{_escape(method)}</methodName>{params}</methodCall>"
    return f"<?xml version='1.0'?>\n{call}".encode()


def encode_element(method: str, args: Sequence[Any], is_first: bool) -> bytes:
    """One call of a multicall. The first declares all of them independent, so that none waits for another."""
    parts: list[str] = []
    order = {"independent": True} if is_first else {}
    _Marshaller("utf-8", False)._struct({"methodName": method, "params": args, **order}, parts.append)
    return "".join(parts).encode()
