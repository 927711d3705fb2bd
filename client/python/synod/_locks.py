"""Locks and barriers."""

from __future__ import annotations

import os
import threading
import time
from collections.abc import Sequence
from contextlib import suppress
from typing import TYPE_CHECKING, Any

from ._arguments import Duration, expect, to_ms, to_seconds
from ._errors import DefiniteError, Fenced, IndefiniteError, LockBusy, LockLost, OtherCluster, SynodError, Unavailable, is_outage
from ._grants import BLOCKS, Block, Grant, caller
from ._leases import Renewed
from ._router import Background
from ._settings import own_name
from ._tasks import current_task, is_cancellation, run_step
from ._timing import GRACE, PAUSE
from ._waits import Wait, Waiter
from ._writes import with_life

if TYPE_CHECKING:
    from typing_extensions import Self

    from ._cluster import Cluster
    from ._sessions import Session


# How long a place in a lock's queue, and the first grant, outlive a program that was killed.
_PLACE = 5.0
# How often an acquisition that waits for its object's turn checks whether it was cancelled.
_TURN_TICK = 0.1


class Lock(Renewed):
    """A lock, which is held during a `with` or `async with` block and renewed in the background.

        with cluster.lock("nightly", ttl=10):
            cluster.kv.put("state", "new")

    A program that was stopped for too long loses its lock without noticing. So the lock fences the block's writes to keys,
    files and queues: once it is lost, they raise `Fenced`. That holds in the block's thread or task, on the lock's cluster,
    until the release, and unless a write passes `fence=False`. Elsewhere, pass `fence=lock`. Other programs can be given
    `lock.token`. In a long block, call `lock.check()` now and then. If the lock was not held to the end, the block ends
    with `LockLost`.

    The object has at most one grant at a time, which any thread may use and release. A second `acquire` waits for that
    release, as with `threading.Lock`. So the holders of a shared lock or a semaphore need an object each.

    A forked child may pass its parent's token as a fence, but does not hold, renew or release that grant.
    """

    _method = "lock.acquire"
    _fences_block = True
    # Whether a second acquisition waits for the first one's release. Otherwise it raises.
    _takes_turns = True
    # The holder of a lock may have kept no reference to it.
    _outlives_object = True

    def __init__(
        self,
        cluster: Cluster,
        name: str,
        ttl: Duration,
        wait: Duration | None,
        owner: str,
        share: dict[str, Any] | None = None,
        session: Session | None = None,
    ) -> None:
        super().__init__(cluster, ttl)
        self.name, self.owner, self.wait = name, owner, None if wait is None else to_seconds(wait, "wait")
        expect(session is None or hasattr(session, "_lease"), "session", "a Session", session)
        self._share, self._session = share or {}, session
        self._default_owner = own_name()
        self._cancel = threading.Event()
        # By process ID, because a fork may copy a mutex while it is held.
        self._turns: dict[int, threading.Lock] = {}
        self._grant = Grant(self)
        self._block: Block | None = None

    def __repr__(self) -> str:
        return f"{type(self).__name__}({self.name!r}, token={self._grant.number})"

    @property
    def _lease(self) -> Grant:
        return self._grant

    def _not_acquired(self) -> ValueError:
        return ValueError(f"lock {self.name!r} is not acquired: use 'with', or acquire()")

    @property
    def token(self) -> int:
        """The number of this grant. It only grows from one holder to the next."""
        token = self._lease.number
        if token is None:
            raise self._not_acquired()
        return token

    @property
    def is_lost(self) -> bool:
        """Whether it is no longer certain that it lasts."""
        return super().is_lost

    def check(self) -> None:
        """Raises `LockLost` if the lock is lost."""
        self._raise_if(self._lease.loss())

    def _raise_if(self, loss: str | None) -> None:
        if loss:
            raise LockLost(f"lock {self.name!r} is lost: {loss}; another client may hold it; release it, and acquire it again")

    def cancel(self) -> None:
        """Makes all present and future waits of this object leave the queue and raise `Cancelled`. Held grants stay."""
        self._cancel.set()

    def acquire(self) -> Self:
        """Takes the lock, and keeps it until `release`, or the end of this thread's next `with` block on it.

        Raises `LockBusy` when the time to wait is over, or `Unavailable` or `IndefiniteError` during an outage.
        """
        grant = self._acquire()
        # A block that has released its grant continues with this one.
        if (block := self._enclosing_block()) and block.is_of_caller():
            grant.enter_block()
            block.grant = grant
        return self

    def _acquire(self, task_cancel: threading.Event | None = None) -> Grant:
        expect(self.name is not None, "name", "a string", self.name)
        wait = Wait(Waiter(self._cluster, self._cancel, task_cancel=task_cancel), self.wait)
        grant = Grant(self, self._session._lease if self._session is not None else None)
        self._take_turn(grant, wait)
        try:
            if self.owner == self._default_owner:
                self.owner = self._default_owner = own_name()  # It changes with a fork.
            # Other threads must see neither the former grant, nor this one before it is complete.
            self._grant, self._was_entered = Grant(self), True
            grant.client, grant.closings = self._cluster._client(), self._cluster._closings
            wait.retry(self._request, grant, self._session.id if self._session is not None else None, wait)
            grant.begin()
            self._grant = grant
        except BaseException as error:
            grant.end("it was not acquired")
            try:
                if grant.may_exist:
                    self._withdraw(grant, min(GRACE, wait.limit - time.monotonic()))
            finally:
                grant.pass_turn()
            if grant.may_exist and isinstance(error, SynodError) and is_outage(error):
                text = f"the wait for {self.name!r} ended in an outage; if it was granted, that grant is released or expires"
                raise IndefiniteError(f"{text}: {error.message.partition('; ')[0]}", error.code, error.request) from error
            raise
        return grant

    def _take_turn(self, grant: Grant, wait: Wait) -> None:
        """Waits until this object has no other grant, and no other acquisition is under way."""
        turn = self._turns.setdefault(os.getpid(), threading.Lock())
        is_free = turn.acquire(blocking=False)
        if not is_free and not self._takes_turns:
            raise ValueError(f"{self!r} is already acquired; create another object for each job or party")
        held = self._grant
        if not is_free and held.number is not None and held.caller is caller() and (held.has_block or held.loss()):
            raise self._not_reentrant()
        while not is_free:
            wait.check()
            if not wait.left():
                raise self._in_vain("another user of this object")
            is_free = turn.acquire(timeout=min(_TURN_TICK, wait.left()))
        grant.turns.append(turn)

    def _not_reentrant(self) -> ValueError:
        return ValueError(f"{self!r} is already acquired by this caller, and is not reentrant: release it first")

    def _in_vain(self, holder: str) -> LockBusy:
        return LockBusy(f"lock {self.name!r} is still held by {holder} after {self.wait} s; retry")

    def _request(self, grant: Grant, session: int | None, wait: Wait) -> None:
        """Polls until the lock is granted and renewed. Each request of a client continues its earlier ones."""
        holder = "another client"
        while True:
            wait.check()
            if self._session is not None and grant.session:
                self._session._raise_if(grant.session.loss())
            left = wait.left()
            # The last one waits no longer than it may.
            args = (self.name, self.owner, to_ms(min(self.ttl, _PLACE)), to_ms(_PLACE if left >= 1 else left))
            options = with_life(session=session, **self._share)
            if left:
                options["deadline_ms"] = 1000
            existed, grant.may_exist = grant.may_exist, True
            try:
                answer = self._send(grant, self._method, args, options, wait)
            except (DefiniteError, TypeError, ValueError, OverflowError):
                grant.may_exist = existed
                raise
            # An answer without a holder is from a moment when there was none, or none was known.
            holder = repr(answer["holder"]) if "holder" in answer else holder
            if answer["granted"]:
                grant.renewal = ("lock.renew", self.name, self.owner, int(answer["token"]), to_ms(self.ttl))
                # That grant was short, and is of an unknown age. It may have ended before its answer came.
                with suppress(Fenced):
                    grant.renew(wait)
                    if grant.remaining():
                        grant.number, grant.item = int(answer["token"]), answer.get("item")
                        return
            elif not left:
                grant.may_exist = False
                raise self._in_vain(holder)

    def _send(
        self, grant: Grant, method: str, args: Sequence[Any], options: dict[str, Any], wait: Wait | None = None
    ) -> dict[str, Any]:
        # In a wait, a healthy node takes up to 1.5 s to respond.
        timeout = to_seconds(self._cluster.timeout) + (1.5 if wait else 0.0)
        options = {"request": options.get("request") or grant.client.next(), **options}
        answer: dict[str, Any] = self._cluster._ask(
            method, args, options, timeout=timeout, identity=grant.identity, wait=wait
        ).answer
        return answer

    def _withdraw(self, grant: Grant, timeout: float, token: int | None = None) -> None:
        """Leaves the queue, and releases what was granted. After `timeout` it continues in the background.

        What is bound to a session never expires by itself, so it is retried for as long as the session lasts.
        """

        def run(token: int | None) -> None:
            while True:
                try:
                    # A release without a token could end the grant of another client with the same owner name.
                    if token is None:
                        token = self._send(grant, self._method, (self.name, self.owner, 1000, 0), self._share).get("token")
                    if token is not None:
                        self._send(grant, "lock.release", (self.name, self.owner, token), {})
                    return
                except SynodError as error:
                    if not is_outage(error) or not grant.session or grant.session.lapse():
                        return
                time.sleep(4 * PAUSE)

        thread = Background(target=run, args=(token,), daemon=True)
        # No thread can start at interpreter shutdown, when all leases are about to expire anyway.
        with suppress(RuntimeError):
            thread.start()
            thread.join(timeout)

    def release(self) -> None:
        """Lets go of the lock. Raises `LockLost` if it was lost before.

        Raises `Unavailable` or `IndefiniteError` if the cluster does not confirm the call.
        """
        self._release(self._grant)

    def _release(self, grant: Grant) -> None:
        self._end(grant, "lock.release", self.name, self.owner)
        self._cluster._give_back(grant.client)

    def _end(self, grant: Grant, method: str, *args: str) -> tuple[int, str]:
        """Ends the grant by this method, whose last argument is the token. Returns the token and the request ID."""
        token = grant.take_token()
        if token is None:
            raise self._not_acquired()
        request = grant.client.next()
        try:
            loss = grant.end("it was released")
            if loss and grant.session and not grant.session.lapse():
                self._withdraw(grant, 0.0, token)
            self._raise_if(loss)
            self._send(grant, method, (*args, token), {"request": request})
        except (Fenced, OtherCluster) as error:
            raise LockLost(f"lock {self.name!r} was lost: {error}", error.code) from error
        except (Unavailable, IndefiniteError) as error:
            if grant.session:
                grant.client = self._cluster._client()  # The outcome of the failed request must stay on record.
                self._withdraw(grant, 0.0, token)
            text = f"{method} of {self.name!r} is unconfirmed, so the grant may last until its TTL or session ends"
            raise type(error)(f"{text}: {error}", error.code, error.request) from error
        finally:
            grant.pass_turn()
        return token, request

    def __enter__(self) -> Self:
        grant = self._grant
        # In `with lock.acquire():` the caller holds it already.
        if grant.number is None or grant.caller is not caller() or grant.is_inherited or grant.has_block:
            grant = self._acquire()
        self._enter_block(Block(grant))
        return self

    def __exit__(self, kind: type[BaseException] | None, *_: object) -> None:
        self._end_block(self._leave_block(kind), kind, threading.Event())

    async def __aenter__(self) -> Self:
        if self._is_held_by_task():
            raise self._not_reentrant()
        cancel = threading.Event()
        self._enter_block(Block(await run_step(lambda: self._acquire(cancel), cancel, self._release), current_task()))
        return self

    async def __aexit__(self, kind: type[BaseException] | None, *_: object) -> None:
        grant, cancel = self._leave_block(kind), threading.Event()
        if is_cancellation(kind):
            cancel.set()
        await run_step(lambda: self._end_block(grant, kind, cancel), cancel)

    def _is_held_by_task(self) -> bool:
        """Whether the calling task would wait for its own grant."""
        held, block = self._grant, self._enclosing_block()
        if held.number is None:
            return False
        if block and block.grant is held:
            return block.task is current_task()
        return held.caller is caller() and not held.has_block

    def _enter_block(self, block: Block) -> None:
        block.grant.enter_block()
        self._block = block
        # A task that has outlived a block of this lock now has a grant of its own.
        outer = [other for other in BLOCKS.get() if not (other.has_ended and other.grant.is_of_same_lock(block.grant))]
        BLOCKS.set((*outer, block))

    def _enclosing_block(self) -> Block | None:
        own = [block for block in BLOCKS.get() if block.grant.holder() is self and not block.has_ended]
        return own[-1] if own else None

    def _leave_block(self, kind: type[BaseException] | None) -> Grant:
        """Returns the grant of the block that ends. The block may have released it, and the object may have another."""
        # A block can end in another thread than it began in, as a generator's does.
        block = self._enclosing_block() or self._block or Block(self._grant)
        block.end(has_failed=kind is not None)
        BLOCKS.set(tuple(other for other in BLOCKS.get() if not other.has_ended))
        return block.grant

    def _end_block(self, grant: Grant, kind: type[BaseException] | None, task_cancel: threading.Event) -> None:
        if grant.number is None or grant.is_inherited:
            return
        try:
            self._conclude(grant, kind, task_cancel)
        except SynodError:
            # The error of the block says more.
            if kind is None:
                raise

    def _conclude(self, grant: Grant, kind: type[BaseException] | None, task_cancel: threading.Event) -> None:
        """Ends the grant of a block, which has raised an exception of this kind if there is one."""
        self._release(grant)
