"""Failover: which node gets a call, and when another one does."""

from __future__ import annotations

import os
import ssl
import threading
import time
import uuid
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from http.client import HTTPException
from typing import TYPE_CHECKING, Any
from xml.parsers.expat import ExpatError
from xmlrpc.client import Error as XmlRpcError
from xmlrpc.client import Fault

from ._arguments import Duration, to_ms, to_seconds
from ._calls import WRITES, Call, Client, Identity
from ._connection import DROPPED, EXCHANGE_ERRORS, Connection, Status, TlsMismatch, Unreached, is_other_service, is_rejection
from ._errors import DEFINITE, ELSEWHERE, OTHER_CLUSTER, DefiniteError, IndefiniteError, OtherCluster, SynodError
from ._hedging import Hedge, Probe
from ._settings import Address
from ._timing import ATTEMPT, HEDGE, MARGIN, PAUSE, REFRESH, join
from ._values import decode, encode

if TYPE_CHECKING:
    from ._leases import Lease
    from ._waits import Wait


class Background(threading.Thread):
    """A thread whose errors do not reach the program."""


class Router:
    """The nodes of one cluster, with the connections to them."""

    def __init__(self, given: list[Address], head: str, tls: ssl.SSLContext | None, timeout: Duration) -> None:
        self._given, self._head, self._tls = given, head, tls
        # A program may give each call its own timeout, so None is refused only when a call needs this one.
        self.timeout = timeout if timeout is None else to_seconds(timeout)
        # How often it was closed. Each time ends the waits that began before.
        self._closings = 0
        self._identity = Identity()
        self._members: list[Address] = []
        # The addresses that have answered a call. A member's may be internal, and lead nowhere or elsewhere from here.
        self._reached: set[Address] = set()
        # When each address last failed to serve, unless it has served since.
        self._failed_at: dict[Address, float] = {}
        self._has_responded = False
        self._fork_guards: dict[int, threading.RLock] = {}
        self._begin()

    def _begin(self) -> None:
        """Also in a process that was forked: connections and names of its parent are not its own."""
        # Reentrant, because a signal handler may call `close` in a thread that holds the guard.
        self._guard = threading.RLock()
        self._name = f"python-{uuid.uuid4().hex[:16]}"
        self._names = 0
        self._clients: list[Client] = []
        self._idle: dict[Address, list[Connection]] = {}
        # Probes have their own connections, so that they never cost a call a handshake.
        self._idle_probes: dict[Address, list[Connection]] = {}
        self._probes: dict[tuple[Address, str | None], Probe] = {}
        self._refresh_at = 0.0
        # The number of calls and renewal threads that may need a probe.
        self._probe_users = 0
        self._renewed: set[Lease] = set()
        self._good = self._given[0]
        self._process = os.getpid()

    def _mind_fork(self) -> None:
        if self._process == os.getpid():
            return
        with self._fork_guards.setdefault(os.getpid(), threading.RLock()):
            if self._process != os.getpid():
                # A thread of the parent may have held the old one.
                self._guard = threading.RLock()
                self._close_idle()
                self._begin()

    def _close_idle(self) -> None:
        with self._guard:
            idle, self._idle = self._idle, {}
            probes, self._idle_probes = self._idle_probes, {}
        for kept in (*idle.values(), *probes.values()):
            while connection := _pop(kept):
                connection.sock.close()

    def _client(self) -> Client:
        self._mind_fork()
        with self._guard:
            if self._clients:
                return self._clients.pop()
            self._names += 1
            return Client(f"{self._name}-{self._names}")

    def _give_back(self, client: Client) -> None:
        with self._guard:
            self._clients.append(client)

    @contextmanager
    def _probing(self) -> Iterator[None]:
        """A block that may start probes. The last one to end stops them, so that an idle client has no thread."""
        self._mind_fork()
        with self._guard:
            self._probe_users += 1
        try:
            yield
        finally:
            unneeded: dict[Any, Probe] = {}
            with self._guard:
                self._probe_users -= 1
                if not self._probe_users:
                    unneeded, self._probes = self._probes, {}
            for probe in unneeded.values():
                probe.is_cancelled = True
            for probe in unneeded.values():
                join(probe.thread)

    def _ask(self, *args: Any, **options: Any) -> Call:
        with self._probing():
            return self._ask_in_turn(*args, **options)

    def _ask_in_turn(
        self,
        method: str,
        args: Sequence[Any],
        options: dict[str, Any] | None = None,
        *,
        timeout: Duration | None = None,
        node: Address | None = None,
        poll: float = 0.0,
        first: Address | None = None,
        lease: float = float("inf"),
        identity: Identity | None = None,
        wait: Wait | None = None,
        resumed: Call | None = None,
    ) -> Call:
        """Asks one node after the other, starting with `first`. It may take `poll` seconds to answer.

        Only nodes of the cluster `identity` execute the call; by default that is the present one. A renewal passes the
        remaining TTL as `lease`, and no single node may use it up. A call that is part of a `wait` ends with it.
        """
        identity = identity or self._identity
        call = resumed or Call(method, args, options or {})
        timeout = to_seconds(self.timeout) + poll if timeout is None else to_seconds(timeout)
        until = min(time.monotonic() + timeout, wait.limit if wait else float("inf"))
        poll_until = time.monotonic() + poll
        delay = min(HEDGE, lease / 8, timeout / 4)
        if not call.may_repeat and not node:
            call.message(ATTEMPT)  # What cannot be sent fails before any node is contacted.
            first = self._responsive_node(method, until, identity)
        while True:
            # In this round: the refusals of nodes of other clusters, and whether a node of this one may be up. Also
            # whether such a refusal came from an address that is not internal, and whether a load balancer may return.
            foreign: dict[Address, str] = {}
            is_up = is_taken = may_return = False
            rejection: Exception | None = None
            errors: list[Exception] = []
            pending = [node] if node else self._order(first)
            while pending:
                address = pending.pop(0)
                if identity.replaced:
                    raise self._other_cluster(call, identity, identity.replaced)
                now = time.monotonic()
                if now >= until:
                    raise call.ended()
                span = min(until - now, ATTEMPT + poll)
                if poll and method == "decided":
                    call.args[1]["wait_ms"] = to_ms(poll_until - now)
                elif poll:
                    # The next node waits only for the rest of the long poll's timeout_ms.
                    call.args[2] = to_ms(poll_until - now)
                ends = now + (min(span, lease / 2) if pending else span)
                hedge = Hedge(self, address, identity, delay, wait) if call.may_repeat and not node else None
                try:
                    call.answer = self._exchange(address, call.message(span), ends, not call.may_repeat, identity, hedge)
                except EXCHANGE_ERRORS as error:
                    errors.append(error)
                    if not isinstance(error, Fault) or error.faultCode not in DEFINITE - ELSEWHERE - {OTHER_CLUSTER}:
                        self._failed_at[address], self._refresh_at = time.monotonic(), 0.0
                    elif not node:
                        self._answered(address, until, bool(poll), identity)
                    if hedge and hedge.winner:
                        first = self._good = hedge.winner
                        pending = [first, *(other for other in pending if other != first)]
                        # A call that itself stalls each node must eventually be left to finish.
                        delay *= 2
                    is_foreign = isinstance(error, Fault) and error.faultCode == OTHER_CLUSTER
                    if isinstance(error, Fault) and is_foreign:
                        foreign[address] = error.faultString
                    if not node and self._may_be_internal(address) and (is_foreign or is_other_service(error)):
                        call.failed(address, Unreached("another service or cluster responds there"))
                        continue
                    # A load balancer refuses connections while it has no ready node, or restarts. A published port
                    # accepts and resets them.
                    if not node and self._given == [address] and isinstance(error.__cause__, DROPPED):
                        may_return = True
                    if is_rejection(error):
                        rejection = error
                    if is_foreign:
                        is_taken = True
                        continue
                    is_up = is_up or not isinstance(error, Unreached)
                    call.failed(address, error)
                    if wait and self._has_responded and not (hedge and hedge.winner):
                        wait.waiter.on_failure()
                    continue
                call.node = address
                if wait:
                    wait.waiter.on_response(method)
                if not node:
                    self._answered(address, until, bool(poll), identity)
                return call
            if is_taken and not is_up:
                raise self._other_cluster(call, identity, self._judge(identity, foreign))
            if not call.was_heard and not may_return:
                raise call.ended() from (errors[0] if all(isinstance(each, TlsMismatch) for each in errors) else None)
            if rejection and call.doubt:
                why = rejection.faultString if isinstance(rejection, Fault) else f"HTTP status {rejection.args[0]}"
                text = f"{call.doubt}; a retry was rejected: {why.partition('; ')[0]}"
                raise IndefiniteError(text, call.doubt.code, call.request)
            # An attempt without time for its response would turn a definite failure into an unknown outcome.
            if call.was_heard and not (call.is_read or call.doubt) and until - time.monotonic() < min(MARGIN, timeout / 4):
                raise call.ended()
            time.sleep(max(0.0, min(PAUSE, until - time.monotonic())))

    def _probe(self, address: Address, identity: Identity) -> Probe:
        """The pending or recent probe of a node, or else a new one."""
        with self._guard:
            probe = self._probes.get((address, identity.id))
            if probe is None or (probe.is_done and time.monotonic() - probe.started > HEDGE / 2):
                probe = self._probes[address, identity.id] = Probe(self, address, identity)
            return probe

    def _responsive_node(self, method: str, until: float, identity: Identity) -> Address | None:
        """A node that has just responded, for a call that can be sent only once."""
        if not self._has_responded:
            # A port may accept and reset connections while its node starts, which would leave the call in doubt.
            try:
                self._ask("system.getCapabilities", (), timeout=until - time.monotonic(), identity=identity)
            except DefiniteError:
                if not self._has_responded:
                    raise
        if len(self._order(None)) == 1:
            return None
        reads: list[tuple[dict[str, Any], float]] = [({"read": "local"}, ATTEMPT)]
        # The other methods are meant to work in a minority partition too.
        if method.startswith(("cluster.", "register.", "tpc.", "system.multicall")) or method in WRITES:
            reads.insert(0, ({}, 4 * HEDGE))
        for options, limit in reads:
            timeout = min(limit, (until - time.monotonic()) / 2)
            try:
                return self._ask("cluster.members", (), options, timeout=timeout, identity=identity).node
            except OtherCluster:
                raise
            except DefiniteError:
                continue  # The call itself reports what is wrong.
        return None

    def _judge(self, identity: Identity, foreign: dict[Address, str]) -> str:
        """Describes these refusals, and ends the cluster if they come from a majority of its members' addresses."""
        address, refusal = next(iter(foreign.items()))
        why = f"only another cluster responds ({address}: {refusal.partition('; ')[0]})"
        members = set(self._members or self._given)
        # A minority may be a wiped member that has started a second cluster while the others are down.
        if 2 * len(members & foreign.keys()) > len(members):
            identity.replaced = why
        return why

    def _other_cluster(self, call: Call, identity: Identity, why: str) -> SynodError:
        """The error of a call that only another cluster answers. Later calls use a new cluster once the program knows of it."""
        if call.doubt:
            text = f"outcome unknown: the former cluster may have applied {call.method}, and now {why}"
            return IndefiniteError(text, call.doubt.code, call.request)
        if not identity.replaced:
            return OtherCluster(f"{why}; nothing was done; start the members, or create a new Cluster", OTHER_CLUSTER)
        if not isinstance(threading.current_thread(), Background):
            with self._guard:
                if self._identity is identity:
                    self._identity, self._refresh_at = Identity(), 0.0
        ended = "the locks, sessions and watches of the former cluster have ended"
        return OtherCluster(f"{why}; nothing was done; {ended}", OTHER_CLUSTER)

    def _order(self, first: Address | None) -> list[Address]:
        """All known nodes, starting with `first` and the one that responded last. Members that never answered follow.

        Nodes that have failed come last, the latest failure at the end.
        """
        reached = [member for member in self._members if member in self._reached]
        known = dict.fromkeys([first or self._good, self._good, *reached, *self._given, *self._members])
        return sorted(known, key=lambda address: 0.0 if address == first else self._failed_at.get(address, 0.0))

    def _may_be_internal(self, address: Address) -> bool:
        """True for a member that never answered, if the cluster is reached by other addresses, as through a tunnel."""
        return address not in self._given and address not in self._reached and set(self._given).isdisjoint(self._members)

    def _answered(self, address: Address, until: float, is_poll: bool, identity: Identity) -> None:
        """Asks it who the members are, if that is not known or may have changed."""
        # A node that is cut off still answers a watch.
        if not is_poll:
            self._good = address
            self._failed_at.pop(address, None)
        self._reached.add(address)
        if not self._claim_refresh():
            return
        try:
            message = encode("cluster.members", [{"read": "local"}])
            hedge = Hedge(self, address, identity, HEDGE)
            answer = self._exchange(address, message, min(until, time.monotonic() + MARGIN), False, identity, hedge)
            self._learn(address, identity, answer["members"], is_current=False)
            if len(self._members) > len(answer["members"]):
                # Only a linearizable read shows that a member is gone.
                join(self._probe(address, identity).thread, min(HEDGE, until - time.monotonic()))
        except (Unreached, Status, OSError, HTTPException, ExpatError, XmlRpcError, ValueError):
            pass  # The call has its answer. Those that are known will do.

    def _claim_refresh(self) -> bool:
        """Whether the caller should read the member list now."""
        now = time.monotonic()
        if now < self._refresh_at:
            return False
        self._refresh_at = now + REFRESH
        return True

    def _learn(self, source: Address, identity: Identity, rows: list[dict[str, Any]], is_current: bool) -> None:
        """Records a member list. One that may be stale, such as that of a removed or joining node, only adds members."""
        if not source.port:
            return  # The members' own addresses may not authenticate the caller of a Unix socket.
        members = [Address.of(row["address"], source.tls) for row in rows]
        with self._guard:
            if identity is self._identity:
                self._members = members if is_current else list(dict.fromkeys([*self._members, *members]))

    def _exchange(
        self,
        address: Address,
        body: bytes,
        until: float,
        is_new: bool,
        identity: Identity,
        hedge: Hedge | Probe | None = None,
        pool: dict[Address, list[Connection]] | None = None,
    ) -> Any:
        connection = None
        with self._guard:
            pool = self._idle if pool is None else pool
            kept = pool.setdefault(address, [])
            while not is_new and (connection := _pop(kept)) and connection.is_over():
                connection.sock.close()
        connection = connection or Connection(address, self._tls if address.tls else None, until, hedge)
        host = address if address.port else "localhost"
        head = f"POST /RPC2 HTTP/1.1\r\nHost: {host}\r\n{self._head}Content-Type: text/xml\r\n"
        if identity.id:
            head += f"Synod-Cluster: {identity.id}\r\n"
        head += f"Content-Length: {len(body)}\r\n\r\n"
        try:
            answer = connection.post(head.encode() + body, until, hedge)
        except BaseException:
            connection.sock.close()
            raise
        self._has_responded = True
        identity.observe(address, connection.cluster_id)
        with self._guard:
            # Calls that never take a connection from the pool must not grow it.
            if connection.kept and not (is_new and kept):
                kept.append(connection)
            else:
                connection.sock.close()
            # A call may outlast `close`, which a signal handler can run between any two of these lines.
            while pool is not self._idle and pool is not self._idle_probes and (connection := _pop(kept)):
                connection.sock.close()
        return decode(answer)


def _pop(connections: list[Connection]) -> Connection | None:
    """Takes a connection in one step: a signal handler could empty the list between a check and a `pop`."""
    with suppress(IndexError):
        return connections.pop()
    return None
