"""Takes what a recipe gives, and writes its token into a file that the cluster does not know: at once, and again when there is
a file "go".

The arguments: the recipe, the directory of these files, where to say the token there, and the nodes. Ends with 3 if both the
file and the cluster refuse a write, and with 4 if they disagree.
"""

import fcntl
import os
import sys
import time
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "client/python"))
from synod import Cluster, Fenced  # noqa: E402

recipe, directory, name, *nodes = sys.argv[1:]
files = Path(directory)
HOLDERS = 2 if recipe in ("semaphore", "barrier") else 1
# Long enough for a machine that is busy.
TTL = 3.0


def write(token):
    """The file refuses a token if as many higher ones have come as may be valid at the same time."""
    try:
        cluster.kv.put(f"guarded/{recipe}", name, fence=token)
        is_fenced = False
    except Fenced:
        is_fenced = True
    with open(files / "register", "a+") as register:
        fcntl.flock(register, fcntl.LOCK_EX)
        register.seek(0)
        is_old = len({other for other in map(int, register) if other > token}) >= HOLDERS
        if is_old or is_fenced:
            os._exit(3 if is_old and is_fenced else 4)
        register.write(f"{token}\n")


with Cluster(nodes, timeout=30) as cluster:
    if recipe == "queue":
        holder = cluster.queue("queue").take(TTL)
    elif recipe == "election":
        holder = cluster.election("election", TTL).campaign(name)
    elif recipe == "semaphore":
        holder = cluster.lock("semaphore", TTL, holders=HOLDERS)
    elif recipe == "barrier":
        holder = cluster.barrier("barrier", HOLDERS, TTL)
    elif recipe == "service":
        session = cluster.session(TTL).open()
        holder = cluster.lock("service", TTL, session=session)
    else:
        # The recipe says what the one is that is stopped. The other comes after it.
        holder = cluster.lock(recipe, TTL, shared=(recipe == "reader") == (name == "0"))
    holder.acquire()
    if recipe == "service":
        cluster.service("service").register(name, "here", session=session)
        assert cluster.service("service").list() == {name: "here"}
    write(holder.token)
    (files / name).write_text(f"{holder.token}\n")
    while not (files / "go").exists():
        time.sleep(0.02)
    write(holder.token)
