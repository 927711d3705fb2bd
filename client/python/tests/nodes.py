"""Clusters of separate processes, for tests. SYNOD is the program; without it, the one that `cargo build` makes."""

import os
import random
import shutil
import signal
import socket
import subprocess
import tempfile
import time
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]
SYNOD = os.environ.get("SYNOD") or str(Path(os.environ.get("CARGO_TARGET_DIR", ROOT / "target")) / "debug" / "synod")


def until(what, look):
    """What `look` gives, as soon as it gives something."""
    deadline = time.monotonic() + 60
    while time.monotonic() < deadline:
        found = look()
        if found:
            return found
        time.sleep(0.005)
    raise AssertionError(f"waited in vain for {what}")


def free_ports(count):
    """Ports that are free now, below those that the system gives to connections."""
    ports = []
    for port in random.sample(range(20000, 32000), 1000):
        with socket.socket() as probe:
            try:
                probe.bind(("127.0.0.1", port))
            except OSError:
                continue
        ports.append(port)
        if len(ports) == count:
            return ports
    raise AssertionError("there are no free ports")


class Nodes:
    """Nodes with directories that vanish with them. Their ids are their ports."""

    def __init__(self, count=3, *arguments, lab=False, program=SYNOD):
        self.program = program
        self._directory = tempfile.TemporaryDirectory()
        self._arguments = [*arguments, *(["--lab"] if lab else [])]
        self._processes = {}
        for _ in range(5):
            self.ports = free_ports(count)
            for port in self.ports:
                self.start(port, *([] if lab else ["--new"]))
            if all(self._listens(port) for port in self.ports):
                break
            self._stop()  # Another program has taken a port meanwhile.
        else:
            raise AssertionError(Path(self._directory.name, "log").read_text())
        self.addresses = [f"127.0.0.1:{port}" for port in self.ports]

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self._stop()
        self._directory.cleanup()

    def start(self, port, *arguments, members=None):
        """Starts a node, on what it has on disk if it ran before."""
        command = [self.program, "serve", "--id", str(port), "--listen", f"127.0.0.1:{port}", "--until-stdin-closes"]
        command += ["--data", str(Path(self._directory.name, str(port))), *self._arguments, *arguments]
        for member in members or self.ports:
            command += ["--member", f"{member}=127.0.0.1:{member}"]
        with open(Path(self._directory.name, "log"), "a") as log:
            self._processes[port] = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=log, stderr=log)

    def kill(self, port):
        """Kills a node, as a crash does."""
        process = self._processes.pop(port)
        process.kill()
        process.wait()
        process.stdin.close()

    def wipe(self, port):
        """Deletes the directory of a node that is down."""
        shutil.rmtree(Path(self._directory.name, str(port)))

    def pause(self, port):
        """Stops a node without its noticing, until `resume`."""
        self._processes[port].send_signal(signal.SIGSTOP)
        # Its threads keep responding until one of them has handled the signal.
        os.waitpid(self._processes[port].pid, os.WUNTRACED)

    def resume(self, port):
        self._processes[port].send_signal(signal.SIGCONT)

    def _listens(self, port):
        def look():
            if self._processes[port].poll() is not None:
                return "ended"
            try:
                socket.create_connection(("127.0.0.1", port), 1).close()
                return "listens"
            except OSError:
                return None

        return until(f"node {port}", look) == "listens"

    def _stop(self):
        for port in list(self._processes):
            self.kill(port)
