"""The time limits that several modules share, and the clock of leases."""

from __future__ import annotations

import threading
import time
from contextlib import suppress

# How long one node is given: a few times what an election takes. Then another one is asked.
ATTEMPT = 3.0
# How much earlier the node itself gives up, so that it can say what became of the call.
MARGIN = 1.0
# Between two rounds of nodes that answer at once that they cannot.
PAUSE = 0.05
# How long a watch stays with a node that tells nothing: it may be cut off from the others.
POLL = 5.0
# How long a call waits for its node before it probes for a better one.
HEDGE = 0.2
# How long a wait may take beyond its deadline or cancellation, to confirm its result or leave the queue.
GRACE = 3.0
# The age at which the member list is read again: after a call, and while a lease is held.
REFRESH, IDLE_REFRESH = 1.0, 3.0


def lease_time() -> float:
    """Seconds on a clock that keeps running while this machine is suspended, as the cluster's does.

    `time.monotonic` stops on Linux and macOS. On macOS, which has no CLOCK_BOOTTIME, CLOCK_MONOTONIC does not.
    """
    clock = getattr(time, "CLOCK_BOOTTIME", getattr(time, "CLOCK_MONOTONIC", None))
    return time.monotonic() if clock is None else time.clock_gettime(clock)


def join(thread: threading.Thread, timeout: float = GRACE) -> None:
    """Waits for a thread, unless it is the calling one or has not started.

    The wait is bounded, because the thread may need a mutex that the caller held when a signal handler interrupted it.
    """
    with suppress(RuntimeError):
        thread.join(timeout)
