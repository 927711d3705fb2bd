"""What the client makes of nodes that answer late, wrongly, twice, or not at all."""

import os
import socket
import ssl
import subprocess
import tempfile
import threading
import unittest
from pathlib import Path

from nodes import SYNOD, Nodes, until

import synod
from synod import Cluster, DefiniteError, Forbidden, IndefiniteError, Unavailable


class Listener:
    """What listens instead of a node, or in front of one. Each connection is given to `serve`, in a thread."""

    def __init__(self, serve):
        self._serve = serve
        self._socket = socket.create_server(("127.0.0.1", 0))
        self.address = f"127.0.0.1:{self._socket.getsockname()[1]}"
        self.calls = 0
        threading.Thread(target=self._accept, daemon=True).start()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        # Closed alone, it would go on waiting.
        self._socket.shutdown(socket.SHUT_RDWR)
        self._socket.close()

    def _accept(self):
        while True:
            try:
                connection, _ = self._socket.accept()
            except OSError:
                return
            threading.Thread(target=self._answer, args=(connection,), daemon=True).start()

    def _answer(self, connection):
        with connection:
            try:
                request = request_from(connection)
                # A slow call is accompanied by probes.
                self.calls += b"cluster.members" not in request
                self._serve(connection, request)
            except OSError:
                pass  # The client has left.


def request_from(connection):
    """One whole HTTP request."""
    data = b""
    while b"\r\n\r\n" not in data:
        data += received(connection)
    head, _, body = data.partition(b"\r\n\r\n")
    length = int(head.lower().partition(b"content-length: ")[2].split(b"\r\n")[0])
    while len(body) < length:
        body += received(connection)
    return head + b"\r\n\r\n" + body


def received(connection):
    data = connection.recv(65536)
    if not data:
        raise ConnectionError("the other side has left")
    return data


def says_nothing(_connection, _request):
    """Closes the connection without a word."""


def forwards(port, lost):
    """Has a node do what it is asked, and keeps so many of the first answers to itself."""
    answers = []

    def serve(connection, request):
        with socket.create_connection(("127.0.0.1", port)) as node:
            node.sendall(request)
            answers.append(received(node))
        if len(answers) > lost:
            connection.sendall(answers[-1])

    return serve


class WithoutNodes(unittest.TestCase):
    def test_an_answer_that_is_lost(self):
        with Listener(says_nothing) as node, Cluster(node.address, timeout=0.2) as cluster:
            with self.assertRaises(IndefiniteError) as caught:
                cluster.kv.put("a", 1)
            request = caught.exception.request
            self.assertRegex(request, r"^python-[0-9a-f]{16}-1/1$")
            self.assertIn(f"cluster.outcome('{request}')", str(caught.exception))
            # The cluster remembers the last write of each name only: this one must stay the last.
            with self.assertRaises(IndefiniteError) as caught:
                cluster.kv.put("a", 1)
            self.assertRegex(caught.exception.request, r"-2/1$")
            self.assertRaises(Unavailable, cluster.kv.get, "a")
            self.assertRaises(IndefiniteError, cluster.propose, 5)

    def test_a_timeout_does_not_hide_an_earlier_failure(self):
        node = synod._settings.Address.of("127.0.0.1:7", False)

        def error_after(method, *errors):
            call = synod._calls.Call(method, ["a"], {})
            for error in errors:
                call.failed(node, error)
            return call.ended()

        def unreached(cause):
            error = synod._connection.Unreached(str(cause))
            error.__cause__ = cause
            return error

        refused, timeout = ConnectionRefusedError("refused"), socket.timeout("timed out")
        self.assertIn("(refused)", str(error_after("kv.get", unreached(refused), unreached(timeout))))
        self.assertIn("(refused)", str(error_after("kv.get", unreached(timeout), unreached(refused))))
        self.assertIn("(timed out)", str(error_after("kv.get", unreached(timeout))))
        no_majority = synod._calls.Fault(100, "no majority")
        self.assertEqual(error_after("kv.get", no_majority, timeout).code, 100)
        self.assertIn("timed out", str(error_after("kv.get", timeout)))
        self.assertIsInstance(error_after("propose", no_majority, timeout), IndefiniteError)

    def test_addresses(self):
        for bad in ("here", "127.0.0.1", "ftp://127.0.0.1:7", "", "a:b"):
            self.assertRaises(ValueError, Cluster, bad)
        self.assertRaises(ValueError, Cluster, [])
        self.assertEqual(repr(Cluster("http://ann:secret@[::1]:7001, b:7002")), "Cluster(['[::1]:7001', 'b:7002'])")


