"""Runs correct and faulty proposers among crashes, starts and partitions, and keeps its own record of the calls.

A new shell and a page that has never been opened must then show that record, and name the first wrong step.

Arguments: the program, the seed, the least number of runs, and the ports of a lab that a shell has started.
"""

import html
import itertools
import json
import os
import random
import re
import signal
import socket
import subprocess
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from urllib.request import urlopen
from xmlrpc.client import Fault, ServerProxy

PROGRAM = sys.argv[1]
SEED, RUNS, *PORTS = map(int, sys.argv[2:])
MAJORITY = len(PORTS) // 2 + 1
IGNORED = 111
MISTAKES = ["quorum", "adoption", "ballots", "chosen"]
LABELS = {
    "quorum": "no majority has promised",
    "adoption": "ignores a reported value",
    "ballots": "two values in one ballot",
    "chosen": "not chosen",
}
rng = random.Random(SEED)


def node(port):
    return ServerProxy(f"http://127.0.0.1:{port}")


def until(condition):
    deadline = time.monotonic() + 60
    while not condition():
        assert time.monotonic() < deadline, "timed out"
        time.sleep(0.003)


def is_down(port):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) != 0


def shell(port, *commands):
    arguments = [word for command in commands for word in ("-c", command)]
    command = [PROGRAM, "--connect", f"127.0.0.1:{port}", "--output", "json", *arguments]
    ran = subprocess.run(command, capture_output=True, text=True, check=True)
    return [" ".join(" ".join(json.loads(line)["lines"]).split()) for line in ran.stdout.splitlines()]


def rank(report):
    return [int(number) for number in report[0].split(".")] if report else []


class Run:
    """What happens between two restarts, by the test's own account."""

    def __init__(self):
        self.up, self.has_faults, self.rounds = set(PORTS), True, itertools.count(1)
        self.steps, self.wrong = [], []
        self.promises, self.values, self.votes, self.committed = {}, {}, {}, set()

    def any_node(self):
        return node(rng.choice(sorted(self.up)))

    def fault(self):
        kind, port = rng.choice(["crash", "kill", "start", "start", "cut", "heal"]), rng.choice(PORTS)
        if kind == "start" and port not in self.up:
            self.start(port)
        elif kind in ("crash", "kill") and port in self.up and len(self.up) > 2:
            self.up.remove(port)
            if kind == "crash":
                self.any_node().lab.node.crash(port)
            else:
                os.kill(node(port).synod.version()["process"], signal.SIGKILL)
                until(lambda: is_down(port) and self.has_recorded_crash(port))
            self.steps.append(("crash", port))
        elif kind == "cut" and port in self.up:
            node(port).lab.link.cut(rng.choice([other for other in PORTS if other != port]))
        elif kind == "heal":
            self.any_node().lab.link.heal()

    def has_recorded_crash(self, port):
        """The lab's parent process learns of another program's kill only when the system tells it."""
        lab = self.any_node().lab
        return lab.record(port, lab.record(port, 0, 0)["last"] - 1, 1)["events"][0]["kind"] == "crash"

    def start(self, port):
        self.any_node().lab.node.start(port)
        self.up.add(port)
        self.steps.append(("start", port))

    def chosen(self):
        return {value for (_, value), voters in self.votes.items() if len(voters) >= MAJORITY}

    def broken_rule(self, method, ballot, value):
        """Judges a call by trying every majority of the promises."""
        if method == "commit":
            return "chosen" if value not in self.chosen() | self.committed else None
        values, promises = self.values.get(ballot, set()), self.promises.get(ballot, {})
        if values:
            return "ballots" if value not in values else None
        if len(promises) < MAJORITY:
            return "quorum"
        for majority in itertools.combinations(promises.values(), MAJORITY):
            highest = max(map(rank, majority))
            if any(rank(report) == highest and (not report or report[1] == value) for report in majority):
                return None
        return "adoption"

    def call(self, port, method, ballot, *value):
        """Returns the response, or None if there is none."""
        if self.has_faults and rng.random() < 0.12:
            self.fault()
        if port not in self.up:
            return None
        rule = self.broken_rule(method, ballot, *value) if value else None
        if rule:
            self.wrong.append((rule, ballot, value[0], port))
        self.steps.append((method, ballot, port))
        if method == "accept":
            self.values.setdefault(ballot, set()).update(value)
        if method == "commit":
            self.committed.update(value)
        try:
            result = getattr(node(port), method)(ballot, *value)
        except Fault as fault:
            if fault.faultCode != IGNORED:
                raise
            return None
        if method == "prepare" and result["promised"]:
            report = (result["accepted_ballot"], result["accepted_value"]) if "accepted_ballot" in result else None
            self.promises.setdefault(ballot, {}).setdefault(port, report)
        if method == "accept" and result["accepted"]:
            self.votes.setdefault((ballot, value[0]), set()).add(port)
        return result

    def propose(self, me, mistake):
        """One ballot, as a generator that pauses between its phases. It loses some responses."""
        ballot, value = f"{next(self.rounds)}.{me}", f"v{me}"
        ports = rng.sample(PORTS, MAJORITY - 1 if mistake == "quorum" else len(PORTS))
        replies = [self.call(port, "prepare", ballot) for port in ports]
        promises = [reply for reply in replies if reply and reply["promised"] and rng.random() < 0.95]
        yield
        if mistake != "quorum":
            if len(promises) < MAJORITY:
                return
            promises = rng.sample(promises, rng.randint(MAJORITY, len(promises)))
        reports = [(it["accepted_ballot"], it["accepted_value"]) for it in promises if "accepted_ballot" in it]
        if reports and mistake != "adoption":
            value = max(reports, key=rank)[1]
        ports = rng.sample(PORTS, rng.randint(1, MAJORITY if mistake == "chosen" else len(PORTS)))
        replies = [self.call(port, "accept", ballot, value) for port in ports]
        yield
        if mistake == "ballots":
            self.call(rng.choice(PORTS), "accept", ballot, "other")
        if mistake == "chosen" or sum(bool(reply and reply["accepted"]) for reply in replies) >= MAJORITY:
            for port in rng.sample(PORTS, rng.randint(1, 2)):
                self.call(port, "commit", ballot, value)


