"""Secret and CA files in the encodings that editors produce, on a cluster with TLS and access rules."""

import os
import ssl
import tempfile
import unittest
from itertools import product
from pathlib import Path
from unittest import mock

from nodes import SYNOD, Nodes, until
from test_errors import certify, run
from timing import timing

import synod
from synod import Cluster


class SecuredCluster(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        directory = tempfile.TemporaryDirectory()
        cls.addClassCleanup(directory.cleanup)
        cls.directory = Path(directory.name)
        files = {name: str(cls.directory / name) for name in ("users", "nodes", "ca", "ca.key", "pem", "key")}
        cls.secret = run(SYNOD, "credentials", "add", "app", "--allow", "kv:app/* read,write", "--file", files["users"])
        run(SYNOD, "credentials", "cluster", files["nodes"])
        certify(files)
        cls.ca = Path(files["ca"])
        arguments = ["--credentials", files["users"], "--cluster-secret", files["nodes"]]
        arguments += ["--tls-cert", files["pem"], "--tls-key", files["key"], "--tls-ca", files["ca"]]
        cls.nodes = Nodes(3, *arguments)
        cls.addClassCleanup(cls.nodes.__exit__)

    def connect(self, ca=None, **environment):
        with mock.patch.dict(os.environ, environment, clear=True):
            return Cluster(self.nodes.addresses, user="app", ca=ca or self.ca, timeout=20)

    def test_encodings_and_line_ends(self):
        secret, ca = self.directory / "secret", self.directory / "encoded"
        forms = [("utf-8", ""), ("utf-8", "\ufeff"), ("utf-16-le", "\ufeff"), ("utf-16-be", "\ufeff")]
        for (encoding, mark), end in product(forms, ["\n", "\r\n", "\r"]):
            for path, text in [(secret, self.secret), (ca, self.ca.read_text())]:
                path.write_bytes(f"{mark}{text}\n\n".replace("\n", end).encode(encoding))
            with self.subTest(form=(encoding, mark, end)), self.connect(ca, SYNOD_SECRET_FILE=str(secret)) as cluster:
                self.assertIsNone(cluster.kv.get("app/none"))

    def test_utf32_and_utf16_without_a_mark_are_refused(self):
        path, message = self.directory / "wide", "wide:1: .*save the file as UTF-8"
        for encoding in ["utf-16-le", "utf-16-be", "utf-32", "utf-32-le", "utf-32-be"]:
            path.write_bytes(self.secret.encode(encoding))
            self.assertRaisesRegex(ValueError, message, self.connect, SYNOD_SECRET_FILE=str(path))
            path.write_bytes(self.ca.read_text().encode(encoding))
            self.assertRaisesRegex(ssl.SSLError, message, self.connect, path, SYNOD_SECRET=self.secret)

    def test_the_variable_overrides_the_file(self):
        with self.connect(SYNOD_SECRET=self.secret, SYNOD_SECRET_FILE=str(self.directory / "none")) as cluster:
            self.assertIsNone(cluster.kv.get("app/none"))

    def test_secrets_are_read_as_the_shell_reads_them(self):
        path = self.directory / "padded"
        path.write_text(f"\n{self.secret}\n")
        for variable in [f"{self.secret}\n", ""]:
            with self.connect(SYNOD_SECRET=variable, SYNOD_SECRET_FILE=str(path)) as cluster:
                self.assertIsNone(cluster.kv.get("app/none"))

    def test_errors_name_the_file(self):
        path = self.directory / "bad"
        self.assertRaisesRegex(ValueError, "cannot read .*bad", self.connect, SYNOD_SECRET_FILE=str(path))
        self.assertRaisesRegex(FileNotFoundError, "bad", self.connect, path, SYNOD_SECRET=self.secret)
        for data, message in [(b"", "bad .* is empty"), (b"a\n\xff", "bad:2: invalid UTF-8")]:
            path.write_bytes(data)
            self.assertRaisesRegex(ValueError, message, self.connect, SYNOD_SECRET_FILE=str(path))
            self.assertRaisesRegex(ssl.SSLError, "from .*bad", self.connect, path, SYNOD_SECRET=self.secret)

    def test_a_restricted_user_leaves_a_hung_tls_handshake(self):
        with self.connect(SYNOD_SECRET=self.secret) as cluster:
            for address in self.nodes.addresses:
                cluster.call("kv.put", "app/a", 1, node=address)
            until("a probe", lambda: cluster._probe(cluster._good, cluster._identity).health == synod._hedging._CURRENT)
        self.nodes.pause(self.nodes.ports[0])
        self.addCleanup(self.nodes.resume, self.nodes.ports[0])
        with timing(ATTEMPT=30), self.connect(SYNOD_SECRET=self.secret) as cluster:
            cluster.kv.put("app/a", "x" * 500_000)
            self.assertEqual(len(cluster.kv.get("app/a")), 500_000)
