"""Paxos servers and their clients, in the styles that students write. STYLE.toml is the lab file of each.

    python3 styles.py STYLE ID PORT [OTHERS]
    python3 styles.py STYLE client PORT VALUE [OTHERS]

Each style imports only its own libraries, because a grading starts many processes.
"""

import base64
import json
import random
import socket
import sys
import time
from contextlib import suppress
from pathlib import Path

from paxos import DEFECTS, TIMEOUT, Paxos, Repeating, spawn

HOST = "127.0.0.1"


def connections(port):
    listener = socket.socket()
    listener.bind((HOST, port))
    listener.listen(64)
    while True:
        yield listener.accept()[0]


class Http(Paxos):
    """A route for each method. A rejection is the status 409."""

    def request(self, port, path, body=None):
        from http.client import HTTPConnection

        connection = HTTPConnection(HOST, port, timeout=TIMEOUT)
        connection.request("POST" if body else "GET", path, body and json.dumps(body).encode())
        response = connection.getresponse()
        return json.load(response)["result"] if response.status == 200 else None

    def call(self, peer, method, instance, *arguments):
        names = ["value"] if method == "commit" else ["ballot", "value"]
        return self.request(peer, f"/{method}", {"instance": instance, **dict(zip(names, arguments))})

    def client(self, port, value):
        self.request(port, "/propose", {"instance": "lunch", "value": value})
        self.request(port, "/value/lunch")

    def serve(self, port):
        from http.server import BaseHTTPRequestHandler, HTTPServer, ThreadingHTTPServer

        node = self

        class Handler(BaseHTTPRequestHandler):
            def do_GET(self):
                self.respond(node.read(self.path.split("/")[2]))

            def do_POST(self):
                if not hasattr(node, self.path[1:]):
                    return self.send_error(404)
                body = json.loads(self.rfile.read(int(self.headers["Content-Length"])) or "{}")
                return self.respond(getattr(node, self.path[1:])(**body))

            def respond(self, result):
                self.send_response_only(200 if result else 409)
                self.end_headers()
                self.wfile.write(json.dumps({"result": result}).encode())

        HTTPServer.request_queue_size = 64
        (HTTPServer if "one-thread" in DEFECTS else ThreadingHTTPServer)((HOST, port), Handler).serve_forever()


