"""Which locks fence a write: the one that it names, that of `synod lock`, and those of the enclosing blocks."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from ._arguments import expect
from ._calls import FENCED
from ._errors import OTHER_CLUSTER, Fenced
from ._grants import BLOCKS, Grant
from ._locks import Lock

if TYPE_CHECKING:
    from ._arguments import Duration
    from ._calls import Identity
    from ._cluster import Cluster


def with_fences(
    cluster: Cluster, method: str, options: dict[str, Any], fence: Lock | int | None, timeout: Duration | None
) -> tuple[dict[str, Any], Identity | None]:
    """Returns the options with the write's fences, and the only cluster in which their tokens are valid."""
    expect(fence is not True, "fence", "a Lock, a token or False", fence)
    if fence is False:
        return options, None
    options, grants = dict(options), []
    if isinstance(fence, Lock):
        grant = fence._grant
        _check_cluster(grant)
        if (token := grant.number) is None:
            raise fence._not_acquired()
        options.update(token=token, lock=grant.name)
        grants.append(grant)
    elif fence is not None:
        options.update(token=fence)
    if method in FENCED:
        if "token" not in options:
            options.update(cluster._inherited_fence)
        for block in BLOCKS.get():
            grant, token = block.grant, block.token()
            if token is not None and _is_of(cluster, grant, timeout):
                _check_cluster(grant)
                _add(options, {"token": token, "lock": grant.name})
                grants.append(grant)
    return options, next((grant.identity for grant in grants if grant._cluster is cluster), None)


def _add(options: dict[str, Any], fence: dict[str, Any]) -> None:
    """The first fence has options of its own, which nodes of every release know."""
    if "token" not in options:
        options.update(fence)
    elif options["token"] != fence["token"]:
        options["fences"] = [*options.get("fences", ()), fence]


def _is_of(cluster: Cluster, grant: Grant, timeout: Duration | None) -> bool:
    """Whether the grant is of this cluster, which the program may have connected to more than once."""
    if grant._cluster is cluster:
        return True
    if cluster._identity.id is None:
        cluster._ask("cluster.members", (), {"read": "local"}, timeout=timeout)
    return cluster._identity.id == grant.identity.id


def _check_cluster(grant: Grant) -> None:
    if grant.identity.replaced:
        raise Fenced(f"lock {grant.name!r} is lost: {grant.identity.replaced}; nothing was done", OTHER_CLUSTER)
