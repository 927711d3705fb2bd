"""Many independent calls in few requests."""

from __future__ import annotations

import threading
import time
from collections import deque
from collections.abc import Iterable
from contextlib import suppress
from typing import TYPE_CHECKING, Any
from xml.parsers.expat import ExpatError
from xmlrpc.client import Fault

from ._arguments import Duration, T, to_seconds
from ._calls import WRITES, Call
from ._connection import EXCHANGE_ERRORS, Status
from ._errors import DEFINITE, DefiniteError, IndefiniteError, SynodError, Unavailable
from ._hedging import Hedge
from ._timing import ATTEMPT, HEDGE
from ._values import encode, encode_element

if TYPE_CHECKING:
    from ._calls import Identity
    from ._router import Router


# How many calls of `put_many` and `propose_many` share a request, and the size above which a call is sent alone.
_GROUP, _MAX_SHARED_BYTES = 64, 16 << 10
# A group is also complete once its calls have this size.
_GROUP_BYTES = 1 << 20


class _Group:
    """Independent calls whose first attempts share one `system.multicall`. Each gets its result or error as `answer`.

    A call that the multicall does not settle continues in a thread of its own, so it uses up no other call's timeout.
    """

    def __init__(self, cluster: Router, identity: Identity, timeout: float) -> None:
        self._cluster, self._identity = cluster, identity
        self._until = time.monotonic() + timeout
        # A node responds only when all calls have ended, so a stuck one must leave time for the others' retries.
        self._span = min(ATTEMPT, timeout / 2)
        self.calls: dict[str, Call] = {}
        self._elements: dict[Call, bytes] = {}
        self._bytes = 0

    def accepts(self, name: str) -> bool:
        """The calls of a group take effect in any order, so each must have another key or instance."""
        return len(self.calls) < _GROUP and self._bytes < _GROUP_BYTES and name not in self.calls

    def add(self, name: str, call: Call) -> None:
        self.calls[name] = call
        try:
            element = encode_element(call.method, call.params(self._span), not self._elements)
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

    def _send_together(self, elements: dict[Call, bytes]) -> None:
        cluster, address = self._cluster, self._cluster._order(None)[0]
        body = encode("system.multicall", [[]]).replace(b"<data>", b"<data>" + b"".join(elements.values()))
        hedge = Hedge(cluster, address, self._identity, min(HEDGE, self._span / 2))
        try:
            response = cluster._exchange(address, body, time.monotonic() + self._span, False, self._identity, hedge)
            results = self._unwrap(response, len(elements))
        except EXCHANGE_ERRORS as error:
            is_refused = isinstance(error, Status) and 400 <= error.args[0] < 500
            if is_refused or (isinstance(error, Fault) and error.faultCode in DEFINITE):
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

    def _send_alone(self, call: Call) -> None:
        try:
            self._cluster._ask(call.method, (), timeout=self._until - time.monotonic(), identity=self._identity, resumed=call)
        except SynodError as error:
            call.answer = error


def call_many(
    cluster: Router,
    method: str,
    pairs: list[tuple[str, Any]],
    options: dict[str, Any],
    timeout: Duration | None,
    identity: Identity | None,
) -> list[Any]:
    """The result or error of one call for each name and value."""
    cluster._mind_fork()
    identity = identity or cluster._identity
    calls: list[Call] = []
    unsent = deque(pairs)
    # A call with an unknown outcome could still take effect after a later one for its name.
    in_doubt: set[str] = set()
    while unsent:
        group, clients = _Group(cluster, identity, to_seconds(cluster.timeout if timeout is None else timeout)), {}
        while unsent and group.accepts(str(unsent[0][0])):
            name, value = unsent.popleft()
            client = cluster._client() if method in WRITES and str(name) not in in_doubt else None
            args = (value, name) if method == "propose" else (name, value)
            call = Call(method, args, {**options, "request": client.next()} if client else options)
            calls.append(call)
            if str(name) in in_doubt:
                call.answer = Unavailable(f"an earlier call for {name!r} has an unknown outcome; nothing was sent; retry")
            else:
                group.add(str(name), call)
                clients[call] = client
        with cluster._probing():
            group.run()
        for name, call in group.calls.items():
            if isinstance(call.answer, IndefiniteError):
                in_doubt.add(name)
            elif client := clients[call]:
                cluster._give_back(client)
        if all(isinstance(call.answer, (Unavailable, IndefiniteError)) for call in group.calls.values()):
            break
    results = [call.answer for call in calls]
    results += [Unavailable("no node served the preceding calls; nothing was sent; retry") for _ in unsent]
    return results


def raise_for_errors(results: Iterable[T | SynodError]) -> list[T]:
    """Returns the results of `put_many` or `propose_many` if all calls succeeded, and otherwise raises as these methods do.

    If no call had an effect, the error has the class of the first one. Otherwise it is an `IndefiniteError`. Its attribute
    `results` has the result or the error of each call, and its `request` is None unless a write's outcome is unknown.
    """
    rows = list(results)
    errors = [row for row in rows if isinstance(row, SynodError)]
    if not errors:
        return [row for row in rows if not isinstance(row, SynodError)]
    cause = next((error for error in errors if isinstance(error, IndefiniteError)), errors[0])
    kind = type(cause) if len(errors) == len(rows) else IndefiniteError
    others = "" if len(errors) == len(rows) else ", and the others took effect"
    text = f"{len(errors)} of {len(rows)} calls failed{others} (see the attribute results); one error: {cause.message}"
    error = kind(text, cause.code, cause.request)
    error.results = rows
    raise error from cause
