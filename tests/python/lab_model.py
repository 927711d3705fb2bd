"""Checks a lab against a sequential model, with a stock client and without any sleep or poll.

Arguments: the number of steps, the seed, and the nodes' ports. Each step is one call or a multicall at a random node.
The program is a correct proposer, and every value is unique, so state that survives a restart shows.
"""

import html
import itertools
import random
import re
import sys
from urllib.request import urlopen
from xmlrpc.client import Fault, ServerProxy

STEPS, SEED, *PORTS = map(int, sys.argv[1:])
NODES = {port: ServerProxy(f"http://127.0.0.1:{port}") for port in PORTS}
MAJORITY = len(PORTS) // 2 + 1
IGNORED = 111
rng = random.Random(SEED)
fresh = (f"v{number}" for number in itertools.count())


def parse(ballot):
    return tuple(map(int, ballot.split(".")))


def text(ballot):
    return f"{ballot[0]}.{ballot[1]}"


def spelled(ballot):
    """Any form of a ballot. The stock client cannot send an integer beyond 32 bits."""
    number = ballot[0] if ballot[0] < 2**31 else rng.choice([str, float])(ballot[0])
    return rng.choice([text(ballot), [number, ballot[1]]] + [number] * (ballot[1] == 0))


class Instance:
    """An instance between two restarts. The acceptors' states are exact until a node runs a ballot itself."""

    def __init__(self):
        self.promised, self.accepted = dict.fromkeys(PORTS), dict.fromkeys(PORTS)
        self.is_exact, self.chosen, self.learners = True, None, set()
        self.promises, self.values, self.votes = {}, {}, {}
        self.history = [self.state()]

    def state(self):
        return [(self.promised[port], self.accepted[port]) for port in PORTS]

    def is_granted(self, port, ballot, result, member):
        promised, before = parse(result["promised_ballot"]), self.promised[port] or ballot
        assert promised == max(before, ballot) if self.is_exact else promised >= max(before, ballot)
        assert result[member] == (promised == ballot)
        self.promised[port] = promised
        return result[member]

    def prepare(self, port, ballot, result):
        if self.is_granted(port, ballot, result, "promised"):
            report = (parse(result["accepted_ballot"]), result["accepted_value"]) if "accepted_ballot" in result else None
            assert report == self.accepted[port] or (not self.is_exact and report[1] == self.chosen)
            self.promises.setdefault(ballot, {})[port] = report
        self.history.append(self.state())

    def accept(self, port, ballot, value, result):
        if isinstance(result, Fault):
            assert result.faultCode == IGNORED and self.chosen not in (None, value)
        elif self.is_granted(port, ballot, result, "accepted"):
            self.accepted[port] = (ballot, value)
            self.votes.setdefault(ballot, set()).add(port)
            if len(self.votes[ballot]) >= MAJORITY:
                assert self.chosen in (None, value)
                self.chosen = value
        self.history.append(self.state())

    def commit(self, port, result):
        assert result == {"committed": True}
        self.learners.add(port)

    def propose(self, port, value, result):
        allowed = {self.chosen} if self.chosen else {value} | {vote[1] for vote in self.accepted.values() if vote}
        assert result["value"] in allowed and (result["outcome"] == "yours") == (result["value"] == value)
        self.is_exact &= port in self.learners
        self.chosen = result["value"]
        self.learners.add(port)

    def decided(self, port, result):
        assert result["value"] == self.chosen if result["decided"] else port not in self.learners


class Lab:
    def __init__(self):
        self.keys, self.eras, self.instances = {}, {"default": [], "other": []}, {}
        self.delete(*self.eras)

    def delete(self, *names):
        for name in names:
            self.instances[name] = Instance()
            self.eras[name].append(self.instances[name])

    def restart(self, port, options, result, down=()):
        assert (result["restarted"], result["unreached"]) == ([it for it in PORTS if it not in down], list(down))
        assert result["message"] == f"Node on port {port} has been restarted."
        self.delete(*(["default"] if options.get("only_default") else self.eras))
        if options.get("all"):
            self.keys.clear()

    def reset(self, result):
        assert result > 0
        self.delete("default")

    def put(self, key, value, result):
        assert result["counter"] > 0
        self.keys[key] = value

    def get(self, key, result):
        assert result.get("value") == self.keys.get(key)

    def remove(self, key, result):
        assert ("version" in result) == (self.keys.pop(key, None) is not None)


lab = Lab()
crashed = set()


def expect(condition):
    assert condition


def reset_call(port):
    options = rng.choice([{}, {}, {"all": True}, {"only_default": True}, None])
    if options is None:
        return [("lab.reset", [], lab.reset)]
    return [("restart", [options], lambda result: lab.restart(port, options, result))]


def key_calls(_):
    key, value = rng.choice("ab"), next(fresh)
    put = ("kv.put", [key, value], lambda result: lab.put(key, value, result))
    acquire = ("lock.acquire", [key, "me", 100, 60000], lambda result: expect(result["granted"]))
    get = ("kv.get", [key], lambda result: lab.get(key, result))
    remove = ("kv.delete", [key], lambda result: lab.remove(key, result))
    return rng.choice([[put], [put], [get], [get], [get, remove], [acquire, put]])


