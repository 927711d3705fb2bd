"""Two-phase commit with presumed abort. Participants in doubt ask the coordinator."""

import json
import os
import threading
import time
from pathlib import Path

from common import DEFECTS, call, loses_race, serve

FILE = Path("state.json")
lock = threading.RLock()
state = json.loads(FILE.read_text()) if FILE.exists() else {"balance": 100, "last": 0, "prepared": {}, "committed": []}
running, finished = set(), {}
IS_STUCK = loses_race()
if "pauses" in DEFECTS and FILE.exists():
    time.sleep(1)
if "forgets-vote" in DEFECTS:
    state["prepared"] = {}
if "resets-balance" in DEFECTS:
    state["balance"] = 100
if "forgets-decision" in DEFECTS:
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
    commits = any(votes) if "one-yes" in DEFECTS else False not in votes if "silence-is-yes" in DEFECTS else all(votes)
    with lock:
        if commits:
            state["committed"].append(txn)
            save()
    acknowledgements = []
    for node in (2, 3):
        acknowledgements.append(call(node, "commit" if commits else "abort", txn))
        if "pauses" in DEFECTS and node == 2:
            time.sleep(0.5)
    if "repeats-commits" in DEFECTS and commits and not all(acknowledgements):
        acknowledgements = [call(node, "commit", txn) for node in (2, 3)]
    running.remove(txn)
    if "answers-failed" in DEFECTS:
        return "failed"
    return 0 if "answers-zero" in DEFECTS else commits and ("awaits-acknowledgements" not in DEFECTS or all(acknowledgements))


def outcome(txn):
    with lock:
        return "wait" if txn in running else "commit" if txn in state["committed"] else "abort"


def prepare(txn, change):
    with lock:
        if (state["prepared"] and "no-lock" not in DEFECTS) or state["balance"] + change < 0:
            return False
        state["prepared"][txn] = change
        save()
        return True


def commit(txn):
    with lock:
        finished[txn] = state["prepared"].pop(txn, finished.get(txn, 0) if "commits-twice" in DEFECTS else 0)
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
    for txn in [] if "never-asks" in DEFECTS else list(state["prepared"]):
        answer = call(1, "outcome", txn)
        if answer == "commit" and txn in state["prepared"]:
            commit(txn)
        elif answer == "abort" or (answer is None and "gives-up" in DEFECTS):
            abort(txn)


serve([transfer, outcome, prepare, commit, abort, balance], inquire)
