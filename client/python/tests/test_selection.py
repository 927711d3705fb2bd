"""The client selects the cluster that the shell selects, and ignores no part of an address."""

import os
import sys
import tempfile
import unittest
from pathlib import Path
from unittest import mock

from synod import Cluster


class Selection(unittest.TestCase):
    def setUp(self):
        directory = tempfile.TemporaryDirectory()
        self.addCleanup(directory.cleanup)
        self.home = Path(directory.name)

    def selected(self, **variables):
        variables = {f"SYNOD_{name}": value for name, value in variables.items()}
        with mock.patch.dict(os.environ, {"HOME": str(self.home), **variables}, clear=True):
            return [str(address) for address in Cluster.from_env()._given]

    def write(self, name, text):
        (self.home / name).parent.mkdir(parents=True, exist_ok=True)
        (self.home / name).write_text(text)

    def test_the_local_lab(self):
        self.assertEqual(self.selected(), ["127.0.0.1:8000"])
        self.write(".local/state/synod/lab.port", "8100\n")
        self.assertEqual(self.selected(), ["127.0.0.1:8100"])
        self.assertEqual(self.selected(DATA="~/other"), ["127.0.0.1:8000"])
        self.assertEqual(self.selected(BASE_PORT="9000"), ["127.0.0.1:9000"])
        self.assertEqual(self.selected(BASE_PORT="9000", CONNECT="a:1"), ["a:1"])
        for port in ("0", "x", "65536"):
            self.assertRaisesRegex(ValueError, "names no lab", self.selected, BASE_PORT=port)

    def test_contexts(self):
        text = 'context = "prod"\n[contexts.prod]\nconnect = ["p:1", "p:2"]\n[contexts.here]\nconnect = ["unix:s"]\n'
        self.write(".config/synod/config.toml", text)
        self.assertEqual(self.selected(CONNECT="a:1"), ["a:1"])
        if sys.version_info < (3, 11):
            return self.assertRaisesRegex(ValueError, "set SYNOD_CONNECT", self.selected)
        self.assertEqual(self.selected(BASE_PORT="9000"), ["p:1", "p:2"])
        self.assertEqual(self.selected(CONTEXT="here"), [f"unix:{self.home}/.config/synod/s"])
        self.assertRaisesRegex(ValueError, "no context 'test'", self.selected, CONTEXT="test")

    def test_a_misspelt_variable(self):
        for name, meant in [("CONECT", "CONNECT"), ("CONNCET", "CONNECT"), ("context", "CONTEXT"), ("BASEPORT", "BASE_PORT")]:
            self.assertRaisesRegex(ValueError, f"write SYNOD_{meant}", self.selected, **{name: "1"})
        self.assertEqual(self.selected(URL="x", CLIENT="y", PORT="1"), ["127.0.0.1:8000"])

    def test_every_part_of_an_address_counts(self):
        for address in ("http://host/staging/", "http://host:1/staging/", "host:1/a", "host:1?a=b", "https://host:1/#a"):
            self.assertRaisesRegex(ValueError, "no other path", Cluster, address)
        self.assertEqual(repr(Cluster("http://host:1/,http://host:2/RPC2")), "Cluster(['host:1', 'host:2'])")
        self.assertRaisesRegex(ValueError, "different credentials", Cluster, "http://a:s@host:1,http://b:s@host:2")
        self.assertRaisesRegex(ValueError, "different credentials", Cluster, "http://a:s@host:1", user="b", secret="s")
        self.assertRaisesRegex(ValueError, "no user name", Cluster("host:1").status, node="http://a:s@host:1")
        heads = {cluster._head for cluster in (Cluster("a:s@host:1"), Cluster("http://a@host:1", secret="s"))}
        self.assertEqual(heads, {Cluster("host:1", user="a", secret="s")._head})