def paxos_call(port, is_after_reset):
    """A call with its check, which applies to the instance as it is when the call has run."""
    name = rng.choice(["default", "default", "other"])
    now = Instance() if is_after_reset else lab.instances[name]

    def call(method, args, *facts):
        return [(method, [*args, name], lambda result: getattr(lab.instances[name], method)(port, *facts, result))]

    prepared = [ballot for ballot, promises in now.promises.items() if len(promises) >= MAJORITY]
    chosen = [ballot for ballot, votes in now.votes.items() if len(votes) >= MAJORITY]
    dice = rng.random()
    if dice < 0.03:
        value = next(fresh)
        return call("propose", [value], value)
    if dice < 0.13:
        return call("decided", [])
    if dice < 0.25 and chosen:
        ballot = rng.choice(chosen)
        return call("commit", [spelled(ballot), now.values[ballot]])
    if dice < 0.65 and prepared:
        ballot = rng.choice(prepared[-2:])
        reports = [report for report in now.promises[ballot].values() if report]
        value = now.values.setdefault(ballot, max(reports)[1] if reports else next(fresh))
        return call("accept", [spelled(ballot), value], ballot, value)
    ballot = max(now.promises, default=(0, 0))
    if ballot == (0, 0) or rng.random() < 0.15:
        highest = max(promised or (0, 0) for promised in now.promised.values())[0]
        ballot = (max(highest + 1, rng.choice([1, 1, 1, 1_800_000_000, 1_800_000_000_000])), rng.choice([0, 1, 2]))
    return call("prepare", [spelled(ballot)], ballot)


def miss_a_restart():
    """A node is down during a restart or reset, and is called as soon as it has been started."""
    down, port = rng.sample(PORTS, 2)
    NODES[port].lab.node.crash(down)
    crashed.add(down)
    options = rng.choice([{}, {"all": True}, {"only_default": True}])
    lab.restart(port, options, NODES[port].restart(options), [down])
    NODES[port].lab.node.start(down)
    NODES[down] = ServerProxy(f"http://127.0.0.1:{down}")
    value = next(fresh)
    lab.instances["default"].propose(down, value, NODES[down].propose(value))


def step():
    if rng.random() < 0.02:
        return miss_a_restart()
    port, is_multicall = rng.choice(PORTS), rng.random() < 0.25
    calls, is_after_reset = [], False
    for _ in range(rng.randint(2, 6) if is_multicall else 1):
        dice = rng.random()
        is_after_reset |= dice < 0.02
        calls += reset_call(port) if dice < 0.02 else key_calls(port) if dice < 0.2 else paxos_call(port, is_after_reset)
    if is_multicall:
        rows = NODES[port].system.multicall([{"methodName": method, "params": args} for method, args, _ in calls])
        results = [row[0] if isinstance(row, list) else Fault(**row) for row in rows]
    else:
        results = [call_alone(port, method, args) for method, args, _ in calls]
    for (method, args, check), result in zip(calls, results):
        try:
            check(result)
        except (AssertionError, KeyError, TypeError) as error:
            raise AssertionError(f"{port}: {method}{args} returned {result!r}, in {[call[:2] for call in calls]}") from error


def call_alone(port, method, args):
    try:
        return getattr(NODES[port], method)(*args)
    except Fault as fault:
        return fault


def stage(port, name):
    """The acceptors' states in the stage's frames, up to the first ballot of a node."""
    with urlopen(f"http://127.0.0.1:{port}/run?instance={name}") as response:
        frames = response.read().decode().split("<template>")[1:]
    for frame in frames:
        cells = [html.unescape(re.sub("<[^>]*>", "", cell)) for cell in re.findall("<dd>(.*?)</dd>", frame)]
        rows = [cells[at : at + 3] for at in range(0, 3 * len(PORTS), 3)]
        # A reset keeps the instance "other", so its frames include the crash. A node that is down shows "?" for "none".
        for down in map(int, re.findall(r'is-down" data-key="(\d+)"', frame)):
            assert down in crashed
            rows[PORTS.index(down)] = ["none" if cell == "?" else cell for cell in rows[PORTS.index(down)]]
        state = [
            (None if promised == "none" else parse(promised), None if ballot == "none" else (parse(ballot), value))
            for promised, ballot, value in rows
        ]
        if any(promised and promised[1] in PORTS for promised, _ in state):
            return
        yield state


def check_stage():
    """The page may be a moment old, so any era counts. Returns the number of different states."""
    name = rng.choice(list(lab.eras))
    shown = [state for state, _ in itertools.groupby(stage(rng.choice(PORTS), name))]

    def passes_through(history):
        remaining = iter(history)
        return all(state in remaining for state in shown)

    assert any(passes_through(era.history) for era in lab.eras[name]), (shown, lab.instances[name].history)
    return len(shown)


lab.restart(PORTS[0], {"all": True}, NODES[PORTS[0]].restart({"all": True}))
states = 0
for number in range(STEPS):
    step()
    if number % 25 == 24:
        states += check_stage()
    print(end=".", file=sys.stderr, flush=True)
assert states > STEPS // 25, f"the stage showed only {states} states"
