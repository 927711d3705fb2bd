"""The parts that the Python benchmarks share: a cluster of processes, the load generator's results, and ratios."""

import json
import re
import statistics
import subprocess
import sys
from collections.abc import Iterable
from pathlib import Path
from typing import Any
from xmlrpc.client import ServerProxy

sys.path.insert(0, str(Path(__file__).resolve().parent.parent / "client/python/tests"))
from nodes import Nodes, free_ports, until

__all__ = ["Cluster", "free_ports", "measure", "ratio", "until"]


class Cluster(Nodes):
    """The nodes of the Python client's tests, with access to their processes and directories."""

    def proxy(self, port: int) -> Any:
        return ServerProxy(f"http://127.0.0.1:{port}")

    def data(self, port: int) -> Path:
        return Path(self._directory.name, str(port))

    def terminate(self, port: int) -> None:
        """Stops a node gracefully."""
        with self._processes.pop(port) as process:
            process.terminate()
            process.wait()

    def peak_mib(self, *ports: int) -> int:
        """The highest resident memory that any of these nodes has had."""
        statuses = (Path(f"/proc/{self._processes[port].pid}/status").read_text() for port in ports)
        return max(int(re.findall(r"VmHWM:\s*(\d+)", status)[0]) for status in statuses) >> 10


def measure(*command: object) -> dict[str, float]:
    """Runs a load generator that prints the JSON of `synod bench`. Exits if a request failed."""
    result: dict[str, float] = json.loads(subprocess.check_output([str(word) for word in command]))
    if result.get("errors"):
        sys.exit(f"error: requests failed: {result}")
    return result


def ratio(rates: Iterable[float], baseline: Iterable[float]) -> str:
    """The median of the rounds' ratios, with their range."""
    ratios = [one / other for one, other in zip(rates, baseline)]
    return f"{statistics.median(ratios):.2f} ({min(ratios):.2f} to {max(ratios):.2f})"
