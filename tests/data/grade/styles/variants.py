"""The servers of tests/data/grade/labs in other styles: python3 variants.py STYLE ID PORT PEERS"""

import importlib
import json
import socket
import sys

STYLE = sys.argv.pop(1)
common = importlib.import_module("common")
serve, call = common.serve, common.call


def fixed():
    """Every transfer moves 30, and all calls go to the path /bank."""
    from xmlrpc.server import SimpleXMLRPCRequestHandler

    def serve_rent(functions, background):
        def pay_rent():
            return functions[0](30)

        serve([pay_rent, *functions[1:]], background)

    SimpleXMLRPCRequestHandler.rpc_paths = ["/bank"]
    common.PEERS.update({node: f"{address}/bank" for node, address in common.PEERS.items()})
    common.serve = serve_rent
    importlib.import_module("2pc")


def signed():
    """A transfer names the change of each account. Messages are lines of JSON."""

    def call_line(node, *message):
        try:
            with socket.create_connection(tuple(common.PEERS[node].split(":"))) as link:
                link.sendall(json.dumps(message).encode() + b"\n")
                return json.loads(link.makefile().readline())
        except (OSError, ValueError):
            return None

    def serve_lines(functions, background):
        methods = {function.__name__: function for function in functions[1:]}
        methods["apply"] = lambda changes: changes["a"] == -changes["b"] and functions[0](changes["b"])

        def respond(link):
            with link:
                method, *arguments = json.loads(link.makefile().readline())
                link.sendall(json.dumps(methods[method](*arguments)).encode() + b"\n")

        listener = socket.create_server(("127.0.0.1", common.PORT))
        common.spawn(common.periodically, background)
        while True:
            common.spawn(respond, listener.accept()[0])

    common.call, common.serve = call_line, serve_lines
    importlib.import_module("2pc")


def announcing():
    """Bully without a `leader` call. Followers send heartbeats instead."""

    def serve_heartbeat(functions, background):
        def heartbeat():
            return functions[0]() == common.ME

        serve([heartbeat, *functions[1:]], background)

    common.call = lambda node, method, *rest: call(node, "heartbeat") and node if method == "leader" else call(node, method, *rest)
    common.serve = serve_heartbeat
    importlib.import_module("bully")


def forms():
    """A board under /app whose forms have hidden fields. It has no leader until every server has had a request."""
    import http.server
    import io
    from urllib.parse import parse_qsl

    server, visited = http.server.ThreadingHTTPServer, set()
    hidden = f'<input type="hidden" name="origin" value="node {common.ME}"></form>'

    def wrap(address, board):
        class Handler(board):
            def visit(self):
                self.path = self.path.removeprefix("/app")
                for node in common.PEERS if common.ME not in visited else []:
                    sys.modules["board"].send(node, "/visited", common.ME)

            def do_GET(self):
                if not self.path.startswith("/app/"):
                    return self.reply(404)
                self.visit()
                return self.reply(200, '<form action="/app/board"></form>') if self.path == "/" else super().do_GET()

            def do_POST(self):
                body = self.rfile.read(int(self.headers["Content-Length"]))
                self.rfile, form = io.BytesIO(body), dict(parse_qsl(body.decode()))
                if self.path == "/visited":
                    visited.add(int(body))
                    return self.reply(200)
                if self.path.startswith("/app/"):
                    self.visit()
                if self.path.startswith("/board"):
                    if [form.get("origin"), form.get("author")] != [f"node {common.ME}", "Grader & Co"]:
                        return self.reply(400)
                    if len(visited) < len(common.PEERS):
                        return self.reply(503)
                return super().do_POST()

            def reply(self, status, page=""):
                super().reply(status, page.replace("</form>", hidden))

        server.request_queue_size = 64
        return server(address, Handler)

    http.server.ThreadingHTTPServer = wrap
    importlib.import_module("board")


globals()[STYLE]()
