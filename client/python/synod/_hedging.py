"""Finds a healthier node while a call waits for a slow one."""

from __future__ import annotations

import socket
import threading
import time
from typing import TYPE_CHECKING, Any

from ._arguments import to_ms
from ._calls import Identity
from ._connection import EXCHANGE_ERRORS, is_rejection
from ._errors import Cancelled
from ._settings import Address
from ._timing import ATTEMPT, MARGIN
from ._values import encode

if TYPE_CHECKING:
    from ._router import Router
    from ._waits import Wait


# Between the probes of a healthy node at which a call is waiting.
_PROBE_INTERVAL = 0.5
# How often a waiting call checks its pending probes.
_PROBE_TICK = 0.02
# What a probe has shown of a node, from worst to best: nothing, a local read, a linearizable read.
_SILENT, _RESPONSIVE, _CURRENT = range(3)


class Probe:
    """A background health check of one node, shared by concurrent calls."""

    def __init__(self, cluster: Router, address: Address, identity: Identity) -> None:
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
        """Like `Hedge.check`, for the probe's own calls."""
        if self.is_cancelled:
            raise Cancelled("no call needs this probe")
        return _PROBE_TICK

    def _run(self, cluster: Router, address: Address, identity: Identity) -> None:
        def read(**options: Any) -> Any:
            message = encode("cluster.members", [options])
            return cluster._exchange(address, message, self.started + ATTEMPT, False, identity, self, self._pool)

        try:
            members = read(read="local")["members"]
            self.health = _RESPONSIVE
            # The only known node may be partitioned, so that no call succeeds and discovers the others.
            cluster._learn(address, identity, members, is_current=False)
            members = read(deadline_ms=to_ms(ATTEMPT - MARGIN))["members"]
            self.health = _CURRENT
            cluster._failed_at.pop(address, None)
            cluster._learn(address, identity, members, is_current=True)
        except Cancelled:
            pass
        except (*EXCHANGE_ERRORS, ValueError) as error:
            if is_rejection(error):
                self.health, self.is_rejected = _RESPONSIVE, True
            else:
                cluster._failed_at[address] = time.monotonic()
        finally:
            self.is_done = True


class Hedge:
    """Abandons a slow attempt once another node proves healthier.

    After `delay` it probes the attempt's node, and the others if that probe is slow too. Racing probes instead of copies
    of the call distinguishes a hung or partitioned node from a long poll or an expensive call, and does not multiply
    the writes of an overloaded cluster. It runs on the caller's thread, so a prompt response costs no thread.
    """

    def __init__(self, cluster: Router, address: Address, identity: Identity, delay: float, wait: Wait | None = None) -> None:
        self._wait = wait
        self._cluster, self._address, self._identity, self._delay = cluster, address, identity, delay
        self._due = time.monotonic() + delay
        self._own: Probe | None = None
        self._others: dict[Address, Probe] = {}
        self._behind_since: float | None = None
        self.winner: Address | None = None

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
                identity = self._identity if self._identity.id else Identity()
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
