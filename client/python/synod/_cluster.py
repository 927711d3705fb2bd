"""The client: its settings, and the entry to every service."""

from __future__ import annotations

import os
import ssl
import threading
import time
from base64 import b64encode
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import TYPE_CHECKING, Any, Literal, NamedTuple, overload

from ._arguments import Duration, Pairs, as_cursor, as_list, as_pairs, expect, to_ms
from ._barriers import Barrier
from ._batches import call_many, raise_for_errors
from ._board import Board
from ._calls import FENCED, TAKING, WRITES, Call
from ._elections import Election
from ._environment import connection_settings, inherited_fence, secret_from_environment
from ._errors import DefiniteError, SynodError
from ._fences import with_fences
from ._files import Files
from ._keys import Keys
from ._locks import Lock
from ._queues import Queue
from ._router import Router
from ._services import Service
from ._sessions import Session
from ._settings import Address, credentials_in, own_name, tls_context
from ._timing import ATTEMPT, GRACE
from ._waits import Wait, Waiter
from ._watches import Watch
from ._writes import with_life

if TYPE_CHECKING:
    from typing_extensions import Self

    from ._calls import Identity
    from ._leases import Lease


class Decision(NamedTuple):
    """The result of `propose`: the value that is permanently chosen, and its ballot.

    `outcome` is 'yours' if it is the value that was proposed, and else "another's".
    """

    value: Any
    outcome: str
    ballot: str

    def __bool__(self) -> bool:
        raise ValueError("a decision is neither true nor false: write decision.outcome == 'yours', or 'decision is not None'")


