"""Sessions."""

from __future__ import annotations

import os
import threading
from typing import TYPE_CHECKING

from ._arguments import Duration, to_ms
from ._errors import IndefiniteError, OtherCluster, SessionLost, SynodError, Unavailable
from ._leases import Lease, Renewed
from ._tasks import run_step
from ._timing import lease_time

if TYPE_CHECKING:
    from typing_extensions import Self

    from ._cluster import Cluster


class Session(Renewed):
    """A session, which is open during a `with` or `async with` block, and renewed in the background.

        with cluster.session(ttl=10) as session:
            cluster.kv.put("workers/7", "here", session=session)

    What is bound to it ends with the block. If the program dies, or cannot reach the cluster for `ttl` seconds, it ends
    by itself. In a long block, call `session.check()` now and then. A forked child neither renews nor closes it.
    """

    def __init__(self, cluster: Cluster, ttl: Duration, name: str) -> None:
        super().__init__(cluster, ttl)
        self.name, self._process = name, os.getpid()
        self._last = Lease(cluster, self.ttl)
        # By process ID, from the start of `open`, so that only one thread opens it.
        self._opened: dict[int, Lease] = {}

    @property
    def _lease(self) -> Lease:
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
        lease, begun = Lease(self._cluster, self.ttl), lease_time()
        if self._opened.setdefault(os.getpid(), lease) is not lease:
            raise ValueError(f"session {self.name!r} is already open; create another Session")
        try:
            lease.number = int(self._cluster._write("session.open", (to_ms(self.ttl), self.name), identity=lease.identity)["id"])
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

    def __enter__(self) -> Self:
        # In `with session.open():` it is open already.
        is_open = self._last.thread is threading.current_thread() and self._opened.get(os.getpid()) is self._last
        if not is_open or self._last.has_block:
            self.open()
        self._last.enter_block()
        return self

    def __exit__(self, kind: type[BaseException] | None, *_: object) -> None:
        # A child leaves its parent's block alone, even if it has had a session of its own since the fork.
        if self._last.is_inherited or (self._last.number is None and self._process != os.getpid()):
            return
        try:
            self.close()
        except SynodError:
            # The error of the block says more.
            if kind is None:
                raise

    async def __aenter__(self) -> Self:
        await run_step(self.open, undo=Session.close)
        self._last.enter_block()
        return self

    async def __aexit__(self, kind: type[BaseException] | None, *_: object) -> None:
        await run_step(lambda: self.__exit__(kind))
