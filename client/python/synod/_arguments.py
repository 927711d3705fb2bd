"""Checks and conversions of the arguments that programs pass."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from datetime import timedelta
from typing import Any, TypeVar, Union

T = TypeVar("T")
Duration = Union[float, timedelta]
Pairs = Union[Mapping[str, Any], Iterable[tuple[str, Any]]]


def expect(is_valid: bool, name: str, wanted: str, value: object) -> None:
    """Refuses an argument of the wrong type. The message omits the value, which may be secret."""
    if not is_valid:
        raise TypeError(f"{name} must be {wanted}, not {'None' if value is None else type(value).__name__}")


def to_seconds(duration: Duration, name: str = "timeout") -> float:
    if isinstance(duration, timedelta):
        return duration.total_seconds()
    expect(hasattr(duration, "__float__"), name, "a number of seconds or a timedelta", duration)
    return duration


def to_ms(duration: Duration, name: str = "timeout") -> int:
    return max(0, round(1000 * to_seconds(duration, name)))


def as_list(items: Iterable[T], name: str) -> list[T]:
    expect(isinstance(items, Iterable) or hasattr(items, "__getitem__"), name, "a list or another iterable", items)
    return list(items)


def as_pairs(entries: Pairs, argument: str) -> list[tuple[str, Any]]:
    pairs = as_list(entries.items() if isinstance(entries, Mapping) else entries, argument)
    if any(isinstance(pair, str) for pair in pairs):
        raise ValueError("expected a dict or pairs of name and value, but got strings; nothing was sent")
    return [(name, value) for name, value in (as_list(pair, f"each of {argument}") for pair in pairs)]


def as_cursor(cursor: Any) -> Any:
    """A revision or an ID as a string of digits, also if it was received or printed as a double."""
    if isinstance(cursor, str) and re.fullmatch(r"[0-9]+(\.0|(\.[0-9]+)?[eE]\+?[0-9]{1,2})", cursor):
        cursor = float(cursor)
    return str(int(cursor)) if isinstance(cursor, (int, float)) and not isinstance(cursor, bool) else cursor
