#!/usr/bin/env python3
"""Ratios of rates that a noisy machine can still tell: of transactions to puts, or of a build to an earlier one.

    SYNOD=target/release/synod python3 benches/ratios.py [--before PROGRAM] [--clients 1,16,64,256] [--rounds 30]

The speed of a shared machine changes within seconds. So each build has one cluster of three nodes, each round loads both
sides, and the other side begins the next round. A row has the median of the rounds' ratios, and the range in which the true
median lies with a confidence of 95 %. With --before, the rows are those for which Synod is compared with other servers:
puts and gets of 256 bytes. SYNOD makes the load for both builds.

Gets and transactions write all keys first. With much less than two seconds they also pay for the snapshots that follow.
"""

import argparse
import json
import math
import statistics
import subprocess
import sys
from contextlib import ExitStack
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parent.parent / "client/python/tests"))
from nodes import SYNOD, Nodes  # noqa: E402

# With fewer rounds the median has no such range.
LEAST_ROUNDS = 6


def rate(nodes, workload, clients, seconds):
    """The operations a second of a cluster under a workload."""
    command = [SYNOD, "bench", "--json", "--connect", ",".join(nodes.addresses), "--workload", workload]
    command += ["--clients", clients, "--seconds", seconds, "--warm-up", "0.5"]
    result = json.loads(subprocess.run(command, stdout=subprocess.PIPE, check=True).stdout)
    if result["errors"]:
        sys.exit(f"calls have failed: {result}")
    return result["ops_per_second"]


def row(name, sides, clients, args):
    """Measures two sides by turns, and prints the ratio of the first to the second."""
    rounds = []
    for number in range(args.rounds):
        order = -1 if number % 2 else 1
        rounds.append([rate(*side, clients, args.seconds) for side in sides[::order]][::order])
    ratios = sorted(one / other for one, other in rounds)
    # How many rounds lie below the true median is binomial, with a deviation of half the root of their number.
    beyond = math.floor((args.rounds - 1.96 * math.sqrt(args.rounds)) / 2)
    one, other = (statistics.median(rates) for rates in zip(*rounds))
    ratio = f"{statistics.median(ratios):.2f} ({ratios[beyond]:.2f} to {ratios[-1 - beyond]:.2f})"
    print(f"{name}, {clients:>3} clients: {ratio}; {one:.0f}/s and {other:.0f}/s", flush=True)


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--before", metavar="PROGRAM", help="compare with this build, and not transactions with puts")
    parser.add_argument("--clients", default="1,16,64,256")
    parser.add_argument("--rounds", type=int, default=30)
    parser.add_argument("--seconds", default="2", help="how long a side is measured in a round")
    args = parser.parse_args()
    if args.rounds < LEAST_ROUNDS:
        parser.error(f"--rounds must be at least {LEAST_ROUNDS}")
    with ExitStack() as running:
        now = running.enter_context(Nodes(3))
        rows = {"txn to put": [(now, "txn"), (now, "put")]}
        if args.before:
            before = running.enter_context(Nodes(3, program=args.before))
            rows = {f"{load}, now to before": [(now, load), (before, load)] for load in ["put", "get"]}
        for name, sides in rows.items():
            for clients in args.clients.split(","):
                row(name, sides, clients, args)


if __name__ == "__main__":
    main()
