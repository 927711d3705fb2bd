"""Nodes as processes of any release, for the scripts in this directory."""

import signal
import sqlite3
import subprocess
import time
import urllib.request
from contextlib import closing
from http.client import HTTPException
from pathlib import Path
from xmlrpc.client import MultiCall, ServerProxy

PATIENCE_S = 60
USER = "alice"


class Failed(Exception):
    """The cluster did not behave as it must."""


def until(what, look):
    """Polls until `look` returns something true, and returns that."""
    deadline = time.monotonic() + PATIENCE_S
    while time.monotonic() < deadline:
        found = look()
        if found:
            return found
        time.sleep(0.02)
    raise Failed(f"timed out after {PATIENCE_S} s waiting until {what}")


def binary(name):
    """The absolute path of a binary, given as a path or as a commit."""
    if Path(name).is_file():
        return str(Path(name).resolve())
    return output([Path(__file__).with_name("build"), name]).strip()


def output(command, **options):
    return subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True, **options).stdout


def make_credentials(program, work):
    """Creates an administrator. Returns its secret and the arguments of `serve` that require it."""
    output([program, "credentials", "cluster", "cluster.secret"], cwd=work, stderr=subprocess.DEVNULL)
    added = output([program, "credentials", "add", USER, "--role=admin"], cwd=work, stderr=subprocess.DEVNULL)
    return added.split()[0], ["--credentials=credentials.toml", "--cluster-secret=cluster.secret"]


class Node:
    """A node in the directory `work`, with its state in `data/ID`."""

    def __init__(self, work, number, address, arguments, secret=None):
        self.work, self.number, self.address = work, number, address
        self.arguments = [f"--id={number}", f"--listen={address}", f"--data=data/{number}", *arguments]
        self.url = f"http://{USER}:{secret}@{address}" if secret else f"http://{address}"
        self.data = work / "data" / str(number)
        self.log = work / f"{number}.log"
        self.process = None

    @property
    def rpc(self):
        return ServerProxy(self.url, use_builtin_types=True)

    def start(self, program, *more):
        """Starts the node. Returns whether it is running."""
        with open(self.log, "ab") as log:
            command = [program, "serve", *self.arguments, *more]
            self.process = subprocess.Popen(command, cwd=self.work, stdout=log, stderr=log)
        until(f"node {self.number} responds", lambda: self.process.poll() is not None or self.get("livez"))
        return self.process.poll() is None

    def get(self, page):
        """Whether /livez or /readyz returns 200."""
        try:
            with urllib.request.urlopen(f"http://{self.address}/{page}", timeout=5) as answer:
                return answer.status == 200
        except (OSError, HTTPException):
            return False

    def stop(self, how=signal.SIGTERM):
        if self.process is None or self.process.poll() is not None:
            return
        self.process.send_signal(how)
        if self.process.wait(PATIENCE_S) != 0 and how == signal.SIGTERM:
            raise Failed(f"node {self.number} exited with {self.process.returncode}")


def create_if_new(nodes):
    """Creates the cluster if all its nodes are empty. Releases up to 0.6.0 do that by themselves."""
    if all(node.rpc.status().get("memory", {}).get("empty") for node in nodes):
        nodes[0].rpc.cluster.init()


def wait_until_ready(nodes):
    until("all nodes are ready", lambda: all(node.get("readyz") for node in nodes))


def leader(nodes):
    def look():
        return next((node for node in nodes if node.rpc.bully.status().get("leader") == node.number), None)

    return until("a node leads", look)


def fill_until_snapshots(nodes):
    """Appends entries that change nothing until every node has taken a snapshot."""

    def has_snapshot(node):
        with closing(sqlite3.connect(f"file:{node.data}/node.db?mode=ro", uri=True)) as database:
            return database.execute("SELECT count(*) FROM snapshot").fetchone()[0] > 0

    while not all(map(has_snapshot, nodes)):
        calls = MultiCall(leader(nodes).rpc)
        for _ in range(500):
            calls.kv.delete("absent")
        # A change of leader may fail some of them, which does no harm.
        calls()


def wait_for_equal_state(nodes):
    def is_equal():
        logs = [node.rpc.bully.status() for node in nodes]
        return len({(str(log["applied"]), str(log["state_hash"])) for log in logs}) == 1

    until("all nodes have the same state hash", is_equal)
