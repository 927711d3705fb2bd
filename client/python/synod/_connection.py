"""One HTTP connection to a node, and the ways in which an exchange on it fails."""

from __future__ import annotations

import io
import os
import re
import select
import selectors
import socket
import ssl
import threading
import time
from collections.abc import Callable
from contextlib import suppress
from http.client import BadStatusLine, HTTPException, HTTPResponse
from typing import TYPE_CHECKING, Any
from xml.parsers.expat import ExpatError
from xmlrpc.client import Error as XmlRpcError
from xmlrpc.client import Fault

from ._errors import DEFINITE
from ._settings import Address

if TYPE_CHECKING:
    from ._hedging import Hedge, Probe


class Unreached(Exception):
    """The request was not sent, or not completely, so no node can execute it."""

    def __init__(self, why: str, advice: str = "check the addresses, or start the nodes") -> None:
        super().__init__(why)
        self.advice = advice


class TlsMismatch(Unreached):
    """The TLS settings of the client and the node do not match, so waiting will not help."""


class Status(Exception):
    """The node answered, but not with XML-RPC."""


EXCHANGE_ERRORS = (Unreached, Status, OSError, HTTPException, ExpatError, XmlRpcError)
# How an address refuses a connection, or accepts and drops it.
DROPPED = (ConnectionError, ssl.SSLEOFError, ssl.SSLZeroReturnError, ssl.SSLSyscallError)


def is_rejection(error: Exception) -> bool:
    """True if a working node refused the caller or the arguments, so that waiting will not help."""
    if isinstance(error, Fault):
        return error.faultCode in (115, 123) or (error.faultCode < 0 and error.faultCode in DEFINITE)
    return isinstance(error, Status) and error.args[0] in (400, 401, 403, 413)


def is_other_service(error: Exception) -> bool:
    """True for the HTTP statuses with which a server that is not the cluster would refuse a call."""
    return isinstance(error, Status) and error.args[0] in (400, 401, 403, 404, 405)


