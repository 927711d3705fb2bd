"""Service discovery."""

from __future__ import annotations

import threading
from collections.abc import Callable, Iterator
from functools import partial
from typing import TYPE_CHECKING, Any

from ._arguments import Duration, expect
from ._waits import Waiter

if TYPE_CHECKING:
    from typing_extensions import Unpack

    from ._cluster import Cluster
    from ._watches import Watch
    from ._writes import KeyOptions


class Service:
    """Where the instances of a service answer: the keys `service/NAME/ID`.

    with cluster.session() as session:
        cluster.service("web").register("7", "10.0.0.7:80", session=session)
    """

    def __init__(self, cluster: Cluster, name: str) -> None:
        expect(isinstance(name, str), "name", "a string", name)
        self.name, self._cluster, self._prefix = name, cluster, "service/" + name + "/"

    def register(self, id: str, address: Any, **options: Unpack[KeyOptions]) -> None:
        """Lists an instance as long as `session` lives, or for `ttl` seconds. One of the two must be given."""
        self._cluster._write("service.register", (self.name, id, address), **options)

    def list(self) -> dict[str, Any]:
        """The addresses of the instances that are there now, by their ids."""
        return {entry.key[len(self._prefix) :]: entry.value for entry in self._cluster.kv.list(self._prefix)}

    def watch(
        self,
        *,
        idle: Duration | None = None,
        cancel: threading.Event | None = None,
        on_connection: Callable[[bool], object] | None = None,
    ) -> Iterator[dict[str, Any]]:
        """What `list` returns, now and after each change. `idle` and `on_connection` are as for `Cluster.watch`.

        Once `cancel` is set, it raises `Cancelled`.
        """
        start = partial(self._cluster.watch, self._prefix, existing=True, idle=idle, cancel=cancel, on_connection=on_connection)
        return self._changes(Waiter(self._cluster), start)

    def _changes(self, waiter: Waiter, start: Callable[[], Watch]) -> Iterator[dict[str, Any]]:
        waiter.check()
        watch = start()
        instances: dict[str, Any] = {}
        # All that were there come as one answer.
        for event in [next(watch) for _ in watch._listed]:
            instances[event.key[len(self._prefix) :]] = event.value
        yield dict(instances)
        for event in watch:
            id = event.key[len(self._prefix) :]
            if event.what == "put":
                instances[id] = event.value
            else:
                instances.pop(id, None)
            yield dict(instances)
