"""Elections among clients."""

from __future__ import annotations

import threading
from collections.abc import Callable, Iterator
from functools import partial
from typing import TYPE_CHECKING, Any

from ._arguments import Duration, to_ms
from ._timing import POLL
from ._waits import Wait, Waiter

if TYPE_CHECKING:
    from ._cluster import Cluster
    from ._locks import Lock


class Election:
    """An election among clients: the one that holds the lock of this name leads.

    with cluster.election("scheduler").campaign("host-1") as leadership:
        ...
    """

    def __init__(self, cluster: Cluster, name: str, ttl: Duration) -> None:
        self.name, self._cluster, self._ttl = name, cluster, ttl

    def campaign(self, candidate: str | None = None, *, wait: Duration | None = None) -> Lock:
        """Leads during a `with` block, once no other candidate does. What it gives is a `Lock`."""
        return self._cluster.lock(self.name, self._ttl, wait=wait, owner=candidate)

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
        return self._leaders(Wait(Waiter(self._cluster, cancel, on_connection), None))

    def _leaders(self, wait: Wait) -> Iterator[str | None]:
        ask = partial(self._cluster._ask, identity=self._cluster._identity, wait=wait)
        answer: dict[str, Any] = wait.retry(ask, "election.leader", (self.name,)).answer
        while True:
            wait.waiter.report(True)
            yield answer.get("leader")
            token = answer.get("token", 0)
            while answer.get("token", 0) == token:
                answer = wait.retry(ask, "election.observe", (self.name, int(token), to_ms(POLL)), poll=POLL).answer
                if answer.get("token", 0) == token:
                    # A partitioned node also reports no change.
                    answer = wait.retry(ask, "election.leader", (self.name,)).answer
