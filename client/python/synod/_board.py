"""The board."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING, Any, NamedTuple

from ._keys import same_revision

if TYPE_CHECKING:
    from typing_extensions import Unpack

    from ._cluster import Cluster
    from ._writes import Options


class Post(NamedTuple):
    """A post on the board. `author` is the ID of the node that received it."""

    id: int
    text: str
    author: int


class Board:
    """Texts that all nodes show in one order."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster

    def post(self, text: str, **options: Unpack[Options]) -> int:
        """Adds a post, and returns its ID."""
        return int(self._cluster._write("board.strong.post", (text,), **options)["id"])

    def modify(self, id: int, text: str, **options: Unpack[Options]) -> None:
        """Replaces the text of a post. If there is no such post: `NotFound`."""
        self._cluster._write("board.strong.modify", (id, text), **options)

    def delete(self, id: int, **options: Unpack[Options]) -> None:
        """Takes a post away. If there is none: `NotFound`."""
        self._cluster._write("board.strong.delete", (id,), **options)

    def list(self) -> Iterator[Post]:
        """The posts at the moment of the first page, in order. They are fetched as they are needed."""
        options: dict[str, Any] = {"limit": 1000}
        while True:
            rows = self._cluster.call("board.strong.list", options)
            for row in rows:
                yield Post(int(row["id"]), row["text"], int(row["author"]))
            if not rows or rows[-1].get("more") is False:
                return
            options = {"limit": 1000, "after": str(int(rows[-1]["id"])), **same_revision(rows[-1])}
