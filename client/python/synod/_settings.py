"""Addresses, secrets and certificates, from arguments and files."""

from __future__ import annotations

import os
import socket
import ssl
from typing import NamedTuple
from urllib.parse import SplitResult, unquote, urlsplit


class Address(NamedTuple):
    # For a Unix socket, its path and 0.
    host: str
    port: int
    tls: bool

    def __str__(self) -> str:
        if not self.port:
            return f"unix:{self.host}"
        return f"[{self.host}]:{self.port}" if ":" in self.host else f"{self.host}:{self.port}"

    @staticmethod
    def of(text: str, tls: bool) -> Address:
        if text.startswith("unix:") and not text[5:].isdigit():
            return Address(text[5:], 0, False)
        url, shown = _split(text), text.rpartition("@")[2]
        if url.path not in ("", "/", "/RPC2") or url.query or url.fragment:
            raise ValueError(f"invalid address {shown!r}: a node is called at /RPC2, so an address has no other path or query")
        if url.scheme not in ("", "http", "https") or not url.hostname or not url.port:
            raise ValueError(f"invalid address {shown!r}: expected HOST:PORT or https://HOST:PORT")
        return Address(url.hostname, url.port, url.scheme == "https" if url.scheme else tls)


def _split(address: str) -> SplitResult:
    return urlsplit(address if "//" in address else f"//{address}")


def credentials_in(addresses: list[str]) -> list[tuple[str, str | None]]:
    """The user names in these addresses, each with its secret if it has one."""
    urls = [url for url in map(_split, addresses) if url.username is not None]
    return [(unquote(url.username or ""), None if url.password is None else unquote(url.password)) for url in urls]


def read_text(path: str | os.PathLike[str]) -> str:
    """Reads a UTF-8 file, or a UTF-16 file with a byte order mark, and drops the mark."""
    with open(path, "rb") as file:
        data = file.read()
    encoding = "utf-16" if data.startswith((b"\xff\xfe", b"\xfe\xff")) else "utf-8"
    try:
        text = data.decode(encoding).removeprefix("\ufeff")
        if "\0" not in text:
            return text
        line = text.count("\n", 0, text.index("\0")) + 1
        raise ValueError(
            f"{path}:{line}: contains NUL, as UTF-32 and UTF-16 without a byte order mark do; save the file as UTF-8"
        )
    except UnicodeDecodeError as error:
        line = data[: error.start].decode(encoding).count("\n") + 1
    # Raised outside the handler, because the decoder's exception holds the contents, which may be secret.
    raise ValueError(f"{path}:{line}: invalid {encoding.upper()}; save the file as UTF-8")


def _context_from_text(path: str | os.PathLike[str]) -> ssl.SSLContext:
    """Loads a PEM file whose encoding or line ends OpenSSL rejects."""
    try:
        # Never empty, which would select the system's CAs.
        pem = "\n".join(filter(None, map(str.strip, read_text(path).splitlines()))) + "\n"
        return ssl.create_default_context(cadata=pem.encode("ascii", "ignore").decode())
    except (ssl.SSLError, ValueError) as error:
        raise ssl.SSLError(ssl.SSL_ERROR_SSL, f"cannot load PEM certificates from {path}: {error}") from error


def tls_context(ca: str | os.PathLike[str] | ssl.SSLContext | None) -> ssl.SSLContext:
    if isinstance(ca, ssl.SSLContext):
        return ca
    try:
        context = ssl.create_default_context(cafile=None if ca is None else os.fspath(ca))
    except OSError:
        if ca is None:
            raise
        context = _context_from_text(ca)
    if ca is not None:
        # Since Python 3.13 it asks for extensions that one's own authority often lacks.
        context.verify_flags &= ~getattr(ssl, "VERIFY_X509_STRICT", 0)
    return context


def own_name() -> str:
    return f"{socket.gethostname()}-{os.getpid()}"
