"""One call: what its method is like, and what its attempts have shown of its effect."""

from __future__ import annotations

import logging
import re
import socket
from collections.abc import Sequence
from typing import Any
from xmlrpc.client import Fault

from ._arguments import as_cursor
from ._connection import Status, Unreached
from ._errors import (
    CLASSES,
    DEFINITE,
    ELSEWHERE,
    RESTARTED,
    RESULT_EVICTED,
    SETTLED,
    DefiniteError,
    Forbidden,
    IndefiniteError,
    ResultEvicted,
    SynodError,
    Unavailable,
)
from ._settings import Address
from ._timing import MARGIN
from ._values import encode

# Nodes refuse a larger request without reading it.
_MAX_REQUEST_BYTES = 4 << 20
# How many parameters stand before the options, of the methods whose options have a deadline.
_READS = {"kv.get": 1, "kv.list": 1, "files.read": 1, "files.list": 0, "board.strong.list": 0, "lock.list": 0}
_READS.update({"session.list": 0, "synod.outcome": 1, "cluster.members": 0, "kv.limits": 0, "kv.history": 1})
_READS.update({"queue.list": 1, "queue.names": 0, "election.leader": 1, "service.list": 1, "files.lines": 1})
# The same of those that take a request id, too: sent again with it, they are done once.
WRITES = {"kv.put": 2, "kv.cas": 3, "kv.delete": 1, "kv.incr": 2, "kv.txn": 3, "lock.acquire": 4, "lock.release": 3}
WRITES.update({"files.create": 1, "files.append": 2, "files.delete": 1, "kv.set_limits": 1, "kv.compact": 1, "lock.steal": 3})
WRITES.update({"board.strong.post": 1, "board.strong.modify": 2, "board.strong.delete": 1})
WRITES.update({"session.open": 2, "session.close": 1, "queue.put": 2, "queue.take": 4, "queue.ack": 2})
WRITES.update({"election.campaign": 4, "election.resign": 3, "service.register": 3, "kv.delete_prefix": 1, "retire": 1})
# The writes to keys, files and queues that take a fence.
FENCED = {"kv.put", "kv.cas", "kv.delete", "kv.delete_prefix", "kv.incr", "kv.txn", "service.register", "queue.put"}
FENCED |= {"files.create", "files.append", "files.delete"}
# These do no harm when they are done twice.
_REPEATABLE = {"propose": 2, "lock.renew": 4, "session.renew": 1, "session.renew_all": 1}
_OPTIONS = {**_READS, **WRITES, **_REPEATABLE}
_LAST_DEFAULT: dict[str, Any] = {"kv.incr": 1, "kv.txn": [], "lock.acquire": 0, "propose": "default", "session.open": ""}
_LAST_DEFAULT.update({"queue.take": 0, "election.campaign": 0})
# The position of the argument that becomes a key's value, counted from 1.
_KEY_VALUE = {"kv.put": 2, "kv.cas": 3}
# Who asks for a lock under the name that was last told its token is taken for its holder.
TAKING = {"lock.acquire", "lock.steal", "queue.take", "election.campaign"}
# By their last word, the others that change nothing.
_ASKING = {"status", "decided", "watch", "history", "list", "get", "read", "members", "version", "faults", "outcome", "observe"}
_ASKING |= {"ring", "fingers", "balance", "accounts", "backup", "listMethods", "methodHelp", "methodSignature", "getCapabilities"}
_ASKING |= {"decisions"}
# The methods whose cursor `after` is an ID, which nodes expect as a string.
_PAGED_BY_ID = {"board.strong.list", "queue.list", "session.list"}