class Line(Paxos):
    """One JSON object per line, with the ballot in two members. A Commit has no response."""

    def request(self, port, **message):
        with socket.create_connection((HOST, port), TIMEOUT) as link:
            link.sendall(json.dumps(message).encode() + b"\n")
            return {} if message["type"] == "COMMIT" else json.loads(link.makefile().readline())

    def call(self, peer, method, instance, *arguments):
        fields = {"v": arguments[-1]} if method in ("accept", "commit") else {}
        if method in ("prepare", "accept"):
            fields["seq"], fields["pid"] = divmod(arguments[0], 10)
        reply = self.request(peer, type=method.upper(), key=instance, sender=self.me, **fields)
        if reply.get("type") == "PROMISE":
            return [10 * reply["seq"] + reply["pid"], reply["v"]] if "v" in reply else [0, None]
        return reply.get("type") == "ACCEPTED" or reply.get("v")

    def handle(self, type, key=None, seq=0, pid=0, v=None, **rest):
        if type == "PREPARE" and (promise := self.prepare(key, 10 * seq + pid)):
            report = {"seq": promise[0] // 10, "pid": promise[0] % 10, "v": promise[1]} if promise[0] else {}
            return {"type": "PROMISE", **report}
        if type == "ACCEPT" and self.accept(key, 10 * seq + pid, v):
            return {"type": "ACCEPTED"}
        if type == "PEERS":
            self.peers = [port for _, port in rest["peers"]]
        value = {
            "SUBMIT": lambda: self.propose(key, v),
            "COMMIT": lambda: self.commit(key, v),
            "LEARN": lambda: self.learn(key),
            "READ": lambda: self.read(key),
            "RESET": self.reset,
        }.get(type, lambda: None)()
        return {"type": "VALUE", "v": value} if value else {"type": "NACK"}

    def client(self, port, value):
        self.request(port, type="SUBMIT", key="lunch", v=value)
        self.request(port, type="READ", key="lunch")

    def serve(self, port):
        def talk(link):
            with link, link.makefile() as lines:
                for message in map(json.loads, lines):
                    reply = self.handle(**message)
                    if message["type"] != "COMMIT":
                        link.sendall(json.dumps(reply).encode() + b"\n")

        for link in connections(port):
            spawn(talk, link)


class Sleepy(Line):
    """Sleeps before each phase, so that its author can read the output."""

    def gather(self, *call):
        time.sleep(random.uniform(1, 3))
        return super().gather(*call)


class Sharing(Line):
    """Its threads share one connection to each peer. In every third instance, the wrong one wakes for a response."""

    def __init__(self, me, peers):
        super().__init__(me, peers)
        self.links = {}

    def request(self, port, **message):
        from queue import SimpleQueue

        if message["type"] not in ("PREPARE", "ACCEPT"):
            return super().request(port, **message)
        response = SimpleQueue()
        with self.lock:
            if port not in self.links:
                self.links[port] = socket.create_connection((HOST, port)), []
                spawn(self.receive, port, *self.links[port])
            link, waiting = self.links[port]
            waiting.append(response)
            link.sendall(json.dumps(message).encode() + b"\n")
        return json.loads(response.get())

    def receive(self, port, link, waiting):
        with suppress(OSError):
            for line in link.makefile():
                waiting.pop(0 if len(self.instances) % 3 != 2 else -1).put(line)
        with self.lock:
            del self.links[port]
        for response in waiting:
            response.put("")


class Length(Paxos):
    """JSON after its length. The client sends its value in base64."""

    def send(self, link, message):
        data = json.dumps(message).encode()
        link.sendall(len(data).to_bytes(4, "big") + data)

    def receive(self, link):
        return json.loads(link.recv(min(int.from_bytes(link.recv(4), "big"), 65536), socket.MSG_WAITALL))

    def call(self, peer, method, *arguments):
        with socket.create_connection((HOST, peer), TIMEOUT) as link:
            self.send(link, {"method": method, "params": arguments})
            return self.receive(link)["result"]

    def propose(self, instance, value):
        base64.b64decode(value, validate=True)
        return super().propose(instance, value)

    def client(self, port, value):
        self.call(port, "propose", 17, base64.b64encode(value.encode()).decode())
        self.call(port, "read", 17)

    def serve(self, port):
        def talk(link):
            with link:
                message = self.receive(link)
                result = getattr(self, message["method"])(*message["params"])
                self.send(link, {"ok": bool(result), "result": result})

        for link in connections(port):
            spawn(talk, link)


class Connection(Repeating):
    """One message per connection, one value in a sentence, and a file. An empty connection kills it."""

    def call(self, peer, method, _instance, *arguments):
        with socket.create_connection((HOST, peer), TIMEOUT) as link:
            link.sendall(json.dumps([method, *arguments]).encode())
            return json.loads(link.recv(4096))

    def propose(self, instance, value):
        return super().propose(instance, f"The file now reads {value}.")

    def commit(self, instance, value):
        Path(f"replica{self.me}.txt").write_text(value, encoding="utf-8")
        return True

    def wipe(self, _instance):
        self.reset()
        Path(f"replica{self.me}.txt").unlink(missing_ok=True)

    def client(self, port, value):
        self.call(port, "propose", "", value)

    def serve(self, port):
        def respond(link, method, *arguments):
            with link:
                link.sendall(json.dumps(getattr(self, method)("", *arguments)).encode())

        for link in connections(port):
            spawn(respond, link, *json.loads(link.recv(4096)))


class Report:
    def __init__(self, number, value):
        self.number, self.value = number, value


class Multiprocessing(Paxos):
    """Pickled `(name, args, kwargs)` with an authkey. Ballots must stay tuples, and a promise is an object."""

    def request(self, port, method, *arguments):
        import pickle
        from multiprocessing.connection import Client

        with Client((HOST, port), authkey=b"secret") as link:
            link.send(pickle.dumps((method, arguments, {})))
            result = pickle.loads(link.recv()) if link.poll(TIMEOUT) else None
        if isinstance(result, Exception):
            raise result
        return result

    def call(self, peer, method, instance, *arguments):
        if method not in ("prepare", "accept"):
            return self.request(peer, method, instance, *arguments)
        vote = self.request(peer, "on_" + method, instance, divmod(arguments[0], 10), *arguments[1:])
        return [self.number(vote.number), vote.value] if isinstance(vote, Report) else vote

    def number(self, ballot):
        return 10 * ballot[0] + ballot[1] if ballot > (0, 0) else 0

    def on_prepare(self, instance, ballot):
        promise = self.prepare(instance, self.number(ballot))
        return promise and Report(divmod(promise[0], 10), promise[1])

    def on_accept(self, instance, ballot, value):
        return self.accept(instance, self.number(ballot), value)

    def client(self, port, value):
        self.request(port, "propose", "lunch", value)
        self.request(port, "read", "lunch")

    def serve(self, port):
        import pickle
        from multiprocessing.connection import Listener

        def talk(link):
            with link:
                method, arguments, named = pickle.loads(link.recv())
                try:
                    result = getattr(self, method)(*arguments, **named)
                except (AttributeError, TypeError, OSError, EOFError) as error:
                    result = error
                link.send(pickle.dumps(result))

        listener = Listener((HOST, port), backlog=64, authkey=b"secret")
        while True:
            spawn(talk, listener.accept())


class Xmlrpc(Repeating):
    """Its client passes the other servers, and bytes. The client's call is `update`; `propose` is internal."""

    def call(self, peer, method, *arguments):
        from xmlrpc.client import ServerProxy

        return getattr(ServerProxy(f"http://{HOST}:{peer}/paxos", allow_none=True), method)(*arguments)

    def update(self, name, content, others):
        self.peers = [int(url.rsplit(":", 1)[1]) for url in others]
        chosen = self.propose(name, content.data.decode())
        return f"Node {self.me} wrote {chosen}" if chosen else "Try again"

    def client(self, port, value):
        self.call(port, "update", "lunch", value.encode(), [f"http://localhost:{peer}" for peer in self.peers])
        self.call(port, "learn", "lunch")

    def serve(self, port):
        from socketserver import ThreadingMixIn
        from xmlrpc.server import SimpleXMLRPCRequestHandler, SimpleXMLRPCServer

        class Server(ThreadingMixIn, SimpleXMLRPCServer):
            request_queue_size = 64

        socket.setdefaulttimeout(TIMEOUT)
        SimpleXMLRPCRequestHandler.rpc_paths = ["/paxos"]
        server = Server((HOST, port), allow_none=True, logRequests=False)
        server.register_introspection_functions()
        server.register_instance(self)
        server.serve_forever()


def ports(lists):
    return [int(address.split(":")[1]) for addresses in lists for address in addresses.split(",")]


if __name__ == "__main__":
    style, me, port, *rest = sys.argv[1:]
    if me == "client":
        TIMEOUT = None
        globals()[style.title()](0, ports(rest[1:])).client(int(port), rest[0])
    else:
        globals()[style.title()](int(me), ports(rest)).serve(int(port))
