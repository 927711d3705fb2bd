#!/usr/bin/env python3
"""Runs the manual's example of the Rust client while leaders crash and hang: client.py SYNOD COUNTER."""

import os
import signal
import socket
import subprocess
import sys
import tempfile
import time
import xmlrpc.client
from contextlib import ExitStack, suppress

LINES = 200


def main(synod, counter):
    with ExitStack() as stack:
        ports = [stack.enter_context(socket.create_server(("127.0.0.1", 0))).getsockname()[1] for _ in range(3)]
    proxies = {port: xmlrpc.client.ServerProxy(f"http://127.0.0.1:{port}") for port in ports}

    def settled_leader():
        deadline = time.monotonic() + 60
        while time.monotonic() < deadline:
            with suppress(OSError):
                logs = [proxy.status("default")["log"] for proxy in proxies.values()]
                if all(log["votes"] and log.get("leader") == logs[0].get("leader", 0) for log in logs):
                    return logs[0]["leader"]
            time.sleep(0.02)
        sys.exit("the nodes have no leader")

    with tempfile.TemporaryDirectory() as data, ExitStack() as stack:

        def start(command, **options):
            process = stack.enter_context(subprocess.Popen(command, text=True, **options))
            stack.callback(process.kill)
            return process

        def serve(port, *options):
            own = [f"--id={port}", f"--listen=127.0.0.1:{port}", f"--data={data}/{port}"]
            members = [f"--member={member}=127.0.0.1:{member}" for member in ports]
            return start([synod, "serve", *own, *members, *options], stderr=subprocess.DEVNULL)

        nodes = {port: serve(port, "--new") for port in ports}
        env = {**os.environ, "SYNOD_CONNECT": f"127.0.0.1:{settled_leader()}"}
        program = start([counter], stdin=subprocess.PIPE, stdout=subprocess.PIPE, env=env)
        count = 0
        for fault in [signal.SIGKILL, signal.SIGSTOP, signal.SIGKILL]:
            leader = settled_leader()
            program.stdin.write("x\n" * LINES)
            program.stdin.flush()
            for line in range(LINES):
                count += 1
                printed = program.stdout.readline()
                assert printed == f"{count} x\n", (count, printed)
                if line == 10:
                    nodes[leader].send_signal(fault)
            if fault == signal.SIGSTOP:
                nodes[leader].send_signal(signal.SIGCONT)
            else:
                nodes[leader].wait()
                nodes[leader] = serve(leader)
        leader = proxies[settled_leader()]
        assert [lock["name"] for lock in leader.lock.list()] == ["counting"]
        program.stdin.close()
        assert program.wait() == 0
        assert (leader.kv.get("lines")["value"], leader.lock.list()) == (count, [])
    print(f"client: {count} increments, each applied once")


if __name__ == "__main__":
    main(*sys.argv[1:])