def in_groups(steps):
    """The order within a broadcast, and among consecutive faults, is not drawn."""
    key = lambda step: step[:2] if len(step) == 3 else "faults"
    return [sorted(group) for _, group in itertools.groupby(steps, key)]


def steps_of_shell(port):
    with tempfile.TemporaryDirectory() as directory:
        file = Path(directory, "run.mmd")
        shell(port, f"diagram {file}")
        text = file.read_text()
    lanes = dict(re.findall(r"participant (\w+) as (\w+)", text))
    steps = []
    for line in text.splitlines():
        if found := re.match(r" *(n\d+)->>n(\d+): (Prepare|Accept|Commit) (\d+\.(\d+))", line):
            assert lanes[found[1]] in (f"P{found[5]}", "Client"), line
            steps.append((found[3].lower(), found[4], int(found[2])))
        elif found := re.match(r" *Note over n(\d+): (crash|start)e?s$", line):
            steps.append((found[2], int(found[1])))
    return steps, [name for name in lanes.values() if not name.isdigit()]


def steps_of_page(port):
    page = urlopen(f"http://127.0.0.1:{port}/stage").read().decode()
    plain = lambda markup: html.unescape(re.sub("<[^>]*>", "", markup))
    texts = [plain(item) for item in re.findall("<li>(.*?)</li>", re.search("Text version(.*?)</ol>", page)[1])]
    steps = []
    for text in texts:
        if found := re.match(r"(Prepare|Accept|Commit)\((\d+\.\d+).*? reaches ([\d, and]+)\.", text):
            steps += [(found[1].lower(), found[2], int(port)) for port in re.findall(r"\d+", found[3])]
        elif found := re.match(r"(?:Each of )?([\d, and]+) (crash|start)e?s?\.", text):
            steps += [(found[2], int(port)) for port in re.findall(r"\d+", found[1])]
    return steps, texts, plain(re.search("<p data-ending hidden>(.*?)</p>", page)[1])


