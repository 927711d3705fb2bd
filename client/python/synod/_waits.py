"""Waits that last through outages, until their deadline or their cancellation."""

from __future__ import annotations

import logging
import threading
import time
from collections.abc import Callable
from typing import TYPE_CHECKING, Any

from ._arguments import Duration, T, expect, to_seconds
from ._connection import TlsMismatch
from ._errors import Cancelled, SynodError, is_outage
from ._timing import GRACE, PAUSE

if TYPE_CHECKING:
    from ._router import Router


# A wait reports an outage once its attempts have failed for this long, so that an ordinary failover is not reported.
_OUTAGE = 1.0


class Waiter:
    """What the waits of one watch, observer or acquisition share: what ends them, and whether they have lost the cluster."""

    def __init__(
        self,
        cluster: Router,
        cancel: threading.Event | None = None,
        on_connection: Callable[[bool], object] | None = None,
        *,
        outlasts_close: bool = False,
        task_cancel: threading.Event | None = None,
    ) -> None:
        expect(not cancel or hasattr(cancel, "is_set"), "cancel", "a threading.Event", cancel)
        expect(not on_connection or callable(on_connection), "on_connection", "a function", on_connection)
        self.cluster, self.cancel, self._on_connection = cluster, cancel or threading.Event(), on_connection
        self._task_cancel = task_cancel
        self._closings = None if outlasts_close else cluster._closings
        self._failing_since: float | None = None
        self.is_connected = True

    def check(self) -> None:
        if self.cancel.is_set() or (self._task_cancel and self._task_cancel.is_set()):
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


class Wait:
    """Repeats calls through outages, for `duration` or forever, until it is cancelled."""

    def __init__(self, waiter: Waiter, duration: Duration | None, name: str = "wait") -> None:
        self.waiter, cluster = waiter, waiter.cluster
        seconds = None if duration is None else to_seconds(duration, name)
        self._ends = time.monotonic() + (float("inf") if seconds is None else max(0.0, seconds))
        # No call lasts beyond this time. A wait of zero is an ordinary call.
        self.limit = self._ends + (GRACE if seconds is None or seconds > 0 else to_seconds(cluster.timeout))

    def left(self) -> float:
        return max(0.0, self._ends - time.monotonic())

    def check(self) -> None:
        self.waiter.check()

    def retry(self, step: Callable[..., T], *args: Any, **options: Any) -> T:
        """Returns the first result of `step`, or raises its last error."""
        while True:
            self.check()
            try:
                return step(*args, **options)
            except SynodError as error:
                # If no node has ever responded, the addresses are more likely wrong than the cluster is down.
                is_misconfigured = not self.waiter.cluster._has_responded or isinstance(error.__cause__, TlsMismatch)
                if is_misconfigured or not is_outage(error) or not self.left():
                    raise
            self.waiter.cancel.wait(min(4 * PAUSE, self.left()))
