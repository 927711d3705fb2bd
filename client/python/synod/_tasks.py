"""Runs the blocking steps of `async with`, so that a cancelled task leaves nothing behind."""

from __future__ import annotations

import threading
from collections.abc import Callable
from contextlib import suppress
from typing import TYPE_CHECKING

from ._arguments import T
from ._errors import SynodError

if TYPE_CHECKING:
    import asyncio


async def run_step(step: Callable[[], T], cancel: threading.Event | None = None, undo: Callable[[T], object] | None = None) -> T:
    """Returns the result of `step`. If the task is cancelled, this sets `cancel`, waits for the step, and undoes it.

    The step has a thread of its own: waiters could fill the loop's executor, and then no holder could release.
    """
    outcome, cancellation = await _run_to_end(step, cancel)
    if cancellation is None:
        return outcome.result()
    if outcome.exception() is None and undo:
        undone, _ = await _run_to_end(lambda: undo(outcome.result()), None)
        # A lease that could not be ended expires.
        with suppress(SynodError):
            undone.result()
    raise cancellation


async def _run_to_end(step: Callable[[], T], cancel: threading.Event | None) -> tuple[asyncio.Future[T], BaseException | None]:
    """Returns the finished step, and the task's cancellation if one arrived meanwhile."""
    # Imported here, because this takes longer than importing the whole client.
    import asyncio
    from concurrent.futures import Future

    result: Future[T] = Future()

    def run() -> None:
        try:
            result.set_result(step())
        except BaseException as error:  # noqa: BLE001
            result.set_exception(error)

    # A daemon, so that a wait whose loop has stopped does not keep the program from exiting.
    threading.Thread(target=run, daemon=True).start()
    outcome = asyncio.wrap_future(result)
    cancellation = None
    while not outcome.done():
        try:
            await asyncio.wait([outcome])
        except asyncio.CancelledError as error:
            cancellation = error
            if cancel:
                cancel.set()
    return outcome, cancellation


def current_task() -> object:
    import asyncio

    return asyncio.current_task()


def is_cancellation(kind: type[BaseException] | None) -> bool:
    """Whether a block ends because its task was cancelled."""
    import asyncio

    return kind is not None and issubclass(kind, asyncio.CancelledError)
