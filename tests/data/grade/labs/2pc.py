"""Two-phase commit with presumed abort. Participants in doubt ask the coordinator."""

import json
import os
import threading
from pathlib import Path

from common import DEFECT, call, loses_race, serve

FILE = Path("state.json")
lock = threading.RLock()
state = json.loads(FILE.read_text()) if FILE.exists() else {"balance": 100, "last": 0, "prepared": {}, "committed": []}
running, finished = set(), {}
IS_STUCK = loses_race()
if DEFECT in ("forgets-vote", "never-asks-forgets-vote"):
    state["prepared"] = {}
if DEFECT == "forgets-decision":
    state["committed"] = []


def save():
    Path("new").write_text(json.dumps(state))
    os.replace("new", FILE)


def transfer(amount):
    if IS_STUCK:
        return False
    with lock:
        state["last"] += 1
        txn = f"t{state['last']}"
        running.add(txn)
        save()
    votes = [call(2, "prepare", txn, -amount), call(3, "prepare", txn, amount)]
    commits = {"one-yes": any(votes), "silence-is-yes": False not in votes}.get(DEFECT, all(votes))
    with lock:
        if commits:
            state["committed"].append(txn)
            save()
    acknowledgements = [call(node, "commit" if commits else "abort", txn) for node in (2, 3)]
    running.remove(txn)
    if DEFECT == "answers-failed":
        return "failed"
    return {"answers-zero": 0, "awaits-acknowledgements": all(acknowledgements) and commits}.get(DEFECT, commits)


def outcome(txn):
    with lock:
        return "wait" if txn in running else "commit" if txn in state["committed"] else "abort"


def prepare(txn, change):
    with lock:
        if (state["prepared"] and DEFECT != "no-lock") or state["balance"] + change < 0:
            return False
        state["prepared"][txn] = change
        save()
        return True


def commit(txn):
    with lock:
        finished[txn] = state["prepared"].pop(txn, finished.get(txn, 0) if DEFECT == "commits-twice" else 0)
        state["balance"] += finished[txn]
        save()
        return True


def abort(txn):
    with lock:
        state["prepared"].pop(txn, None)
        save()


def balance():
    return state["balance"]


def inquire():
    for txn in [] if DEFECT in ("never-asks", "never-asks-forgets-vote") else list(state["prepared"]):
        answer = call(1, "outcome", txn)
        if answer == "commit" and txn in state["prepared"]:
            commit(txn)
        elif answer == "abort" or (answer is None and DEFECT == "gives-up"):
            abort(txn)


serve([transfer, outcome, prepare, commit, abort, balance], inquire)
