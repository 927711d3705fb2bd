"""Servers with one defect each: python3 wrong.py CLASS ID PORT HOST:PORT,HOST:PORT,..."""

import sys
import time

from right import Paxos


class ConstantBallot(Paxos):
    """Its ballot is its usual port."""

    def next_ballot(self, instance, seen):
        return [8000 + self.me, self.me]


class DoesNotCountItself(Paxos):
    def broadcast(self, method, *params):
        return super().broadcast(method, *params)[1:]


class PromiseFlagSticks(Paxos):
    """The flag is set by the first promise, and never cleared."""

    def prepare(self, ballot, instance):
        state, answer = self.state(instance), super().prepare(ballot, instance)
        if answer["ok"]:
            state["flag"] = True
        return {**answer, **state["accepted"], "ok": state.get("flag", False)}


class ForgetsOnRestart(Paxos):
    def load(self):
        pass


class AcceptsBelowPromise(Paxos):
    def accept(self, ballot, value, instance):
        self.save(instance, accepted={"accepted_ballot": ballot, "accepted_value": value})
        return {"ok": True}


class AdoptsLast(Paxos):
    def adopt(self, reports):
        return reports[-1]["accepted_value"]


class NoRetry(Paxos):
    attempts = 1


class NeverLearns(Paxos):
    """It knows a decision only from the one commit."""

    def decided(self, instance):
        return self.learn(instance)


class OneGlobalValue(Paxos):
    def state(self, instance):
        return super().state("")


class HangsOnDeadPeer(Paxos):
    def call(self, node, method, *params):
        while True:
            try:
                return super().call(node, method, *params)
            except ConnectionRefusedError:
                time.sleep(0.05)


class SuccessBeforeMajority(Paxos):
    def is_chosen(self, answers):
        return any(answer["ok"] for answer in answers)


if __name__ == "__main__":
    globals()[sys.argv[1]](*sys.argv[2:]).serve()
