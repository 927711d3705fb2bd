"""Leases: what lasts for a TTL, and is renewed in the background."""

from __future__ import annotations

import os
import threading
import time
from contextlib import suppress
from typing import TYPE_CHECKING, Any

from ._arguments import Duration, to_seconds
from ._errors import Cancelled, SynodError, is_outage
from ._router import Background
from ._timing import GRACE, IDLE_REFRESH, REFRESH, join, lease_time
from ._waits import Wait, Waiter

if TYPE_CHECKING:
    from ._calls import Identity
    from ._cluster import Cluster


# The longest that a renewal thread sleeps without checking the lease clock: sleeping does not count a suspension.
_LEASE_TICK = 0.5


class Lease:
    """One grant of a lock, or one opening of a session, in one process. It is renewed in the background."""

    def __init__(self, cluster: Cluster, ttl: float, session: Lease | None = None) -> None:
        self.ttl, self._cluster, self.session = ttl, cluster, session
        self.identity: Identity = session.identity if session else cluster._identity
        self._process, self.thread = os.getpid(), threading.current_thread()
        # The token or the session ID, until it is released.
        self.number: int | None = None
        # The method that renews it, and its arguments.
        self.renewal: tuple[Any, ...] = ()
        self.until = 0.0
        self.why: str | None = None
        self.over = threading.Event()
        self._waiter = Waiter(cluster, outlasts_close=True)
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
        if not self.why and lease_time() >= self.until:
            self.why = f"it could not be renewed within {self.ttl} s"
        return self.identity.replaced or self.why

    def is_needed(self) -> bool:
        """Whether it is still worth renewing."""
        return not self._is_given_up or self in self._cluster._leases_in_blocks()

    def remaining(self) -> float:
        return max(0.0, self.until - lease_time())

    def renew(self, wait: Wait | None = None) -> None:
        """Sends a renewal, within the remaining TTL. A new grant has no known expiry, and gets a whole TTL."""
        begun, lease = lease_time(), self.remaining() or self.ttl
        timeout = min(to_seconds(self._cluster.timeout), lease)
        self._cluster._ask(self.renewal[0], self.renewal[1:], timeout=timeout, lease=lease, identity=self.identity, wait=wait)
        self.until = begun + self.ttl

    def begin(self) -> None:
        self._renewer = Background(target=self._keep, daemon=True)
        self._cluster._renewed.add(self)
        self._renewer.start()

    def stop_renewing(self, timeout: float = GRACE) -> None:
        # A signal handler may have interrupted this thread inside `set`, which is not reentrant.
        if not self._is_stopped:
            self._is_stopped = True
            self._waiter.cancel.set()
        if self._renewer:
            join(self._renewer, timeout)

    def enter_block(self) -> None:
        """Exempts the lease and its session from `Cluster.close`, and resumes the renewals that an earlier `close` stopped."""
        with self._cluster._guard:
            self.has_block, self.thread = True, threading.current_thread()
        for lease in (self.session, self):
            if lease and lease._is_stopped and not lease.loss():
                lease.stop_renewing()
                with self._cluster._guard:
                    if lease._is_stopped:
                        lease._waiter, lease._is_stopped = Waiter(self._cluster, outlasts_close=True), False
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
            self._renew_until_lost(Wait(self._waiter, None))
        self._cluster._renewed.discard(self)

    def _renew_until_lost(self, wait: Wait) -> None:
        cluster, due, probe = self._cluster, self._renewal_time(), None
        while not self._waiter.cancel.wait(max(0.0, min(_LEASE_TICK, due - lease_time()))) and not self.lapse():
            wait.check()
            if not self.is_needed():
                return
            # All members may be replaced between two renewals. Repeating a wrong secret gets this address blocked.
            is_stale = time.monotonic() >= cluster._refresh_at + IDLE_REFRESH - REFRESH
            if is_stale and not (probe and probe.is_rejected) and cluster._claim_refresh():
                probe = cluster._probe(cluster._order(None)[0], cluster._identity)
            if lease_time() < due:
                continue
            try:
                self.renew(wait)
                due = self._renewal_time()
            except Cancelled:
                raise
            except SynodError as error:
                if not is_outage(error):
                    self.end(str(error))
                due = lease_time() + min(0.2, self.ttl / 10)


class Renewed:
    """What lasts for a time to live, and is renewed in the background."""

    def __init__(self, cluster: Cluster, ttl: Duration) -> None:
        self.ttl, self._cluster = to_seconds(ttl, "ttl"), cluster
        self._was_entered = False

    def __bool__(self) -> bool:
        """Whether it has begun; `is_lost` says whether it still lasts. Raises `ValueError` before it is first entered."""
        self._check_entered()
        return self._lease.has_begun

    def _check_entered(self) -> None:
        if not self._was_entered:
            raise ValueError(
                f"{self!r} was never entered, so nothing has happened: use 'with' to enter it, or 'is None' to test for it"
            )

    @property
    def _lease(self) -> Lease:
        raise NotImplementedError

    @property
    def is_lost(self) -> bool:
        """Whether it is no longer certain that it lasts."""
        return self._lease.loss() is not None

    def wait_until_lost(self, timeout: Duration | None = None) -> bool:
        """Returns True once it is lost, released or closed, or False after `timeout` seconds.

        After `Cluster.close` it also returns True in a running `with` block. The block then stays renewed, but counts as
        lost: it ends with `LockLost` or `SessionLost`.
        """
        lease, wait = self._lease, Wait(Waiter(self._cluster), timeout, "timeout")
        while not lease.loss():
            lease.give_up_if_closed()
            if lease.loss() or not wait.left():
                break
            lease.over.wait(min(_LEASE_TICK, wait.left(), lease.remaining(), (lease.session or lease).remaining()))
        return lease.loss() is not None
