"""Keys, their history, and transactions."""

from __future__ import annotations

import builtins
from collections.abc import Callable, Iterator, Sequence
from functools import partial
from typing import TYPE_CHECKING, Any, Literal, NamedTuple, overload

from ._arguments import Duration, Pairs, as_list, as_pairs, expect, to_ms
from ._batches import call_many, raise_for_errors
from ._errors import SynodError
from ._writes import with_life

if TYPE_CHECKING:
    from typing_extensions import Unpack

    from ._calls import Call
    from ._cluster import Cluster
    from ._locks import Lock
    from ._sessions import Session
    from ._writes import KeyOptions, Options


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


def event_of(row: dict[str, Any]) -> Event:
    before = row.get("previous", {}).get("value")
    return Event(row["what"], row["key"], row.get("value"), int(row["version"]), int(row["counter"]), before)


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
        max_behind: Duration | None = None,
        timeout: Duration | None = None,
    ) -> Any:
        """The value of a key, or the default if there is no such key.

        With `at`, as it was after the change with this counter; what is not kept any more raises `HistoryLost`. With
        `max_behind`, it may be that many seconds old: then most reads need no other node than the one asked.
        """
        entry = self.entry(key, at=at, max_behind=max_behind, timeout=timeout)
        return default if entry is None else entry.value

    def entry(
        self, key: str, *, at: int | None = None, max_behind: Duration | None = None, timeout: Duration | None = None
    ) -> Entry | None:
        """A key with its version, for `cas`; None if there is no such key."""
        options: dict[str, Any] = (
            {} if max_behind is None else {"read": "local", "max_behind_ms": to_ms(max_behind, "max_behind")}
        )
        if at is not None:
            options["at"] = at
        answer = self._cluster.call("kv.get", key, options, timeout=timeout)
        return Entry(key, answer["value"], int(answer["version"])) if answer["found"] else None

    def put(self, key: str, value: Any, **options: Unpack[KeyOptions]) -> int:
        """Sets a key, and returns its version."""
        return int(self._cluster._write("kv.put", (key, value), **options)["version"])

    @overload
    def put_many(
        self,
        entries: Pairs,
        *,
        fence: Lock | int | None = None,
        session: Session | int | None = None,
        ttl: Duration | None = None,
        keep_ttl: bool = False,
        timeout: Duration | None = None,
        return_exceptions: Literal[False] = False,
    ) -> builtins.list[int]: ...

    @overload
    def put_many(
        self,
        entries: Pairs,
        *,
        fence: Lock | int | None = None,
        session: Session | int | None = None,
        ttl: Duration | None = None,
        keep_ttl: bool = False,
        timeout: Duration | None = None,
        return_exceptions: bool,
    ) -> builtins.list[int | SynodError]: ...

    def put_many(
        self,
        entries: Pairs,
        *,
        fence: Lock | int | None = None,
        session: Session | int | None = None,
        ttl: Duration | None = None,
        keep_ttl: bool = False,
        timeout: Duration | None = None,
        return_exceptions: bool = False,
    ) -> builtins.list[int] | builtins.list[int | SynodError]:
        """Sets many keys concurrently, and returns their versions in order.

        If a put has failed, this raises once all puts have ended: see `raise_for_errors`. With `return_exceptions`, it
        returns the errors among the versions instead.

        Puts of one key take effect in their order, and the others in any; `txn` is atomic. They start in groups of up to
        64 puts or about 1 MiB, each with a new timeout. If a whole group times out, the remaining puts fail unsent. So do
        the later puts of a key after one with an unknown outcome.
        """
        pairs = as_pairs(entries, "entries")
        rows: builtins.list[Any]
        try:
            options = with_life(session=session, ttl=ttl, keep_ttl=keep_ttl)
            options, identity = self._cluster._bind("kv.put", options, fence, session, timeout)
            rows = call_many(self._cluster, "kv.put", pairs, options, timeout, identity)
        except SynodError as error:
            rows = [error] * len(pairs)
        results = [row if isinstance(row, SynodError) else int(row["version"]) for row in rows]
        return results if return_exceptions else raise_for_errors(results)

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
        args = [as_list(compare, "compare")]
        for name, operations in (("then", then), ("otherwise", otherwise)):
            rows = as_list(operations, name)
            for row in rows:
                expect(hasattr(row, "keys"), f"each of {name}", "a dict", row)
            args.append([with_life(**row) for row in rows])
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
            options.update(same_revision(page))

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
        yield from paged_entries(partial(self._cluster._ask, "kv.list", (prefix,)), options)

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
                yield event_of(row)
            if not page["more"]:
                return
            options = {"at": int(page["changes"][-1]["counter"]) - 1}


def paged_entries(ask: Callable[[dict[str, Any]], Call], options: dict[str, Any]) -> Iterator[Entry]:
    """The entries of all pages of `kv.list`."""
    while True:
        page = ask(options).answer
        for row in page["entries"]:
            yield Entry(row["key"], row["value"], int(row["version"]))
        if not page["more"]:
            return
        options["after"] = page["entries"][-1]["key"]
        options.update(same_revision(page))


def same_revision(page: dict[str, Any]) -> dict[str, Any]:
    """The option with which the next page shows the same state as this one."""
    return {"at": int(page["revision"])} if "revision" in page else {}
