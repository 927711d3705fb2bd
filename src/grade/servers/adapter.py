"""Adapts a Python server to the grader from inside its process. The grader installs it as `sitecustomize`.

It lets a restarted server bind its port again, shortens `time.sleep`, and gives each message of
`multiprocessing.connection` a JSON form, so that the grader never unpickles.
"""

from __future__ import annotations

import os
import socket
import time
from typing import Any

# A polling loop must not become a busy loop.
MIN_SLEEP_SECONDS = 0.005
MAX_DEPTH = 16


def replace(owner: object, name: str, replacement: object) -> None:
    setattr(owner, name, replacement)


def reuse_addresses() -> None:
    bind = socket.socket.bind

    def rebind(self: socket.socket, address: Any) -> None:
        self.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        bind(self, address)

    replace(socket.socket, "bind", rebind)


def scale_sleep(scale: float) -> None:
    sleep = time.sleep
    replace(time, "sleep", lambda seconds: sleep(max(seconds * scale, min(seconds, MIN_SLEEP_SECONDS))))


def to_json(value: Any, depth: int = 0) -> object:
    """Tuples become arrays, enums their names, and other objects their attributes."""
    import enum
    import math

    if isinstance(value, enum.Enum):
        return value.name
    if depth > MAX_DEPTH or (isinstance(value, float) and not math.isfinite(value)):
        return None
    if value is None or isinstance(value, (int, float, str)):
        return value
    if isinstance(value, (list, tuple, set, frozenset)):
        return [to_json(item, depth + 1) for item in value]
    members = value if isinstance(value, dict) else getattr(value, "__dict__", None)
    if members is None:
        return repr(value)
    return {str(name): to_json(member, depth + 1) for name, member in members.items()}


def from_json(value: Any, example: Any = None) -> object:
    """Restores the types of a similar message. Without one, only `[host, port]` becomes a tuple."""
    if example and value == to_json(example):
        return example
    if isinstance(value, list):
        examples = dict(enumerate(example)) if isinstance(example, (list, tuple)) else {}
        items = [from_json(item, examples.get(at)) for at, item in enumerate(value)]
        is_address = example is None and [type(item) for item in items] == [str, int]
        return getattr(example, "_make", tuple)(items) if is_address or isinstance(example, tuple) else items
    if isinstance(value, dict):
        members = example if isinstance(example, dict) else getattr(example, "__dict__", {})
        members.update({name: from_json(member, members.get(name)) for name, member in value.items()})
        return example if hasattr(example, "__dict__") else members
    return value


def adapt_multiprocessing(key: bytes) -> None:
    """Sends `{"pickle", "mac", "value" or "fault"}`. The grader's own calls have `value`, and may quote
    an earlier message as `like`.

    A peer reads the pickle, so it gets the exact object. The MAC replaces the `authkey` handshake, which the grader's
    proxies do not perform: only processes of this submission can make a server unpickle.
    """
    import hmac
    import io
    import json
    import pickle
    from multiprocessing import connection

    module: Any = connection
    loads, accept, connect = pickle.loads, module.SocketListener.accept, module.SocketClient

    def mac(data: bytes) -> str:
        return hmac.digest(key, data, "sha256").hex()

    def unpickled(value: object) -> object:
        """Many servers call `send(pickle.dumps(message))`, which pickles twice."""
        while isinstance(value, bytes) and value.startswith(pickle.PROTO) and value.endswith(pickle.STOP):
            value = loads(value)
        return value

    def encode(data: bytes) -> bytes:
        value = unpickled(data)
        view = {"fault": repr(value)} if isinstance(value, BaseException) else {"value": to_json(value)}
        return json.dumps({"pickle": data.hex(), "mac": mac(data), **view}).encode()

    def decode(message: dict[str, Any]) -> bytes:
        if "pickle" not in message:
            example = unpickled(decode(message["like"])) if "like" in message else ()
            return pickle.dumps(from_json(message["value"], example))
        data = bytes.fromhex(message["pickle"])
        if not hmac.compare_digest(mac(data), message.get("mac", "")):
            raise module.AuthenticationError("the sender does not belong to this submission")
        return data

    class Adapted(module.Connection):  # type: ignore[misc]
        def _send_bytes(self, data: bytes) -> None:
            super()._send_bytes(encode(bytes(data)))

        def _recv_bytes(self, _maxsize: int | None = None) -> io.BytesIO:
            return io.BytesIO(decode(json.loads(super()._recv_bytes().getvalue())))

    def adapted(link: object, address: object) -> object:
        if isinstance(address, tuple):
            link.__class__ = Adapted
        return link

    def unless_adapted(challenge: Any) -> object:
        return lambda link, *rest: None if isinstance(link, Adapted) else challenge(link, *rest)

    def loads_or_keep(data: Any, **options: Any) -> object:
        """The grader cannot know whether a server unpickles what `recv` returns."""
        return loads(data, **options) if isinstance(data, (bytes, bytearray, memoryview)) else data

    module.SocketListener.accept = lambda listener: adapted(accept(listener), listener._address)
    module.SocketClient = lambda address: adapted(connect(address), address)
    module.deliver_challenge = unless_adapted(module.deliver_challenge)
    module.answer_challenge = unless_adapted(module.answer_challenge)
    replace(pickle, "loads", loads_or_keep)


reuse_addresses()
if "GRADER_SLEEP_SCALE" in os.environ:
    scale_sleep(float(os.environ["GRADER_SLEEP_SCALE"]))
if "GRADER_PICKLE_KEY" in os.environ:
    adapt_multiprocessing(os.environ["GRADER_PICKLE_KEY"].encode())
