#!/usr/bin/env python3
"""Measure how long `restart` takes in a lab of five nodes, at the shell and over XML-RPC, each time after a proposal."""

import argparse
import json
import statistics
import subprocess
import tempfile
import time
from collections.abc import Callable
from xmlrpc.client import ServerProxy


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("synod", help="a release build of synod")
    parser.add_argument("--rounds", type=int, default=200)
    parser.add_argument("--port", type=int, default=18000, help="the first of five free ports")
    args = parser.parse_args()
    with tempfile.TemporaryDirectory() as data:
        command = [args.synod, "--data", data, "--base-port", str(args.port), "--output", "json"]
        with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as shell:

            def run(line: str) -> None:
                assert shell.stdin and shell.stdout
                print(line, file=shell.stdin, flush=True)
                result = json.loads(shell.stdout.readline())
                assert result["exit_code"] == 0, result

            node = ServerProxy(f"http://127.0.0.1:{args.port}")
            ways: dict[str, Callable[[], object]] = {"the shell": lambda: run("restart"), "XML-RPC": node.restart}
            run("put ready 1")
            print("| `restart` from | median | 99th percentile | worst |\n|---|---|---|---|")
            for name, restart in ways.items():
                times_ms = []
                for number in range(args.rounds):
                    run(f"set value {number} on {args.port + number % 5}")
                    start = time.monotonic()
                    restart()
                    times_ms.append(1000 * (time.monotonic() - start))
                figures = [statistics.median(times_ms), statistics.quantiles(times_ms, n=100, method="inclusive")[-1], max(times_ms)]
                print(f"| {name} | " + " | ".join(f"{figure:.0f} ms" for figure in figures) + " |")


if __name__ == "__main__":
    main()
