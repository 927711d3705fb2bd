#!/usr/bin/env python3
"""Measure what five and nine idle lab nodes cost, beside five idle etcd nodes. Needs Debian's etcd-server.

All three clusters run at the same time. The figures are sums over a cluster's nodes, and medians over the rounds.
"""

import argparse
import signal
import statistics
import sys
import time
from contextlib import ExitStack

from driver import ratio
from systems import Running, cluster

ETCD = "etcd, 5 nodes"
METRICS = ["synod_network_peer_round_trip_time_seconds_count", "synod_network_peer_(?:sent|received)_bytes_total"]


def traffic(lab: Running) -> list[float]:
    """The time, and the exchanges and bytes until then."""
    return [time.monotonic(), *(sum(server.metric(name) for server in lab.servers) for name in METRICS)]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("synod", help="a release build of synod")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--seconds", type=float, default=5, help="the length of each round")
    parser.add_argument("--warm-up", type=float, default=20, help="seconds for the labs' overlays to converge")
    args = parser.parse_args()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    with ExitStack() as stack:
        labs = {f"Synod, {nodes} nodes": stack.enter_context(cluster([args.synod, "serve", "--lab"], nodes)) for nodes in [5, 9]}
        clusters = labs | {ETCD: stack.enter_context(cluster("etcd", 5))}
        time.sleep(args.warm_up)
        first = {name: traffic(lab) for name, lab in labs.items()}
        percent: dict[str, list[float]] = {name: [] for name in clusters}
        for _ in range(args.rounds):
            start, before = time.monotonic(), {name: each.cpu_seconds() for name, each in clusters.items()}
            time.sleep(args.seconds)
            for name, each in clusters.items():
                percent[name].append(100 * (each.cpu_seconds() - before[name]) / (time.monotonic() - start))
            print("; ".join(f"{name}: {each[-1]:.2f} %" for name, each in percent.items()), file=sys.stderr)
        print("| cluster | % of a core | to etcd | exchanges per second | kB per second |\n" + "|---" * 5 + "|")
        for name, lab in labs.items():
            seconds, exchanges, sent = (now - then for now, then in zip(traffic(lab), first[name]))
            cpu = f"{statistics.median(percent[name]):.1f} | {ratio(percent[name], percent[ETCD])}"
            print(f"| {name} | {cpu} | {exchanges / seconds:.0f} | {sent / seconds / 1000:.0f} |")
        print(f"| {ETCD} | {statistics.median(percent[ETCD]):.1f} | | | |")


if __name__ == "__main__":
    main()
