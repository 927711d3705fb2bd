"""Files of lines."""

from __future__ import annotations

import builtins
from typing import TYPE_CHECKING

from ._arguments import Duration

if TYPE_CHECKING:
    from typing_extensions import Unpack

    from ._cluster import Cluster
    from ._writes import Options


class Files:
    """Files of lines. Writes take `fence=`, a held lock or its token: see `Lock`."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster

    def create(self, name: str, **options: Unpack[Options]) -> None:
        """Makes an empty file. If there is one: `Exists`."""
        self._cluster._write("files.create", (name,), **options)

    def append(self, name: str, line: str, **options: Unpack[Options]) -> None:
        """Adds a line. If there is no such file: `NotFound`."""
        self._cluster._write("files.append", (name, line), **options)

    def read(self, name: str, *, timeout: Duration | None = None) -> str:
        """The whole text, as of one moment. If there is no such file: `NotFound`."""
        return str(self._cluster.call("files.read", name, timeout=timeout)["text"])

    def delete(self, name: str, **options: Unpack[Options]) -> None:
        """Deletes a file. If there is none: `NotFound`."""
        self._cluster._write("files.delete", (name,), **options)

    def list(self) -> builtins.list[str]:
        """The names of all files."""
        return [row["name"] for row in self._cluster.call("files.list")]
