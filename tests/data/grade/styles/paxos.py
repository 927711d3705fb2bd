"""Paxos for the servers of styles.py. It is correct unless the variable DEFECT lists mistakes."""

import json
import os
import random
import threading
import time
from pathlib import Path

DEFECTS = os.environ.get("DEFECT", "").split(",")
TIMEOUT = None if "no-timeout" in DEFECTS else 2
STATE = Path("state.json")


def spawn(function, *arguments):
    threading.Thread(target=function, args=arguments, daemon=True).start()


class Paxos:
    """A ballot is ten times its round plus its server. A style implements `call` and `serve`."""

    def __init__(self, me, peers):
        self.me, self.peers, self.lock = me, peers, threading.RLock()
        self.resets = 0
        self.instances = {}
        self.ballot, self.dead, self.flagged = 0, set(), set()
        if STATE.exists() and "volatile" not in DEFECTS:
            self.instances.update(json.loads(line) for line in STATE.read_text().splitlines())

    def state(self, instance):
        return self.instances.setdefault(str(instance), {"used": 0, "promised": 0, "accepted": [0, None], "chosen": None})

    def save(self, instance, **changes):
        with self.lock, STATE.open("a") as file:
            self.state(instance).update(changes)
            file.write(json.dumps([str(instance), self.state(instance)]) + "\n")

    def reset(self):
        with self.lock:
            self.resets += 1
            self.instances.clear()
            self.flagged.clear()
            STATE.unlink(missing_ok=True)

    def prepare(self, instance, ballot):
        """Returns the accepted ballot and value, or None to reject."""
        with self.lock:
            if ballot >= self.state(instance)["promised"] + ("counts-alone" in DEFECTS):
                self.save(instance, promised=ballot)
                self.flagged.add(instance)
            elif "sticky-flag" not in DEFECTS or instance not in self.flagged:
                return None
            return [0, None] if "hides-value" in DEFECTS else self.state(instance)["accepted"]

    def accept(self, instance, ballot, value):
        with self.lock:
            promised = self.state(instance)["promised"]
            if ballot < promised and "accepts-all" not in DEFECTS:
                return False
            self.save(instance, promised=max(ballot, promised), accepted=[ballot, value])
            return True

    def commit(self, instance, value):
        self.save(instance, chosen=value)
        return True

    def learn(self, instance):
        return self.state(instance)["chosen"]

    def read(self, instance):
        peers = [] if "never-asks" in DEFECTS else self.peers
        return self.learn(instance) or next(filter(None, (self.ask(peer, "learn", instance) for peer in peers)), None)

    def propose(self, instance, value):
        majority = (len(self.peers) + 1) // 2 + 1 + ("needs-one-more" in DEFECTS)
        for attempt in range(1 if "no-retry" in DEFECTS else 6):
            ballot = self.next_ballot(instance)
            promises = self.gather("prepare", instance, ballot)
            if len(promises) >= majority or "skips-quorum" in DEFECTS:
                pick = min if "adopts-lowest" in DEFECTS else max
                _, adopted = pick((it for it in promises if it[0]), key=lambda it: it[0], default=[0, value])
                proposal = value if "keeps-own-value" in DEFECTS else adopted
                votes = self.gather("accept", instance, self.ballot if "shared-ballot" in DEFECTS else ballot, proposal)
                if len(votes) >= majority or "commits-early" in DEFECTS:
                    self.announce(instance, proposal)
                    return proposal
            time.sleep(random.uniform(0, 0.001 * 2**attempt))
        return None

    def next_ballot(self, instance):
        with self.lock:
            state = self.state(instance)
            if "counts-alone" in DEFECTS:
                self.ballot = state["used"] + 10
            else:
                last = 0 if "constant-ballot" in DEFECTS else max(state["used"], state["promised"]) // 10
                self.ballot = 10 * (last + 1) + self.me
            self.save(instance, used=self.ballot)
            return self.ballot

    def announce(self, instance, value):
        self.gather("commit", instance, value)

    def gather(self, method, *arguments):
        votes = [getattr(self, method)(*arguments)] + [self.ask(peer, method, *arguments) for peer in self.peers]
        return [vote for vote in votes if vote]

    def ask(self, peer, method, *arguments):
        try:
            return None if peer in self.dead else self.call(peer, method, *arguments)
        except (OSError, EOFError, ValueError) as error:
            if "needs-refusal" in DEFECTS and method == "prepare" and not isinstance(error, ConnectionRefusedError):
                threading.Event().wait()
            if "never-reconnects" in DEFECTS:
                self.dead.add(peer)
            # A resend loop that ended at its first error would be a second defect.
            if "no-try" in DEFECTS and not (method == "commit" and isinstance(self, Repeating)):
                raise
            return None


class Repeating(Paxos):
    """Repeats each Commit until it arrives, for servers that never query their peers."""

    def announce(self, instance, value):
        def repeat(peer, resets):
            while resets == self.resets and not self.ask(peer, "commit", instance, value):
                time.sleep(0.2)

        self.commit(instance, value)
        for peer in self.peers:
            spawn(repeat, peer, self.resets)
