"""A strong board, ordered by the highest running server and shown as HTML; an eventual one, shown as JSON."""

import json
import threading
import time
from http.client import HTTPConnection, HTTPException
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qsl

from common import (
    DEFECT,
    DEFECTS,
    ME,
    OTHERS,
    PEERS,
    PORT,
    loses_race,
    periodically,
    spawn,
)

lock = threading.RLock()
log, unordered = [], []  # strong: [id, text]; a text of None deletes
arrived = {}  # strong, if each update is sent alone: position -> update
posts, unsent = {}, set()  # eventual: id -> [clock, server, text]
appended = []  # eventual, if each new post is also sent alone: its id, once per arrival
IS_LEADERLESS = loses_race()
# The values of the buttons that edit and delete, if the strong board has forms of its own.
BUTTONS = ["change", "remove"] if "own-form" in DEFECTS else ["a", "b"] if "cryptic-form" in DEFECTS else []


def send(node, path, data):
    try:
        connection = HTTPConnection(PEERS[node])
        connection.request("POST", path, json.dumps(data))
        return connection.getresponse().status == 200
    except (OSError, HTTPException):
        return False


def write_strong(key, text):
    if "shows-early" in DEFECTS and not key:
        unordered.append(text)
    if IS_LEADERLESS:
        return False
    leaders = [max(PEERS)] if "fixed-leader" in DEFECTS else reversed(PEERS)
    return any(send(node, "/order", [key, text]) for node in leaders)


def order(update):
    with lock:
        log.append([update[0] or str(len(log)), update[1]])
        for node in OTHERS:
            if "shows-gaps" in DEFECTS or "buffers" in DEFECTS:
                spawn(send, node, "/update", [len(log) - 1, log[-1]])
            else:
                spawn(send, node, "/log", list(log))


def insert(numbered):
    with lock:
        arrived.update([numbered])
        while len(log) in arrived:
            log.append(arrived.pop(len(log)))


def extend(longer):
    with lock:
        log.extend(longer[len(log):])


def write_eventual(key, text):
    if "last-arrival" in DEFECTS and key:
        spawn(edit_everywhere, key, text)
        return True
    with lock:
        clock = 1 + max((post[0] for post in posts.values()), default=0)
        merge({key or f"{clock:04}.{ME}": [clock, ME, text]})
    for node in OTHERS:
        spawn(spread, node)
        if "appends-again" in DEFECTS and not key:
            spawn(send, node, "/append", f"{clock:04}.{ME}")
    return True


def edit_everywhere(key, text):
    # Part of the defect: server 2 is late, so the edits conflict only if the grader waits for both.
    time.sleep(0.1 * (ME - 1))
    replace([key, text])
    for node in OTHERS:
        spawn(send, node, "/replace", [key, text])


def replace(edit):
    with lock:
        posts[edit[0]] = [10**6, 0, edit[1]]


def spread(node):
    if not send(node, "/merge", dict(posts)) and "sends-once" not in DEFECTS:
        unsent.add(node)


def resend():
    for _ in range(len(unsent)):
        spawn(spread, unsent.pop())


def merge(theirs):
    compared = 1 if "no-tie-break" in DEFECTS else 2
    with lock:
        for key, post in theirs.items():
            is_unknown = key not in posts or ("no-tombstones" in DEFECTS and posts[key][2] is None)
            if is_unknown or post[:compared] > posts[key][:compared]:
                posts[key] = post


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        with lock:
            if self.path == "/board":
                early = [("new", text) for text in unordered if text not in [text for _, text in log]]
                if "shows-gaps" in DEFECTS:
                    early += [arrived[position] for position in sorted(arrived)]
                form = '<form method="post" action="/board/{}/"><input name="entry" value="{}"></form>'
                if DEFECT in ("needs-readonly", "needs-unlisted"):
                    form = form.replace("</form>", '<input type="text" name="version" value="7" readonly></form>')
                if DEFECT == "needs-unlisted":
                    form = form.replace("</form>", '<select name="delete"><option>0<option>1</select></form>')
                if BUTTONS:
                    buttons = "".join(f'<input type="submit" name="delete" value="{value}">' for value in BUTTONS)
                    form = form.replace("entry", "new_text").replace("</form>", buttons + '<input name="note"></form>')
                page = "".join(form.format(key, text) for key, text in [*dict(log).items(), *early] if text)
                if BUTTONS:
                    page += '<form method="post" action="/board"><textarea name="message"></textarea></form>'
            else:
                keys = posts if "arrival-order" in DEFECTS else sorted(posts)
                keys = [*keys, *(key for key in keys if appended.count(key) > 1)]
                page = json.dumps([{"entry": posts[key][2], "id": key} for key in keys if posts[key][2]])
        self.reply(200, page)

    def do_POST(self):
        body = self.rfile.read(int(self.headers["Content-Length"])).decode()
        route, _, key = self.path.strip("/").partition("/")
        if route in ("board", "eventual"):
            form = dict(parse_qsl(body))
            if BUTTONS and route == "board":
                if key and form.get("delete") not in BUTTONS:
                    return self.reply(200)
                form = {"entry": form["new_text" if key else "message"], "delete": str(int(form.get("delete") == BUTTONS[1]))}
            if "scripted-delete" in DEFECTS:
                if "strict" in DEFECTS and form.get("delete") == "1":
                    return self.reply(400)
                form["delete"] = form.get("drop")
            if key and {"needs-readonly": "version", "needs-unlisted": "secret"}.get(DEFECT, "entry") not in form:
                return self.reply(400)
            write = write_strong if route == "board" else write_eventual
            self.reply(200 if write(key, None if form.get("delete") == "1" else form["entry"]) else 503)
        else:
            strong = {"order": order, "log": extend, "update": insert}
            {**strong, "merge": merge, "replace": replace, "append": appended.append}[route](json.loads(body))
            self.reply(200)

    def reply(self, status, page=""):
        self.send_response_only(status)
        self.end_headers()
        self.wfile.write(page.encode())


spawn(periodically, resend)
ThreadingHTTPServer.request_queue_size = 64
ThreadingHTTPServer(("127.0.0.1", PORT), Handler).serve_forever()