class Call:
    """A call while nodes are asked to do it: its message, and what is known of its effect."""

    def __init__(self, method: str, args: Sequence[Any], options: dict[str, Any]) -> None:
        self.method, self.args, self.options = method, list(args), options
        before = _OPTIONS.get(method)
        if before is not None and len(self.args) == before - 1 and method in _LAST_DEFAULT:
            self.args.append(_LAST_DEFAULT[method])
        if before is not None and len(self.args) == before + 1 and isinstance(self.args[-1], dict):
            self.options = {**options, **self.args.pop()}
        if method in _PAGED_BY_ID and "after" in self.options:
            self.options = {**self.options, "after": as_cursor(self.options["after"])}
        if method == "kv.watch" and len(self.args) > 1:
            self.args[1] = as_cursor(self.args[1])
        self.has_options = len(self.args) == before
        self.request: str | None = self.options.get("request") if self.has_options else None
        self.is_read = method in _READS or method.rpartition(".")[2] in _ASKING
        self.may_repeat = self.is_read or self.request is not None or method in _REPEATABLE
        self.doubt: IndefiniteError | None = None
        self.nothing: DefiniteError | None = None
        # Why, and what to do about it.
        self.unreached: dict[Address, tuple[str, str]] = {}
        self.was_heard = False
        self.node: Address | None = None
        self.answer: Any = None

    def params(self, span: float) -> list[Any]:
        """The parameters for an attempt of `span` seconds."""
        args = self.args
        if self.has_options:
            deadline = max(1, int(1000 * (span - min(MARGIN, span / 2))))
            deadline = min(deadline, self.options.get("deadline_ms", deadline))
            args = [*args, {**self.options, "deadline_ms": deadline}]
        return args

    def message(self, span: float) -> bytes:
        for position, arg in enumerate(self.args, 1):
            if arg is None:
                advice = "pass a value, or delete the key" if _KEY_VALUE.get(self.method) == position else "pass a value"
                raise TypeError(f"argument {position} of {self.method}: None cannot be sent: {advice}")
        message = encode(self.method, self.params(span))
        if len(message) > _MAX_REQUEST_BYTES:
            text = f"the request is too large: {len(message)} bytes, and the limit is {_MAX_REQUEST_BYTES}"
            raise self.doubt or DefiniteError(f"{text}; nothing was done; store a reference to a large value", 413)
        return message

    def failed(self, node: Address, error: Exception) -> None:
        """Returns if another node may do better."""
        # The last attempt may have almost no time left, so its timeout must not hide why an earlier one failed.
        # A write that was sent is the exception: its timeout makes the outcome unknown.
        is_timeout = isinstance(error.__cause__ or error, socket.timeout)
        if isinstance(error, Unreached):
            if not is_timeout or node not in self.unreached:
                self.unreached[node] = (str(error), error.advice)
            if not self.was_heard:
                whys = ", ".join(f"{node} ({why})" for node, (why, _) in self.unreached.items())
                advice = "; ".join(dict.fromkeys(advice for _, advice in self.unreached.values()))
                self.nothing = Unavailable(f"cannot reach {whys}; nothing was done; {advice}")
            return
        if is_timeout and self.is_read and self.was_heard:
            return
        self.was_heard = True
        if isinstance(error, Fault):
            self._refused(error.faultCode, error.faultString)
        elif isinstance(error, Status):
            self._not_served(node, *error.args)
        else:
            self._doubted(None, f"no response from {node}: {str(error) or type(error).__name__}")

    def _refused(self, code: int, text: str) -> None:
        # In membership changes, fault 125 is about the node in the arguments.
        if code in ELSEWHERE and (code != 125 or self.may_repeat or self.method.startswith(("board.", "register."))):
            self.nothing = CLASSES.get(code, DefiniteError)(text, code)
        elif code == RESULT_EVICTED:
            raise ResultEvicted(text, code, self.request)
        elif code not in DEFINITE:
            self._doubted(code, text)
        elif self.doubt is not None and self.method == "propose" and code in (112, 135):
            # These faults say nothing about an earlier attempt.
            raise self.ended()
        elif self.doubt is None or code in SETTLED:
            raise CLASSES.get(code, DefiniteError)(text, code)

    def _not_served(self, node: Address, status: int, reason: str) -> None:
        text = f"{node} returned HTTP status {status} ({reason}); nothing was done"
        if status in (408, 429, 503):
            self.nothing = Unavailable(f"{text}; retry", status)
        elif not 400 <= status < 500:
            self._doubted(status, f"{node} returned HTTP status {status} ({reason})")
        elif self.doubt is None:
            known = "; authentication failed: check user= and secret=" if status == 401 else ""
            if status == 403:
                known = "; the node does not accept this host name: start it with --host for this name"
            raise (Forbidden if status in (401, 403) else DefiniteError)(text + known, status)

    def _doubted(self, code: int | None, text: str) -> None:
        if self.is_read:
            self.nothing = Unavailable(f"{text}; nothing was read; retry", code)
            return
        if self.request is not None:
            # What the node advises is said better here.
            text = text.partition("; ")[0] + (
                f"; the request ID is {self.request}: check with cluster.outcome({self.request!r}), "
                f"or retry with request={self.request!r} to apply it exactly once"
            )
        elif self.method == "propose":
            text += "; the value may or may not be chosen: propose again until a call returns the chosen value"
        else:
            text += f"; {self.method} may have taken effect: check before retrying"
        self.doubt = self.doubt or IndefiniteError(text, code, self.request)
        # After a lab's restart, a repeated write or proposal would act on the next run.
        if not self.may_repeat or (code == RESTARTED and (self.request is not None or self.method == "propose")):
            raise self.doubt

    def ended(self) -> SynodError:
        """No node could do it in time."""
        return self.doubt or self.nothing or Unavailable("timed out before any node was contacted; nothing was done")


class Identity:
    """The cluster that calls are for: the first one that sends an ID. Locks, sessions and watches stay with theirs."""

    def __init__(self) -> None:
        self.id: str | None = None
        # Why it has ended, once another cluster has replaced it.
        self.replaced: str | None = None
        self._reported: set[Address] = set()

    def observe(self, address: Address, id: str | None) -> None:
        """Records the ID in a response. Logs a warning the first time that an address responds with another one."""
        if id is None or id == self.id or not re.fullmatch(r"[!-~]+", id):
            return
        if self.id is None:
            self.id = id
        elif id != self.id and address not in self._reported:
            self._reported.add(address)
            text = "the node at %s belongs to cluster %s, not to cluster %s; skipping it"
            logging.getLogger("synod").warning(text, address, id, self.id)


class Client:
    """A name under which writes are numbered, one after the other: the cluster keeps the answer of the last one."""

    def __init__(self, name: str) -> None:
        self.name, self._last = name, 0

    def next(self) -> str:
        self._last += 1
        return f"{self.name}/{self._last}"
