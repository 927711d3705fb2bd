"""Barriers."""

from __future__ import annotations

import threading

from ._errors import Fenced, IndefiniteError, LockLost, OtherCluster, Unavailable
from ._grants import Grant
from ._locks import Lock
from ._waits import Wait, Waiter


class Barrier(Lock):
    """A meeting of several programs: see `Cluster.barrier`.

        with cluster.barrier("phase 1", 3):
            compute()

    Who dies in its block holds up the others for no longer than `ttl` seconds. Each party needs an object of its own: a
    second `acquire` raises `ValueError`. Only the writes that pass `fence=barrier` are fenced.
    """

    _fences_block = _takes_turns = False

    def release(self) -> None:
        """Leaves, and waits until all others have. Raises `LockLost` if it had to leave before.

        The others may take any time: here `wait` limits only an outage. `cancel` ends this wait too.
        Raises `Unavailable` or `IndefiniteError` if the cluster does not confirm the call.
        """
        self._conclude(self._grant, None, threading.Event())

    def _conclude(self, grant: Grant, kind: type[BaseException] | None, task_cancel: threading.Event) -> None:
        token, request = self._end(grant, "lock.release", self.name, self.owner)
        waiter = Waiter(self._cluster, self._cancel, task_cancel=task_cancel)
        args, options, is_released = (self.name, self.owner, token), {"request": request, "wait_ms": 1000}, False
        try:
            while not is_released:
                wait = Wait(waiter, self.wait)
                is_released = wait.retry(self._send, grant, "lock.release", args, options, wait)["released"]
        except (Fenced, OtherCluster) as error:
            raise LockLost(f"lock {self.name!r} was lost: {error}", error.code) from error
        except (Unavailable, IndefiniteError) as error:
            text = f"left barrier {self.name!r}, but cannot confirm that the other parties have"
            raise IndefiniteError(text, error.code, request) from error
        self._cluster._give_back(grant.client)
