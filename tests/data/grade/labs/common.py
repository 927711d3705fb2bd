"""What the test servers share. Each runs as `NAME.py ID PORT PEERS`, and is right unless DEFECT lists mistakes."""

import os
import sys
import threading
import time
from http.client import HTTPException
from socketserver import ThreadingMixIn
from xmlrpc.client import Error, ServerProxy

DEFECT = os.environ.get("DEFECT", "")
DEFECTS = DEFECT.split(",")
ME, PORT = int(sys.argv[1]), int(sys.argv[2])
PEERS = dict(enumerate(sys.argv[3].split(","), 1))
OTHERS = [node for node in PEERS if node != ME]


def call(node, method, *arguments):
    """The answer, or None if the call fails."""
    try:
        return getattr(ServerProxy(f"http://{PEERS[node]}", allow_none=True), method)(*arguments)
    except ConnectionRefusedError:
        return None
    except (OSError, HTTPException, Error):
        if "needs-refusal" in DEFECTS and method in ("prepare", "coordinator"):
            threading.Event().wait()
        return None


def loses_race():
    """Whether server 1 misbehaves in this start. The file STARTS has a character per start; `x` marks those that do."""
    if ME != 1 or "STARTS" not in os.environ:
        return False
    with open(os.environ["STARTS"], "r+") as file:
        starts = file.read()
        file.seek(0)
        file.write(starts[1:] + starts[0])
    return starts[0] == "x"


def spawn(function, *arguments):
    threading.Thread(target=function, args=arguments, daemon=True).start()


def periodically(function):
    while True:
        function()
        time.sleep(0.1)


def serve(functions, background):
    from xmlrpc.server import SimpleXMLRPCServer

    class Server(ThreadingMixIn, SimpleXMLRPCServer):
        request_queue_size = 64

    server = Server((os.environ.get("LISTEN", "127.0.0.1"), PORT), allow_none=True, logRequests=False)
    for function in functions:
        server.register_function(function)
    spawn(periodically, background)
    server.serve_forever()
