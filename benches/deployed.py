#!/usr/bin/env python3
"""Measure what TLS with credentials, and the packaged binary, cost against a plain release build.

Each round runs all three, in rotating order. A cell is the median of the rounds' ratios, with their range.
"""

import argparse
import statistics

from driver import measure, ratio


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("release", help="a release build of synod")
    parser.add_argument("packaged", help="the binary from packaging/build-static")
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--seconds", default="3", help="the length of each measurement")
    args = parser.parse_args()
    commands = [[args.release, "bench"], [args.release, "bench", "--tls"], [args.packaged, "bench"]]
    print("| workload | clients | plain | with TLS | packaged |\n" + "|---" * 5 + "|")
    for workload in ["put", "get"]:
        for clients in ["1", "16", "64"]:
            options = ["--workload", workload, "--clients", clients, "--seconds", args.seconds]
            rates: list[list[float]] = [[] for _ in commands]
            for number in range(args.rounds):
                for turn in range(len(commands)):
                    side = (number + turn) % len(commands)
                    rates[side].append(measure(*commands[side], *options, "--json")["ops_per_second"])
            plain, *others = rates
            row = [workload, clients, f"{statistics.median(plain):,.0f}", *(ratio(each, plain) for each in others)]
            print(f"| {' | '.join(row)} |", flush=True)


if __name__ == "__main__":
    main()
