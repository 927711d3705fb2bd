"""A correct Paxos server in the dialect "textbook": python3 right.py ID PORT HOST:PORT,HOST:PORT,...

It calls its peers one by one, and its own acceptor directly.
"""

import os
import pickle
import random
import socket
import sys
import threading
import time
from http.client import HTTPException
from socketserver import ThreadingMixIn
from xmlrpc.client import Error, ServerProxy
from xmlrpc.server import SimpleXMLRPCServer

JOURNAL = "journal"
NO = {"ok": False}


class ThreadedServer(ThreadingMixIn, SimpleXMLRPCServer):
    daemon_threads = True
    request_queue_size = 64


class Paxos:
    attempts = 8
    timeout = 4
    server = ThreadedServer
    methods = ["propose", "prepare", "accept", "commit", "decided", "learn", "reset"]

    def __init__(self, me, port, addresses):
        self.me, self.port = int(me), int(port)
        self.addresses = dict(enumerate(addresses.split(","), 1))
        self.majority = len(self.addresses) // 2 + 1
        self.lock = threading.RLock()
        self.instances = {}
        # Unbuffered writes survive the end of the process, which is the crash that the grader causes.
        self.journal = open(JOURNAL, "a+b", buffering=0)
        self.load()

    def serve(self):
        socket.setdefaulttimeout(self.timeout)
        server = self.server(("127.0.0.1", self.port), logRequests=False, allow_none=True)
        server.register_introspection_functions()
        server.register_multicall_functions()
        for name in self.methods:
            server.register_function(self.handler(name), name)
        server.serve_forever()

    def handler(self, name):
        return getattr(self, name)

    # The state.

    def load(self):
        with open(JOURNAL, "rb") as journal:
            while journal.tell() < os.path.getsize(JOURNAL):
                instance, changes = pickle.load(journal)
                self.state(instance).update(changes)

    def state(self, instance):
        return self.instances.setdefault(instance, {"promised": [0, 0], "accepted": {}, "round": 0})

    def save(self, instance, **changes):
        with self.lock:
            self.journal.write(pickle.dumps((instance, changes)))
            self.state(instance).update(changes)

    def reset(self):
        with self.lock:
            self.instances.clear()
            self.journal.truncate(0)
        return True

    # The acceptor.

    def prepare(self, ballot, instance):
        with self.lock:
            state = self.state(instance)
            if ballot < state["promised"]:
                return {**NO, "promised": state["promised"]}
            self.save(instance, promised=ballot)
            return {"ok": True, **state["accepted"]}

    def accept(self, ballot, value, instance):
        with self.lock:
            if ballot < self.state(instance)["promised"]:
                return NO
            self.save(instance, promised=ballot, accepted={"accepted_ballot": ballot, "accepted_value": value})
            return {"ok": True}

    # The learner.

    def commit(self, value, instance):
        self.save(instance, value=value)
        return {"ok": True}

    def learn(self, instance):
        state = self.state(instance)
        return {"ok": True, "value": state["value"]} if "value" in state else NO

    def decided(self, instance):
        if not self.learn(instance)["ok"]:
            for answer in granted(self.broadcast("learn", instance)):
                self.commit(answer["value"], instance)
        return self.learn(instance)

    # The proposer.

    def propose(self, value, instance):
        seen = 0
        for attempt in range(self.attempts):
            if self.learn(instance)["ok"]:
                break
            ballot = self.next_ballot(instance, seen)
            answers = self.broadcast("prepare", ballot, instance)
            seen = max(answer.get("promised", ballot)[0] for answer in answers)
            if len(granted(answers)) >= self.majority:
                reports = [answer for answer in answers if "accepted_value" in answer]
                proposal = self.adopt(reports) if reports else value
                if self.is_chosen(self.broadcast("accept", ballot, proposal, instance)):
                    self.announce(ballot, proposal, instance)
                    return {"ok": True, "value": proposal}
            time.sleep(random.uniform(0, 0.001 * 2**attempt))
        return self.learn(instance)

    def next_ballot(self, instance, seen):
        with self.lock:
            state = self.state(instance)
            self.save(instance, round=max(seen, state["round"], state["promised"][0]) + 1)
            return [state["round"], self.me]

    def adopt(self, reports):
        return max(reports, key=lambda report: report["accepted_ballot"])["accepted_value"]

    def is_chosen(self, answers):
        return len(granted(answers)) >= self.majority

    def announce(self, _ballot, value, instance):
        self.broadcast("commit", value, instance)

    def broadcast(self, method, *params):
        """The answers of all servers, this one's first."""
        answers = [getattr(self, method)(*params)]
        return answers + [self.try_call(node, method, *params) for node in self.addresses if node != self.me]

    def try_call(self, node, method, *params):
        try:
            return self.call(node, method, *params)
        except (OSError, HTTPException, Error):
            return NO

    def call(self, node, method, *params):
        with ServerProxy(f"http://{self.addresses[node]}") as peer:
            return getattr(peer, method)(*params)


def granted(answers):
    return [answer for answer in answers if answer["ok"]]


if __name__ == "__main__":
    Paxos(*sys.argv[1:]).serve()
