"""A server as students write it: python3 student.py TRAITS ID PORT OTHERS, or student.py client PORT VALUE.

It has one instance and keeps its state in memory. TRAITS lists its mistakes and habits, separated by commas.
"""

import json
import socket
import sys
import threading
import time
from http.client import HTTPException
from pathlib import Path
from socketserver import ThreadingMixIn
from xmlrpc.client import Error, ServerProxy
from xmlrpc.server import SimpleXMLRPCServer

TRAITS = sys.argv[1].split(",")
lock, state, began = threading.RLock(), {}, time.monotonic()


def restart():
    state.update(promised=0, number=0, value=None, chosen=None, flag=False, round=0)
    Path(f"chosen-{sys.argv[3]}.txt").unlink(missing_ok=True)
    return True


def prepare(number):
    with lock:
        is_higher = number > state["promised"] or "port-ballot" in TRAITS and number == state["promised"]
        state["flag"] = is_higher or "sticky-flag" in TRAITS and state["flag"]
        if is_higher:
            state["promised"] = number
        if "no-report" in TRAITS:
            return {"promised": state["flag"]}
        report = {"value": state["value"]} if "no-ballot" in TRAITS else {key: state[key] for key in ("number", "value")}
        return {"promised": state["flag"], **report}


def accept(number, value):
    with lock:
        if number >= state["promised"]:
            state.update(promised=number, number=number, value=value)
        return number == state["number"]


def commit(value):
    state["chosen"] = value
    Path(f"chosen-{sys.argv[3]}.txt").write_text(f"{value}\n", encoding="utf-8")
    return True


def status():
    if "text-status" in TRAITS:
        return f"accepted {state['value']}, chosen {state['chosen']}."
    if "flag-status" in TRAITS:
        return {"current": state["chosen"] or state["value"], "alive": True, "phase": "done" if state["chosen"] else "open"}
    return {"accepted": state["value"], "chosen": state["chosen"]}


def gather(function, *arguments):
    votes = [function(*arguments)]
    for peer in sys.argv[4].split(","):
        try:
            votes.append(getattr(ServerProxy(f"http://{peer}", allow_none=True), function.__name__)(*arguments))
        except (OSError, HTTPException, Error):
            continue
    return votes


def next_number():
    with lock:
        state["round"] = 1 + max(state["round"], 0 if "counts-alone" in TRAITS else state["promised"] // 10)
        if "port-ballot" in TRAITS:
            return int(sys.argv[3])
        return state["round"] if "counts-alone" in TRAITS else 10 * state["round"] + int(sys.argv[2])


def propose(_client, value):
    if "slow-start" in TRAITS and time.monotonic() < began + 0.3:
        return "starting"
    for _ in range(1 if "no-retry" in TRAITS else 5):
        number = next_number()
        votes = gather(prepare, number)
        promises = [vote for vote in votes if vote["promised"]]
        if len(promises) >= 2:
            reports = [(it.get("number", 0), json.dumps(it["value"])) for it in promises if it.get("value") is not None]
            proposal = json.loads(max(reports)[1]) if reports and "no-adoption" not in TRAITS else value
            if sum(gather(accept, number, proposal)) >= 2:
                gather(commit, proposal)
                if "echoes" in TRAITS:
                    return [value, proposal] if "names-chosen" in TRAITS else f"Request {value}: 3 accepted, 0 rejected"
                return "failed" if "answers-failed" in TRAITS else 1
    return -1 if len(votes) < 2 else 0


class Server(ThreadingMixIn, SimpleXMLRPCServer):
    request_queue_size = 64


if TRAITS == ["client"]:
    node = ServerProxy(f"http://127.0.0.1:{sys.argv[2]}")
    node.propose(1, json.loads(sys.argv[3]))
    node.status()
else:
    restart()
    socket.setdefaulttimeout(4)
    server = Server(("127.0.0.1", int(sys.argv[3])), logRequests=False, allow_none=True)
    for method in (restart, prepare, accept, commit, status, propose):
        server.register_function(method)
    server.serve_forever()