class Cluster(Router):
    """A cluster, by the addresses of some of its nodes: `HOST:PORT`, `unix:PATH` or a URL. The others are learned from those.

    The attributes `kv`, `files` and `board` have the methods of `Keys`, `Files` and `Board`.

    `user` and `secret` are what `synod credentials add` made; the secret may be in the variable SYNOD_SECRET, or
    else in the file named by SYNOD_SECRET_FILE.

    With `ca`, TLS is spoken: it is a file with the authorities that the nodes' certificates come from, or an
    `ssl.SSLContext`. `timeout` is that of all calls that are given none.
    """

    #: The timeout of all calls that are given none, in seconds.
    timeout: float

    def __init__(
        self,
        addresses: str | Iterable[str],
        *,
        user: str | None = None,
        secret: str | None = None,
        ca: str | os.PathLike[str] | ssl.SSLContext | None = None,
        timeout: Duration = 10.0,
    ) -> None:
        given = addresses.split(",") if isinstance(addresses, str) else as_list(addresses, "addresses")
        for text in given:
            expect(isinstance(text, str), "each of addresses", "a string such as '127.0.0.1:8000'", text)
        given = [text.strip() for text in given]
        expect(ca is None or isinstance(ca, (str, bytes, os.PathLike, ssl.SSLContext)), "ca", "a path or an SSLContext", ca)
        nodes = [Address.of(text, ca is not None) for text in given]
        if not nodes:
            raise ValueError("expected at least one node address, such as '127.0.0.1:8000'")
        for name, password in credentials_in(given):
            if user not in (None, name) or (password is not None and secret not in (None, password)):
                raise ValueError("the addresses, user= and secret= have different credentials; give them once")
            user, secret = name, secret if password is None else password
        head = ""
        if user is not None:
            secret = secret_from_environment() if secret is None else secret
            if secret is None:
                raise ValueError(f"missing secret for {user!r}: pass secret= or set SYNOD_SECRET or SYNOD_SECRET_FILE")
            head = f"Authorization: Basic {b64encode(f'{user}:{secret}'.encode()).decode()}\r\n"
        tls = tls_context(ca) if ca is not None or any(node.tls for node in nodes) else None
        super().__init__(nodes, head, tls, timeout)
        # The options with which `synod lock` fences this program's writes.
        self._inherited_fence: dict[str, Any] = {}
        # The threads at the end of `with cluster:`.
        self._exiting: set[threading.Thread] = set()
        #: Keys and their values.
        self.kv = Keys(self)
        #: Files of lines.
        self.files = Files(self)
        #: The board, which all nodes show in one order.
        self.board = Board(self)

    @classmethod
    def from_env(cls, *, timeout: Duration = 10.0) -> Self:
        """Connects to the cluster that the `synod` program selects, with the same variables and context file.

        That is the cluster of SYNOD_CONNECT, else of SYNOD_CONTEXT or the default context, else the local lab, whose ports
        begin at SYNOD_BASE_PORT. SYNOD_USER with its secret, SYNOD_TLS_CA and SYNOD_CLIENT_CERT apply too. Reading a context
        needs Python 3.11. Under `synod lock`, writes are fenced by that lock, unless they have a `fence=` of their own.
        """
        addresses, user, ca = connection_settings()
        cluster = cls(addresses, user=user, ca=ca, timeout=timeout)
        cluster._inherited_fence = inherited_fence()
        return cluster

    def __repr__(self) -> str:
        return f"Cluster({[str(node) for node in self._given]})"

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self._exiting.add(threading.current_thread())
        try:
            self.close()
        finally:
            self._exiting.discard(threading.current_thread())

    def close(self) -> None:
        """Closes the connections, ends all watches and waits with `Cancelled`, and stops renewals.

        A lock, item or session whose `with` block is still running stays renewed, and so does the session of such a lock.
        Any other that is not released expires with its TTL. A later call opens new connections.

        `wait_until_lost` returns True instead of raising, also in a running block. The end of `with cluster:` does not
        affect it in the blocks of the same thread.

        A signal handler may call this method.
        """
        self._mind_fork()
        with self._guard:
            # A function's `with cluster:` is no shutdown of its caller's blocks.
            if threading.current_thread() in self._exiting:
                for lease in self._leases_in_blocks(threading.current_thread()):
                    lease.closings += 1
            self._closings, self._refresh_at = self._closings + 1, 0.0
            leases = self._renewed.copy() - self._leases_in_blocks()
            for lease in leases:
                lease.stop_renewing(0.0)
        until = time.monotonic() + GRACE
        for lease in leases:
            lease.stop_renewing(until - time.monotonic())
        self._close_idle()

    def _leases_in_blocks(self, thread: threading.Thread | None = None) -> set[Lease]:
        """The leases of the running `with` blocks, in one thread or in all, and their sessions."""
        blocks = [lease for lease in self._renewed.copy() if lease.has_block and thread in (None, lease.thread)]
        return {kept for lease in blocks for kept in (lease, lease.session) if kept}

    # Calls.

    def call(
        self, method: str, *args: Any, timeout: Duration | None = None, node: str | None = None, fence: Lock | int | None = None
    ) -> Any:
        """Calls any method, and returns what the node answers. `node` is the address of the one to ask, and no other.

        If an answer is lost, reads are sent again, and so are writes that a request id makes safe. Others are not.
        Revisions, versions, tokens and IDs are integers of any size. Writes are fenced like those of `kv`.
        """
        expect(isinstance(method, str), "method", "a string", method)
        expect(node is None or isinstance(node, str), "node", "a string such as '127.0.0.1:8000'", node)
        at = None if node is None else Address.of(node, self._given[0].tls)
        if node is not None and credentials_in([node]):
            raise ValueError("node= takes no user name or secret: pass them to Cluster")
        if method in WRITES:
            return self._write(method, args, timeout=timeout, node=at, fence=fence)
        identity = None
        if method == "system.multicall" and args:
            calls, identity = self._fenced_calls(args[0], fence, timeout)
            args = (calls, *args[1:])
        elif fence is not None and fence is not False:
            raise ValueError(f"{method} takes no fence")
        return self._ask(method, args, timeout=timeout, node=at, identity=identity).answer

    def status(self, *, node: str | None = None) -> dict[str, Any]:
        """How a node is: the one that answers first, or the one at this address."""
        answer: dict[str, Any] = self.call("status", node=node)
        return answer

    def outcome(self, request: str) -> dict[str, Any]:
        """What became of a write: `applied`, and if so `answer`, or `fault_code` and `fault_string`.

        A write that was not applied may still be on its way. To settle it, make it again with the same `request=`.
        """
        answer: dict[str, Any] = self.call("synod.outcome", request)
        return answer

    def propose(self, value: Any, instance: str = "default", *, timeout: Duration | None = None) -> Decision:
        """Proposes a value, and returns the one that is permanently chosen: this one, or an earlier one."""
        answer = self.call("propose", value, instance, timeout=timeout)
        return Decision(answer["value"], answer["outcome"], answer["ballot"])

    @overload
    def propose_many(
        self, proposals: Pairs, *, timeout: Duration | None = None, return_exceptions: Literal[False] = False
    ) -> list[Decision]: ...

    @overload
    def propose_many(
        self, proposals: Pairs, *, timeout: Duration | None = None, return_exceptions: bool
    ) -> list[Decision | SynodError]: ...

    def propose_many(
        self, proposals: Pairs, *, timeout: Duration | None = None, return_exceptions: bool = False
    ) -> list[Decision] | list[Decision | SynodError]:
        """Proposes concurrently, given a dict or pairs of instance and value.

        Order, errors and timeouts are as for `kv.put_many`. Equal values all get 'yours', so each claimant must propose a
        unique value.

            decisions = cluster.propose_many({job: my_name for job in jobs})
            won = [job for job, decision in zip(jobs, decisions) if decision.outcome == "yours"]
        """
        rows = call_many(self, "propose", as_pairs(proposals, "proposals"), {}, timeout, None)
        results = [row if isinstance(row, SynodError) else Decision(row["value"], row["outcome"], row["ballot"]) for row in rows]
        return results if return_exceptions else raise_for_errors(results)

    def decided(self, instance: str = "default", *, linearizable: bool = False, wait: Duration = 0.0) -> Any:
        """The value that was chosen, or None if none was chosen before the call.

        A lab node returns None as long as it has not learned a value, unless `linearizable` is set. `wait` implies
        that, and waits up to this many seconds, at most 60, for a value.
        """
        if not linearizable and not wait:
            return self.call("decided", instance).get("value")
        options = {"read": "linearizable", "deadline_ms": to_ms(ATTEMPT / 2)}
        waiting = Wait(Waiter(self), wait)
        call = waiting.retry(lambda: self._ask("decided", [instance, dict(options)], poll=waiting.left(), wait=waiting))
        return call.answer.get("value")

    def retire(self, prefix: str) -> None:
        """Permanently deletes the instances with this prefix. Later calls for such names raise `Retired`."""
        self.call("retire", prefix)

    def decisions(self, prefix: str = "") -> Iterator[dict[str, Any]]:
        """The decided instances with this prefix, in name order: `instance`, `value` and `ballot`. Fetched as needed.

        Each page holds what the responding node has learned, so the latest decisions may be missing.
        """
        after: dict[str, Any] = {}
        while True:
            page = self.call("decisions", prefix, after)
            yield from page["entries"]
            if not page["more"]:
                return
            after = {"after": page["entries"][-1]["instance"]}

    def lock(
        self,
        name: str,
        ttl: Duration = 10.0,
        *,
        wait: Duration | None = None,
        owner: str | None = None,
        shared: bool = False,
        holders: int | None = None,
        session: Session | None = None,
    ) -> Lock:
        """A lock, to be taken by `with`. It waits for as long as it takes, or for `wait` seconds.

        With `shared`, all that share the lock may hold it at the same time, like the readers of a file; who writes takes it
        without that. With `holders`, that many may hold it at the same time. With `session`, the lock, and the place in its
        queue, end with that session instead of `ttl` seconds after this program.
        """
        share: dict[str, Any] = {"shared": True} if shared else {}
        if holders is not None:
            share["holders"] = holders
        return Lock(self, name, ttl, wait, owner or own_name(), share, session)

    def barrier(
        self, name: str, parties: int, ttl: Duration = 10.0, *, wait: Duration | None = None, owner: str | None = None
    ) -> Barrier:
        """A `with` block that begins when `parties` clients have entered theirs, and ends when all have ended theirs."""
        return Barrier(self, name, ttl, wait, owner or own_name(), {"together": parties})

    def queue(self, name: str) -> Queue:
        """A queue of items, each for one client at a time."""
        return Queue(self, name)

    def session(self, ttl: Duration = 10.0, *, name: str | None = None) -> Session:
        """A session, to be opened by `with`. What is bound to it ends with it, or `ttl` seconds after this program."""
        return Session(self, ttl, name or own_name())

    def election(self, name: str, ttl: Duration = 10.0) -> Election:
        """An election among clients."""
        return Election(self, name, ttl)

    def service(self, name: str) -> Service:
        """Where the instances of a service answer."""
        return Service(self, name)

    def watch(
        self,
        prefix: str = "",
        *,
        also: str | Sequence[str] = (),
        since: str | int | None = None,
        existing: bool = False,
        previous: bool = False,
        idle: Duration | None = None,
        cancel: threading.Event | None = None,
        on_connection: Callable[[bool], object] | None = None,
    ) -> Watch:
        """The changes of all keys that begin like this, from now on, each once and in order.

        Keys that begin like one of `also` are watched, too. With `existing`, the keys that there are come first. With
        `previous`, events have the value that was replaced. `since` goes on from the `position` of an earlier watch, or
        after a counter. With `idle`, the loop ends when nothing has happened for that many seconds.

        During an outage this call waits too, for at most `idle`. Setting `cancel` ends it, like `Watch.cancel` later.
        The waiting thread calls `on_connection(False)` when it has lost the cluster, and `on_connection(True)` when it is back.
        """
        options: dict[str, Any] = {"also": [also] if isinstance(also, str) else as_list(also, "also")} if also else {}
        if previous:
            options["prev"] = True
        since = None if since is None else str(as_cursor(since))
        return Watch(self, prefix, options, since, existing, idle, cancel, on_connection)

    # Writes.

    def _write(
        self,
        method: str,
        args: Sequence[Any],
        *,
        fence: Lock | int | None = None,
        session: Session | int | None = None,
        ttl: Duration | None = None,
        keep_ttl: bool = False,
        request: str | None = None,
        timeout: Duration | None = None,
        node: Address | None = None,
        identity: Identity | None = None,
    ) -> dict[str, Any]:
        call = Call(method, args, with_life(session=session, ttl=ttl, keep_ttl=keep_ttl))
        options, bound = self._bind(method, call.options, fence, session, timeout)
        own, args, identity = self._client(), call.args, bound or identity
        options.setdefault("request", request or own.next())
        is_free = method not in TAKING
        try:
            answer: dict[str, Any] = self._ask(method, args, options, timeout=timeout, node=node, identity=identity).answer
        except DefiniteError:
            if is_free:
                self._give_back(own)
            raise
        # After an indefinite one the name is not used again: the cluster remembers only the last call of each.
        if is_free:
            self._give_back(own)
        return answer

    def _bind(
        self,
        method: str,
        options: dict[str, Any],
        fence: Lock | int | None,
        session: Session | int | None,
        timeout: Duration | None,
    ) -> tuple[dict[str, Any], Identity | None]:
        """Returns a write's options with its fences, and the only cluster in which its tokens and session ID are valid."""
        options, identity = with_fences(self, method, options, fence, timeout)
        return options, identity or (session._lease.identity if isinstance(session, Session) else None)

    def _fenced_calls(self, calls: Any, fence: Lock | int | None, timeout: Duration | None) -> tuple[Any, Identity | None]:
        """Returns the calls of a `system.multicall` with the fences of each write, and their cluster."""
        fenced, identity = [], None
        for row in as_list(calls, "the calls of a multicall"):
            if isinstance(row, Mapping) and row.get("methodName") in FENCED:
                call = Call(row["methodName"], row.get("params", ()), {})
                options, bound = with_fences(self, call.method, call.options, fence, timeout)
                row, identity = {**row, "params": [*call.args, options]} if call.has_options else row, identity or bound
            fenced.append(row)
        return fenced, identity
