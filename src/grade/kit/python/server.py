"""The network and the disk of one server. This file is complete; your work is in paxos.py.

Usage: python3 server.py ID PORT HOST:PORT,HOST:PORT,... DIRECTORY
"""

import os
import pickle
import queue
import socket
import sys
import threading
from http.client import HTTPException
from pathlib import Path
from socketserver import ThreadingMixIn
from xmlrpc.client import Error, ServerProxy
from xmlrpc.server import SimpleXMLRPCServer

from paxos import Paxos

CALL_TIMEOUT_SECONDS = 5


class Network:
    """The calls to all servers of the cluster."""

    def __init__(self, addresses):
        self.addresses = addresses
        self.size = len(addresses)

    def broadcast(self, method, *arguments):
        """Calls all servers at once, this one too, and yields their answers as they arrive.

        A failed call yields {"ok": False}. You may stop reading at any time; the other calls go on.
        """
        answers = queue.Queue()

        def call(address):
            try:
                with ServerProxy(f"http://{address}", allow_none=True) as server:
                    answers.put(getattr(server, method)(*arguments))
            except (OSError, HTTPException, Error) as error:
                print(f"{method} on {address}: {error}", file=sys.stderr)
                answers.put({"ok": False})

        for address in self.addresses:
            threading.Thread(target=call, args=[address], daemon=True).start()
        return (answers.get() for _ in self.addresses)


class Disk:
    """Values by name that outlive the process. Hold your lock while you use it."""

    def __init__(self, directory):
        self.directory = Path(directory)
        self.directory.mkdir(parents=True, exist_ok=True)

    def load(self, name, default=None):
        path = self._path(name)
        return pickle.loads(path.read_bytes()) if path.exists() else default

    def save(self, name, value):
        """A killed process leaves the old value or the new one. To survive a power cut, too, it would need fsync."""
        new = self.directory / "new"
        new.write_bytes(pickle.dumps(value))
        os.replace(new, self._path(name))

    def write_agreed(self, instance, value):
        """Appends a line to agreed.txt."""
        with open(self.directory / "agreed.txt", "a", encoding="utf-8") as file:
            print(f"{instance}: {value}", file=file)

    def clear(self):
        for path in [*self.directory.glob("*.saved"), *self.directory.glob("agreed.txt")]:
            path.unlink()

    def _path(self, name):
        return self.directory / f"{name.encode().hex()}.saved"


class Server(ThreadingMixIn, SimpleXMLRPCServer):
    """Each call has its own thread, so a server answers while it proposes."""

    daemon_threads = True
    request_queue_size = 128


if __name__ == "__main__":
    if len(sys.argv) != 5:
        sys.exit(__doc__)
    me, port, addresses, directory = sys.argv[1:]
    socket.setdefaulttimeout(CALL_TIMEOUT_SECONDS)
    server = Server(("127.0.0.1", int(port)), allow_none=True, logRequests=False)
    server.register_introspection_functions()
    server.register_instance(Paxos(int(me), Network(addresses.split(",")), Disk(directory)))
    server.serve_forever()