class WithNodes(unittest.TestCase):
    def test_a_write_whose_answer_is_lost_is_done_once(self):
        with Nodes() as nodes:
            swallows = forwards(nodes.ports[0], lost=1000)
            with Listener(swallows) as proxy, Cluster([proxy.address, *nodes.addresses]) as cluster:
                self.assertEqual(cluster.kv.incr("once"), 1)
                self.assertEqual((proxy.calls, cluster.kv.get("once")), (1, 1))
            with Listener(swallows) as proxy, Cluster([proxy.address, *nodes.addresses[1:]]) as cluster:
                self.assertEqual(cluster.propose("mine")[:2], ("mine", "yours"))
            # Time enough for the write to reach a leader, even after a stall.
            with Listener(swallows) as proxy, Cluster(proxy.address, timeout=2) as cluster:
                with self.assertRaises(IndefiniteError) as caught:
                    cluster.kv.incr("once")
                request = caught.exception.request
            with Cluster(nodes.addresses) as cluster:
                until("the write", lambda: cluster.outcome(request)["applied"])
                self.assertEqual(cluster.kv.incr("once", request=request), 2)
                self.assertEqual(cluster.kv.get("once"), 2)


class WithCredentials(unittest.TestCase):
    def test_names_secrets_and_certificates(self):
        with tempfile.TemporaryDirectory() as directory:
            files = {name: str(Path(directory, name)) for name in ("people", "nodes", "ca", "ca.key", "pem", "key")}
            secret = run(SYNOD, "credentials", "add", "alice", "--role", "client", "--file", files["people"])
            rules = ["--allow", "kv:app/* read,write"]
            limited = run(SYNOD, "credentials", "add", "app", *rules, "--file", files["people"])
            run(SYNOD, "credentials", "cluster", files["nodes"])
            certify(files)
            arguments = ["--credentials", files["people"], "--cluster-secret", files["nodes"]]
            arguments += ["--tls-cert", files["pem"], "--tls-key", files["key"], "--tls-ca", files["ca"]]
            with Nodes(3, *arguments) as nodes:
                self.check(nodes.addresses, secret, files["ca"])
                with Cluster(nodes.addresses, user="app", secret=limited, ca=files["ca"], timeout=30) as cluster:
                    self.check_watch(cluster)

    def check_watch(self, cluster):
        """A caller with rules may watch what it may read, and nothing else."""
        cluster.kv.put("app/a", 1)
        watches = [cluster.watch("app/"), cluster.watch("app/", existing=True)]
        cluster.kv.put("app/a", 2)
        self.assertEqual([next(watch).value for watch in watches], [2, 1])
        self.assertRaises(Forbidden, cluster.watch, "other/")

    def check(self, addresses, secret, ca):
        with Cluster(addresses, user="alice", secret=secret, ca=ca) as cluster:
            cluster.kv.put("a", 1)
            self.assertEqual(len(cluster._members), 3)
            (kept,) = cluster._idle[cluster._good]
            self.assertEqual(cluster.kv.get("a"), 1)
            self.assertEqual(cluster._idle[cluster._good], [kept], "the connection is used again")
            with self.assertRaises(Forbidden) as caught:
                cluster.call("cluster.remove", 5)
            self.assertEqual(caught.exception.code, 115)
            self.assertNotIn(secret, repr(cluster) + repr(caught.exception))
        trusted = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        trusted.load_verify_locations(ca)
        with Cluster(f"https://alice:{secret}@{addresses[0]}", ca=trusted) as cluster:
            self.assertEqual(cluster.kv.get("a"), 1)
        os.environ["SYNOD_SECRET"] = secret
        self.addCleanup(os.environ.pop, "SYNOD_SECRET")
        with Cluster(addresses, user="alice", ca=ca) as cluster:
            self.assertEqual(cluster.kv.get("a"), 1)
        for user, given in [(None, None), ("alice", "wrong")]:
            with Cluster(addresses, user=user, secret=given, ca=ca) as cluster, self.assertRaises(Forbidden) as caught:
                cluster.kv.put("a", 2)
            self.assertEqual(caught.exception.code, 401)
            self.assertIn("authentication failed", str(caught.exception))
        with Cluster(f"https://{addresses[0]}", user="alice") as cluster, self.assertRaises(Unavailable) as caught:
            cluster.kv.put("a", 2)
        self.assertIn("certificate verify failed", str(caught.exception))
        self.assertIn("nothing was done; check ca=", str(caught.exception))
        self.assertNotIn("start the nodes", str(caught.exception))
        with Cluster(addresses, user="alice", timeout=30) as cluster, self.assertRaises(DefiniteError) as caught:
            cluster.kv.put("a", 2)
        self.assertIn("requires TLS", str(caught.exception))


def run(*command):
    """What a command says in its first line."""
    ran = subprocess.run(command, check=True, capture_output=True, text=True)
    return ran.stdout.partition("\n")[0]


def certify(files):
    """An authority as people make one by hand, and a certificate for 127.0.0.1."""
    made = ["openssl", "req", "-x509", "-nodes", "-days", "2"]
    made += ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1"]
    run(*made, "-subj", "/CN=authority", "-keyout", files["ca.key"], "-out", files["ca"])
    signed = ["-subj", "/CN=node", "-CA", files["ca"], "-CAkey", files["ca.key"]]
    signed += ["-addext", "subjectAltName=IP:127.0.0.1", "-addext", "basicConstraints=critical,CA:FALSE"]
    run(*made, *signed, "-keyout", files["key"], "-out", files["pem"])


if __name__ == "__main__":
    unittest.main()
