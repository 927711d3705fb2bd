#!/usr/bin/env python3
"""Measure how `propose` scales with the number of instances, on three production nodes.

Prints a line per size, and then how long one node takes to stop, to restart, and to vote again after losing its directory.
A million instances need 13 GB of disk space and three million inodes, or 2 GB with the journal.

With --retire-for it instead decides and retires without a pause, and prints the highest memory, disk and inode use of any node
per minute.
"""

import argparse
import os
import statistics
import subprocess
import sys
import threading
import time
import xmlrpc.client
from collections.abc import Callable
from pathlib import Path
from typing import Any

from driver import Cluster, measure

PATIENCE_SECONDS = 300
# A rate is the median of the last slices before a size.
SLICES = 5
# A sync of one byte that takes this long is a stall of the disk.
STALL_MS = 50


class SyncProbe(threading.Thread):
    """Syncs a small file of its own, to tell a stall of the disk from one of the nodes."""

    def __init__(self, path: Path) -> None:
        super().__init__(daemon=True)
        self.file, self.longest = os.open(path, os.O_WRONLY | os.O_CREAT), 0.0

    def run(self) -> None:
        while True:
            began = time.monotonic()
            os.pwrite(self.file, b"x", 0)
            os.fsync(self.file)
            self.longest = max(self.longest, time.monotonic() - began)
            time.sleep(0.02)

    def take_ms(self) -> float:
        """The longest sync since the last call."""
        longest, self.longest = self.longest, 0.0
        return 1000 * longest


def seconds_until(holds: Callable[[], object]) -> float:
    began = time.monotonic()
    while time.monotonic() < began + PATIENCE_SECONDS:
        try:
            if holds():
                return time.monotonic() - began
        except (OSError, xmlrpc.client.Error):
            pass  # Not listening yet.
        time.sleep(0.02)
    sys.exit(f"error: no result after {PATIENCE_SECONDS} s")


def status(nodes: Cluster, port: int) -> Any:
    return nodes.proxy(port).status("default")


def grow(nodes: Cluster, sizes: list[int], probe: SyncProbe) -> None:
    load = [nodes.program, "bench", "--connect", nodes.addresses[0], "--workload", "propose", "--clients", "64"]
    total = 0
    for size in sizes:
        slices: list[dict[str, float]] = []
        while total < size or len(slices) < SLICES:
            slices.append(measure(*load, "--seconds", "1", "--json") | {"sync_ms": probe.take_ms()})
            total = status(nodes, nodes.ports[0])["counters"]["instances"]
        lag = seconds_until(lambda: all(status(nodes, port)["counters"]["files_pending"] == 0 for port in nodes.ports))
        rate = statistics.median(result["ops_per_second"] for result in slices[-SLICES:])
        longest = max(result["max_ms"] for result in slices)
        peak = nodes.peak_mib(*nodes.ports)
        print(f"{total:,} instances: {rate:,.0f}/s, longest call {longest:.0f} ms, peak {peak} MiB, files {lag:.2f} s behind")
        calm = [result["max_ms"] for result in slices if result["sync_ms"] < STALL_MS]
        stalls = f"{len(slices) - len(calm)} of {len(slices)} slices, by up to {max(result['sync_ms'] for result in slices):.0f} ms"
        print(f"  the disk stalled in {stalls}; longest call in the others: {max(calm, default=0):.0f} ms")


def decide_and_retire(nodes: Cluster, data: Path, minutes: int) -> None:
    """Decide 10,000 instances per prefix, and retire each prefix when the next is complete."""
    proxy = nodes.proxy(nodes.ports[0])
    began, calls = time.monotonic(), 0
    for minute in range(1, minutes + 1):
        while time.monotonic() < began + 60 * minute:
            prefix, call = divmod(calls, 100)
            batch = xmlrpc.client.MultiCall(proxy)
            for number in range(100):
                batch.propose("x" * 256, f"job/{prefix:06}/{call}/{number}", {"deadline_ms": 60_000})
            results = batch()
            for number in range(100):
                results[number]  # Raises a fault.
            calls += 1
            if call == 99:
                proxy.retire(f"job/{prefix - 1:06}/", {"deadline_ms": 60_000})
        usage = (subprocess.getoutput(f"cd '{data}' && du -s {unit} * 2>/dev/null") for unit in ["-m", "--inodes"])
        mib, inodes = (max(map(int, lines.split()[::2])) for lines in usage)
        peak = nodes.peak_mib(*nodes.ports)
        print(f"minute {minute}: {100 * calls:,} decided, peak {peak} MiB, disk {mib} MiB, {inodes} inodes", flush=True)


def restart(nodes: Cluster, port: int) -> None:
    began = time.monotonic()
    nodes.terminate(port)
    print(f"stop: {time.monotonic() - began:.2f} s")
    nodes.start(port)
    print(f"restart: {seconds_until(lambda: status(nodes, port)):.2f} s")
    instances = status(nodes, port)["counters"]["instances"]
    nodes.terminate(port)
    nodes.data(port).rename(nodes.data(port).with_suffix(".lost"))
    nodes.start(port)

    def has_recovered() -> bool:
        now = status(nodes, port)
        return bool(now["counters"]["instances"] >= instances and not now["memory"]["forgotten"])

    print(f"a wiped node votes again: {seconds_until(has_recovered):.1f} s, peak {nodes.peak_mib(port)} MiB")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("synod", help="the binary")
    parser.add_argument("--instances", type=int, nargs="+", default=[10_000, 1_000_000])
    parser.add_argument("--no-decided-files", action="store_true")
    parser.add_argument("--journal", action="store_true")
    parser.add_argument("--retire-for", type=int, metavar="MINUTES")
    args = parser.parse_args()
    options = ["--no-decided-files"] * args.no_decided_files + ["--decided-format=journal"] * args.journal
    with Cluster(3, *options, program=args.synod) as nodes:
        directory = nodes.data(nodes.ports[0]).parent
        seconds_until(lambda: all(status(nodes, port)["log"].get("leader") for port in nodes.ports))
        if args.retire_for:
            decide_and_retire(nodes, directory, args.retire_for)
            return
        probe = SyncProbe(directory / "probe")
        probe.start()
        grow(nodes, args.instances, probe)
        restart(nodes, nodes.ports[0])


if __name__ == "__main__":
    main()