def check(run, page_port):
    checked = run.any_node().lab.check()
    mistakes = [it for it in checked["violations"] if it["rule"] != "agreement"]
    assert [(it["rule"], it["ballot"], it["value"], it["node"]) for it in mistakes] == run.wrong, (checked, run.steps)
    assert checked["gaps"] == [], checked
    disagrees = len(mistakes) < len(checked["violations"])
    assert disagrees or len(run.chosen()) < 2, checked
    assert run.wrong or not disagrees, checked

    port = rng.choice(sorted(run.up))
    (drawn, lanes), (played, texts, ending) = steps_of_shell(port), steps_of_page(page_port)
    assert in_groups(drawn) == in_groups(run.steps), (drawn, run.steps)
    assert in_groups(played) == in_groups(run.steps), (texts, run.steps)
    proposers = {step[1].split(".")[1] for step in run.steps if len(step) == 3}
    assert sorted(lanes) == (sorted(f"P{it}" for it in proposers) if len(proposers) > 1 else ["Client"]), lanes

    explanation, diagram = shell(port, "explain", "diagram")
    blamed = [at for at, text in enumerate(texts) if "breaks a rule" in text]
    for text in (explanation, diagram, " ".join(texts)):
        assert "The record lacks" not in text, text
        assert ("breaks a rule" in text) == bool(run.wrong), text
    if run.wrong:
        first = mistakes[0]
        assert all(f"The first step that breaks a rule: {first['message']}" in it for it in (explanation, diagram))
        assert first["message"] in texts[blamed[0]], texts
        assert ending.endswith(f"Step {blamed[0] + 1} breaks a rule: {LABELS[first['rule']]}."), ending
    assert explanation.startswith("Two values") == ending.startswith("Two values") == disagrees, (explanation, ending)
    if len(run.chosen()) == 1:
        assert f"'{min(run.chosen())}' is chosen" in explanation, explanation


def play(page_port, mistake):
    """Returns the rules that were broken."""
    assert node(page_port).restart()["unreached"] == []
    run = Run()
    run.has_faults = False
    run.call(page_port, "prepare", f"{next(run.rounds)}.1")
    run.has_faults = True
    faulty = rng.randint(2, 3)
    running = [run.propose(me, mistake if me == faulty else None) for me in (1, 2, 3)]
    while running:
        # Mostly in turn, so that later proposers find accepted values.
        proposer = running[0] if rng.random() < 0.75 else rng.choice(running)
        if next(proposer, "done"):
            running.remove(proposer)
    assert all(int(ballot.split(".")[1]) == faulty and mistake for _, ballot, *_ in run.wrong), run.wrong

    # A page keeps nothing across a crash of its node, so this one has never been opened.
    run.has_faults = False
    if page_port in run.up:
        run.up.remove(page_port)
        run.any_node().lab.node.crash(page_port)
        run.steps.append(("crash", page_port))
    run.start(page_port)
    run.call(page_port, "prepare", f"{next(run.rounds)}.1")
    check(run, page_port)
    for port in set(PORTS) - run.up:
        run.start(port)
    return {rule for rule, *_ in run.wrong}


def propose_in_threads(me):
    """A correct proposer that acts on the first majority of responses, while its other calls are still running."""

    def broadcast(pool, member, method, *arguments):
        calls = [pool.submit(lambda port: getattr(node(port), method)(*arguments, "threads"), it) for it in PORTS]
        granted = (reply for call in calls if (reply := call.result())[member])
        return list(itertools.islice(granted, MAJORITY))

    with ThreadPoolExecutor(len(PORTS)) as pool:
        for ballot in (f"{number}.{me}" for number in itertools.count(1)):
            promises = broadcast(pool, "promised", "prepare", ballot)
            if len(promises) == MAJORITY:
                reports = [(it["accepted_ballot"], it["accepted_value"]) for it in promises if "accepted_ballot" in it]
                value = max(reports, key=rank)[1] if reports else f"v{me}"
                if len(broadcast(pool, "accepted", "accept", ballot, value)) == MAJORITY:
                    node(PORTS[me]).commit(ballot, value, "threads")
                    return value


broken = set()
for runs in itertools.count():
    if runs >= RUNS and broken == set(MISTAKES):
        break
    broken |= play(rng.choice(PORTS), rng.choice([None, *(sorted(set(MISTAKES) - broken) or MISTAKES)]))
node(PORTS[0]).restart()
with ThreadPoolExecutor() as threads:
    assert len(set(threads.map(propose_in_threads, range(3)))) == 1
assert node(PORTS[0]).lab.check() == {"violations": [], "gaps": []}
print("ok")
