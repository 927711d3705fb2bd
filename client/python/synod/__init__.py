"""A client of a Synod cluster: it asks another node when one fails, and does each write once.

    from synod import Cluster

    cluster = Cluster(["127.0.0.1:8000", "127.0.0.1:8001", "127.0.0.1:8002"])
    cluster.kv.put("color", "blue")
    with cluster.lock("nightly", ttl=10):
        cluster.files.append("log.txt", "started")
    for event in cluster.watch("color"):
        print(event.key, event.value)

It needs Python 3.9 or newer and nothing else, and its directory may be copied.

**Errors** say by their class whether a call had an effect. After a `DefiniteError` it certainly had none: you may make
it again. After an `IndefiniteError` it may have had one: `Cluster.outcome` tells. `code` is the fault's number.

**Durations** are seconds or a `timedelta`. A timeout is for the whole call, however many nodes are asked.

**Waits** for a lock, an item or an event last through outages, once any node has responded to this `Cluster`. They end
at their own deadline (`wait`, `idle`), plus at most three seconds to confirm the result, or when they are cancelled.
The logger `synod` and a watch's `on_connection` report an outage and its end.

**Another cluster** at the same addresses, such as one restored from a backup, is reported with `OtherCluster`, and ends
all locks, sessions and watches.

A `Cluster` may be used by many threads at once, and after a fork. It has threads of its own only while something waits
or renews.
"""

from ._barriers import Barrier
from ._batches import raise_for_errors
from ._board import Board, Post
from ._cluster import Cluster, Decision
from ._elections import Election
from ._errors import (
    Cancelled,
    Conflict,
    DefiniteError,
    Exists,
    Fenced,
    Forbidden,
    HistoryLost,
    IndefiniteError,
    LockBusy,
    LockLost,
    NotFound,
    OtherCluster,
    QueueEmpty,
    ResultEvicted,
    Retired,
    SessionLost,
    SynodError,
    Unavailable,
)
from ._files import Files
from ._keys import Entry, Event, Keys, Level, Transaction
from ._locks import Lock
from ._queues import Item, Queue
from ._services import Service
from ._sessions import Session
from ._watches import Watch
from ._writes import KeyOptions, Options

__version__ = "0.7.0"
__all__ = [
    "Barrier",
    "Board",
    "Cancelled",
    "Cluster",
    "Conflict",
    "Decision",
    "DefiniteError",
    "Election",
    "Entry",
    "Event",
    "Exists",
    "Fenced",
    "Files",
    "Forbidden",
    "HistoryLost",
    "IndefiniteError",
    "Item",
    "KeyOptions",
    "Keys",
    "Level",
    "Lock",
    "LockBusy",
    "LockLost",
    "NotFound",
    "Options",
    "OtherCluster",
    "Post",
    "Queue",
    "QueueEmpty",
    "ResultEvicted",
    "Retired",
    "Service",
    "Session",
    "SessionLost",
    "SynodError",
    "Transaction",
    "Unavailable",
    "Watch",
    "raise_for_errors",
]

# Tracebacks, pickles and `help` show the names that programs import.
for _name in __all__:
    globals()[_name].__module__ = __name__
