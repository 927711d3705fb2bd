"""Runs the manual's fixture in several processes at once. The argument is the program."""

import os
import subprocess
import sys
import tempfile
import time
from pathlib import Path

chapter = (Path(__file__).resolve().parents[2] / "docs/how-to/scripts.md").read_text(encoding="utf-8")
example = chapter.split("## A lab for each test process")[1].split("```python\n")[1].split("```")[0]
TEST = """
print(nodes[4].propose(os.getpid())["value"] == os.getpid(), *(node.status()["node"] for node in nodes), flush=True)
input()
"""

with tempfile.TemporaryDirectory() as directory:
    environment = {"PATH": str(Path(sys.argv[1]).parent), "TMPDIR": directory, "HOME": directory}
    command = [sys.executable, "-I", "-c", example + TEST]
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "text": True}
    workers = [subprocess.Popen(command, env=environment, **pipes) for _ in range(3)]
    results = [worker.stdout.readline().split() for worker in workers]
    assert [result[0] for result in results] == ["True"] * 3, results
    assert len({port for result in results for port in result[1:]}) == 15, results
    assert len(os.listdir(directory)) == 3
    for worker in workers:
        worker.communicate("\n")
        assert worker.returncode == 0
    deadline = time.monotonic() + 60
    while os.listdir(directory):
        assert time.monotonic() < deadline, os.listdir(directory)
        time.sleep(0.01)
print("ok")
