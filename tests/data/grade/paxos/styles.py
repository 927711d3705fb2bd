"""The server of right.py in other styles and dialects: python3 styles.py CLASS ID PORT HOST:PORT,HOST:PORT,..."""

import os
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor, as_completed
from contextlib import suppress
from xmlrpc.client import Transport, dumps
from xmlrpc.server import SimpleXMLRPCServer

from right import NO, Paxos, granted
from wrong import AcceptsBelowPromise


class Parallel(Paxos):
    """Calls all servers at once, itself by RPC, goes on at the first majority, and commits in the background."""

    def broadcast(self, method, *params):
        pool, answers = ThreadPoolExecutor(len(self.addresses)), []
        for call in as_completed([pool.submit(self.try_call, node, method, *params) for node in self.addresses]):
            answers.append(call.result())
            if len(granted(answers)) >= self.majority:
                break
        return answers

    def announce(self, *params):
        threading.Thread(target=super().announce, args=params).start()


class Thrifty(Paxos):
    """Asks in the order of the ids, and stops at a majority. It refuses a Prepare that it has answered before."""

    def broadcast(self, method, *params):
        answers = []
        for node in self.addresses:
            if method == "commit" or len(granted(answers)) < self.majority:
                answers.append(self.try_call(node, method, *params))
        return answers

    def prepare(self, ballot, instance):
        with self.lock:
            return NO if ballot == self.state(instance)["promised"] else super().prepare(ballot, instance)


class Persistent(Paxos):
    """Tries each call six times before it goes on to the next server."""

    def call(self, *params):
        for _ in range(5):
            with suppress(OSError):
                return super().call(*params)
        return super().call(*params)


class SingleThreaded(Paxos):
    """Answers no call while it proposes; only timeouts part two proposers."""

    server = SimpleXMLRPCServer
    timeout = 1


class Course(Paxos):
    """The dialect "course": no instances, ballots such as 3.1, tuples, and a file. It repeats a lost commit."""

    methods = ["propose", "prepare", "accept", "commit", "restart"]
    resets = 0

    def handler(self, name):
        return getattr(self, "on_" + name)

    def on_propose(self, value):
        return "A value was committed." if self.propose(value, "")["ok"] else "Try again."

    def on_prepare(self, number):
        answer = self.prepare(parse(number), "")
        return float(spell(answer.get("accepted_ballot", [-1, 0]))), answer.get("accepted_value"), answer["ok"]

    def on_accept(self, number, value):
        return self.accept(parse(number), value, "")["ok"]

    def on_commit(self, value):
        self.commit(value, "")

    def on_restart(self):
        self.resets += 1
        self.reset()
        if os.path.exists("agreed.txt"):
            os.remove("agreed.txt")

    def commit(self, value, instance):
        with open("agreed.txt", "a", encoding="utf-8") as file:
            file.write(f"{time.ctime()} {value}\n")
        return super().commit(value, instance)

    def announce(self, _ballot, value, instance):
        def repeat(node, resets):
            while resets == self.resets and not self.try_call(node, "commit", value, instance)["ok"]:
                time.sleep(0.2)

        self.commit(value, instance)
        for node in self.addresses.keys() - {self.me}:
            threading.Thread(target=repeat, args=(node, self.resets)).start()

    def call(self, node, method, *params):
        if method == "commit":
            return {"ok": super().call(node, method, params[0]) is None}
        answer = super().call(node, method, float(spell(params[0])), *params[1:-1])
        if method == "accept":
            return {"ok": answer}
        number, value, ok = answer
        return {"ok": ok} if value is None else {"ok": ok, "accepted_ballot": parse(number), "accepted_value": value}


class Member(Paxos):
    """The dialect "synod": a member among Synod's lab nodes. It learns only from commits."""

    methods = ["propose", "prepare", "accept", "commit", "decided", "restart"]

    def handler(self, name):
        return getattr(self, "on_" + name)

    def on_propose(self, value, instance, _options):
        return self.propose(value, instance)

    def on_prepare(self, ballot, instance, envelope):
        answer = self.prepare(parse(ballot), instance)
        if "accepted_ballot" in answer:
            answer["accepted_ballot"] = spell(answer["accepted_ballot"])
        return self.vote("promised", answer, instance, envelope)

    def on_accept(self, ballot, value, instance, envelope):
        return self.vote("accepted", self.accept(parse(ballot), value, instance), instance, envelope)

    def on_commit(self, _ballot, value, instance, envelope):
        return {"committed": self.commit(value, instance)["ok"], "generation": envelope["generation"]}

    def on_decided(self, instance):
        known = self.learn(instance)
        return {**known, "decided": known["ok"]}

    def on_restart(self, _options):
        return self.reset()

    def vote(self, word, answer, instance, envelope):
        promised = spell(self.state(instance)["promised"])
        return {**answer, word: answer["ok"], "promised_ballot": promised, "generation": envelope["generation"]}

    def announce(self, ballot, value, instance):
        self.commit(value, instance)
        for node in self.addresses.keys() - {self.me}:
            self.try_call(node, "commit", ballot, value, instance)

    def call(self, node, method, ballot, *params):
        answer = super().call(node, method, spell(ballot), *params)
        answer["ok"] = answer.get("promised") or answer.get("accepted")
        answer["promised"] = parse(answer.get("promised_ballot", "0.0"))
        answer["accepted_ballot"] = parse(answer.get("accepted_ballot", "0.0"))
        return answer


class WrongMember(Member, AcceptsBelowPromise):
    pass


class Mislabels(Paxos):
    """Sends UTF-8 and declares ASCII, as Perl's RPC::XML does unless it is told otherwise."""

    def call(self, node, method, *params):
        body = dumps(params, method).replace("?>", " encoding='us-ascii'?>", 1).encode()
        return Transport().request(self.addresses[node], "/RPC2", body)[0]


class MislabelsAnswers(Paxos):
    class server(Paxos.server):
        def _marshaled_dispatch(self, *request):
            answer = super()._marshaled_dispatch(*request)
            return answer.replace(b"?>", b" encoding='us-ascii'?>", 1) if b"accepted_value" in answer else answer


def parse(ballot):
    return [int(part) for part in str(ballot).split(".")]


def spell(ballot):
    return "{}.{}".format(*ballot)


if __name__ == "__main__":
    globals()[sys.argv[1]](*sys.argv[2:]).serve()
