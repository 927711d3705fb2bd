"""The guide's chapter: its examples run, and standard clients do what it says of them."""

import contextlib
import io
import re
import threading
import unittest
from xmlrpc.client import ServerProxy

from nodes import ROOT, Nodes
from test_errors import Listener, forwards

from synod import Cluster


class Guide(unittest.TestCase):
    def test_the_examples(self):
        chapter = (ROOT / "docs/how-to/python.md").read_text()
        examples = re.findall(r"```python\n(.*?)```", chapter, re.DOTALL)
        self.assertEqual(len(examples), 11)
        with Nodes() as nodes, Cluster(nodes.addresses) as other:
            over = threading.Event()

            def stop():
                while not over.wait(0.05):
                    other.kv.put("app/stop", True)

            thread = threading.Thread(target=stop)
            thread.start()
            names, said = {}, io.StringIO()
            try:
                with contextlib.redirect_stdout(said):
                    for example in examples:
                        for known, address in zip(("127.0.0.1:8000", "127.0.0.1:8001"), nodes.addresses):
                            example = example.replace(known, address)
                        exec(example, names)
            finally:
                over.set()
                thread.join()
                names["cluster"].close()
            wanted = ["blue", "1", "the key exists already", "won job/1", "claimed", "ann 1", "bob", "host-1",
                      "{'7': '10.0.0.7:80'}", "all are here", "put app/stop True"]
            self.assertEqual(said.getvalue().splitlines(), wanted)

    def test_the_standard_client(self):
        with Nodes() as nodes, Cluster(nodes.addresses) as cluster:
            cluster.files.create("log")
            for options, lines in [((), "x\nx"), (({"request": "me/1"},), "x\nx\nx")]:
                # The first answer is lost.
                with Listener(forwards(nodes.ports[0], lost=1)) as proxy:
                    with ServerProxy(f"http://{proxy.address}") as node:
                        node.files.append("log", "x", *options)
                    self.assertEqual((proxy.calls, cluster.files.read("log")), (2, lines))
            with ServerProxy(f"http://{nodes.addresses[0]}") as node:
                self.assertRaises(OverflowError, node.kv.put, "a", 2**31)
                node.kv.incr("a", str(2**31))
                self.assertEqual(cluster.kv.get("a"), 2**31)
                node.kv.put("b", "\r")
                self.assertEqual(cluster.kv.get("b"), "\n")


if __name__ == "__main__":
    unittest.main()
