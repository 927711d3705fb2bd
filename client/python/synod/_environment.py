"""Selects the cluster that the `synod` program selects, from the same variables and files."""

from __future__ import annotations

import difflib
import os
import re
import ssl
import sys
from pathlib import Path
from typing import Any

from ._settings import read_text, tls_context

# A mistake in one of these names would select another cluster.
_SELECTING = ("CONNECT", "CONTEXT", "BASE_PORT")


def connection_settings() -> tuple[list[str], str | None, ssl.SSLContext | None]:
    """The addresses, the user name and the TLS settings. A variable overrides the context's setting."""
    _refuse_near_misses()
    connect = _variable("CONNECT")
    context = _context(_variable("CONTEXT")) if _variable("CONTEXT") or not connect else {}
    addresses = connect.split(",") if connect else context.get("connect") or [f"127.0.0.1:{_base_port()}"]
    user, ca, certificate = (_variable(name.upper()) or context.get(name) for name in ("user", "tls_ca", "client_cert"))
    tls = tls_context(ca) if ca else None
    if certificate and not user:
        if tls is None:
            raise ValueError("SYNOD_CLIENT_CERT requires TLS: set SYNOD_TLS_CA")
        key = certificate if "PRIVATE KEY" in read_text(certificate) else os.path.splitext(certificate)[0] + ".key"
        tls.load_cert_chain(certificate, key)
    if addresses[0].startswith("unix:") and not (user or certificate):
        addresses = addresses[:1]  # Only the socket authenticates this process.
    return addresses, user, tls


def inherited_fence() -> dict[str, Any]:
    """The options that fence a write by the lock under which this program runs."""
    token, lock = os.environ.get("SYNOD_LOCK_TOKEN"), _variable("LOCK")
    if token is None:
        return {}
    if not token.isdecimal():
        raise ValueError(f"invalid SYNOD_LOCK_TOKEN: expected a number, got {token!r}")
    return {"token": int(token), "lock": lock} if lock else {"token": int(token)}


def secret_from_environment() -> str | None:
    secret, path = os.environ.get("SYNOD_SECRET"), os.environ.get("SYNOD_SECRET_FILE")
    if secret:
        return secret.rstrip("\r\n")
    if not path:
        return secret
    try:
        secret = read_text(path).strip("\r\n")
    except OSError as error:
        raise ValueError(f"cannot read {path} (SYNOD_SECRET_FILE): {error.strerror}") from error
    if not secret:
        raise ValueError(f"{path} (SYNOD_SECRET_FILE) is empty")
    return secret


def _variable(name: str) -> str | None:
    return os.environ.get(f"SYNOD_{name}") or None


def _refuse_near_misses() -> None:
    for variable, value in os.environ.items():
        name = variable.removeprefix("SYNOD_")
        if value and name != variable and name not in _SELECTING:
            for meant in difflib.get_close_matches(name.upper(), _SELECTING, n=1, cutoff=0.85):
                raise ValueError(f"unknown environment variable {variable}: write SYNOD_{meant}, or unset it")


def _directory(variable: str, in_home: str) -> Path:
    configured = Path(os.environ.get(variable, ""))
    return (configured if configured.is_absolute() else Path(os.path.expanduser("~"), in_home)) / "synod"


def _context(name: str | None) -> dict[str, Any]:
    """The settings of this context, or of the default one. They are empty if there is no default."""
    path = _directory("XDG_CONFIG_HOME", ".config") / "config.toml"
    file = _parse(path) if path.exists() else {}
    name = name or file.get("context")
    if name is None:
        return {}
    context = dict(file.get("contexts", {}).get(name, {}))
    if not context.get("connect") or not isinstance(context["connect"], list):
        raise ValueError(f"{path} defines no context {name!r} with a list of addresses; 'synod config' checks the file")
    # Paths are relative to the file.
    context.update({key: str(path.parent / context[key]) for key in ("tls_ca", "client_cert") if key in context})
    context["connect"] = [f"unix:{path.parent / it[5:]}" if it.startswith("unix:") else it for it in context["connect"]]
    return context


def _parse(path: Path) -> dict[str, Any]:
    if sys.version_info < (3, 11):
        raise ValueError(f"reading {path} needs Python 3.11: set SYNOD_CONNECT, and unset SYNOD_CONTEXT")
    import tomllib

    try:
        file = tomllib.loads(read_text(path))
    except tomllib.TOMLDecodeError as error:
        raise ValueError(f"{path}: {error}") from None
    if unknown := file.keys() - {"context", "contexts"}:
        raise ValueError(f"{path}: unknown setting {min(unknown)!r}; 'synod config' checks the file")
    return file


def _base_port() -> int:
    """The first port of the local lab. A lab records its ports if another user's lab had the usual ones."""
    if port := _variable("BASE_PORT"):
        if not (port.isascii() and port.isdecimal() and 0 < int(port) < 65536):
            raise ValueError("SYNOD_BASE_PORT names no lab: set it to the port of the lab's first node, or set SYNOD_CONNECT")
        return int(port)
    manifest = Path("Cargo.toml")
    is_checkout = manifest.is_file() and re.search(rb'\[package\]\s+name = "synod"', manifest.read_bytes())
    default = Path("data") if is_checkout else _directory("XDG_STATE_HOME", ".local/state")
    record = Path(os.path.expanduser(_variable("DATA") or default), "lab.port")
    return int(read_text(record)) if os.path.exists(record) else 8000
