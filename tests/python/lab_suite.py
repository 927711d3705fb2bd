"""Runs the manual's test suite again and again. Arguments: the least number of tests to run, and the nodes' ports."""

import importlib
import sys
import tempfile
import unittest
from pathlib import Path

COUNT, *PORTS = map(int, sys.argv[1:])
chapter = (Path(__file__).resolve().parents[2] / "docs/how-to/scripts.md").read_text(encoding="utf-8")
example = chapter.split("## Testing against a lab")[1].split("```python\n")[1].split("```")[0]
assert "range(8000, 8005)" in example
with tempfile.TemporaryDirectory() as directory:
    Path(directory, "example.py").write_text(example.replace("range(8000, 8005)", repr(PORTS)), encoding="utf-8")
    sys.path.insert(0, directory)
    module = importlib.import_module("example")

result = unittest.TestResult()
while result.testsRun < COUNT:
    before = result.testsRun
    unittest.defaultTestLoader.loadTestsFromTestCase(module.PaxosTest).run(result)
    assert result.testsRun > 0 and result.wasSuccessful(), (result.testsRun, result.failures, result.errors)
    print(end="." * (result.testsRun - before), file=sys.stderr, flush=True)
    # The next run restarts through another node.
    module.nodes.append(module.nodes.pop(0))