class Connection:
    """A connection that is kept. What is done on it ends at a deadline, even if the answer comes byte by byte."""

    def __init__(self, address: Address, tls: ssl.SSLContext | None, until: float, hedge: Hedge | Probe | None = None) -> None:
        self._until, self._hedge = until, hedge
        self.kept = True
        # The cluster ID in the last response.
        self.cluster_id: str | None = None
        try:
            found = self._resolve(address)
            refusal: OSError | None = None
            for at, (family, kind, protocol, _, place) in enumerate(found):
                self.sock = socket.socket(family, kind, protocol)
                try:
                    self._connect(place)
                    break
                except OSError as error:
                    self.sock.close()
                    # A refusal says more than that the host's other address family has no route.
                    refusal = error if isinstance(error, ConnectionRefusedError) else refusal
                    if at + 1 == len(found):
                        raise refusal or error from None
                except BaseException:
                    self.sock.close()
                    raise
            if tls:
                self.sock = tls.wrap_socket(self.sock, server_hostname=address.host, do_handshake_on_connect=False)
                try:
                    self.wait_for(self.sock.do_handshake)
                except BaseException:
                    self.sock.close()
                    raise
        except ssl.SSLCertVerificationError as error:
            why = f"certificate verify failed: {error.verify_message}"
            advice = "check ca= (it must contain the certificate's CA) and the address (the certificate must list it)"
            raise TlsMismatch(why, advice) from error
        except OSError as error:
            raise Unreached(f"{error.strerror or error}") from error

    def left(self) -> float:
        left = self._until - time.monotonic()
        if left <= 0:
            raise socket.timeout("timed out")
        return min(left, self._hedge.check()) if self._hedge else left

    def _resolve(self, address: Address) -> Any:
        """Looks up a host name in a thread, because the resolver has no timeout."""
        if not address.port:
            return [(socket.AF_UNIX, socket.SOCK_STREAM, 0, "", address.host)]
        with suppress(socket.gaierror):
            return socket.getaddrinfo(address.host, address.port, type=socket.SOCK_STREAM, flags=socket.AI_NUMERICHOST)
        results: list[Any] = []

        def look_up() -> None:
            try:
                results.append(socket.getaddrinfo(address.host, address.port, type=socket.SOCK_STREAM))
            except (OSError, UnicodeError) as error:
                results.append(error)

        thread = threading.Thread(target=look_up, daemon=True)
        try:
            thread.start()
        except RuntimeError:
            look_up()  # No thread can start at interpreter shutdown.
        while thread.is_alive():
            thread.join(self.left())
        if isinstance(results[0], Exception):
            raise results[0]
        return results[0]

    def _connect(self, target: Any) -> None:
        if isinstance(target, tuple):
            # On macOS this fails once the peer has reset the connection.
            self.sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.sock.setblocking(False)
        try:
            self.sock.connect(target)
        except (BlockingIOError, InterruptedError):
            with selectors.DefaultSelector() as selector:
                selector.register(self.sock, selectors.EVENT_WRITE)
                while not selector.select(self.left()):
                    pass
            code = self.sock.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR)
            if code:
                raise OSError(code, os.strerror(code)) from None

    def wait_for(self, operation: Callable[..., Any], *args: Any) -> Any:
        """Runs a blocking socket operation, interrupting it whenever the hedge is due."""
        while True:
            self.sock.settimeout(self.left())
            try:
                return operation(*args)
            except socket.timeout as error:
                # The kernel's ETIMEDOUT means that the connection is dead.
                if error.errno is not None:
                    raise

    def post(self, message: bytes, until: float, hedge: Hedge | Probe | None = None) -> bytes:
        self._until, self._hedge = until, hedge
        try:
            unsent = memoryview(message)
            while unsent:
                unsent = unsent[self.wait_for(self.sock.send, unsent) :]
        except OSError as error:
            # The node may have responded with its reason before it closed the connection.
            try:
                if isinstance(error, DROPPED):
                    self._response()
            except Status as status:
                if status.args[0] < 500 or status.args[0] == 503:
                    raise
            except (OSError, HTTPException):
                pass
            raise Unreached(f"{error.strerror or error} while sending") from error
        return self._response()

    def _response(self) -> bytes:
        with HTTPResponse(self, method="POST") as response:  # type: ignore[arg-type]
            return self._read(response)

    def _read(self, response: HTTPResponse) -> bytes:
        try:
            response.begin()
        except BadStatusLine as error:
            if str(error).startswith("\x15\x03"):
                raise TlsMismatch("it requires TLS", "pass ca=, or use an https:// address") from error
            raise
        except ssl.SSLError as error:
            # In TLS 1.3, a client learns only now that the server has refused its handshake.
            if re.search("ALERT_.*(CERTIFICATE|UNKNOWN_CA|DECRYPT_ERROR|HANDSHAKE_FAILURE)", str(error)):
                raise TlsMismatch(str(error), "check that the client certificate is from the nodes' CA") from error
            raise
        self.kept = not response.will_close
        self.cluster_id = response.getheader("Synod-Cluster")
        if response.status == 503 and response.getheader("Retry-After") is None:
            raise Status(502, "a proxy's 503, after it may have forwarded the call")
        if response.status != 200:
            raise Status(response.status, response.reason)
        return response.read()

    def makefile(self, _: str) -> io.BufferedReader:
        """What `HTTPResponse` reads from."""
        return io.BufferedReader(_Reader(self))

    def is_over(self) -> bool:
        """Whether the node has closed it meanwhile."""
        if hasattr(select, "poll"):
            poll = select.poll()
            poll.register(self.sock, select.POLLIN)
            return bool(poll.poll(0))
        return bool(select.select([self.sock], [], [], 0)[0])


class _Reader(io.RawIOBase):
    def __init__(self, connection: Connection) -> None:
        self._connection = connection

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int:
        return int(self._connection.wait_for(self._connection.sock.recv_into, buffer))
