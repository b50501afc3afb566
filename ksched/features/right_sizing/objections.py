"""Why a request stays, or why its patch is not offered."""

from __future__ import annotations

import math
from collections.abc import Iterable, Mapping
from enum import StrEnum
from typing import NamedTuple

from ksched.objects.resources import CPU, MEMORY, shown

GRAINS = {CPU: 1, MEMORY: 1 << 20}
UNFINISHED_ROLLOUT = "unfinished-rollout"
LOST_REPLICAS = "lost-replicas"
"""The kinds of objection that a rehearsal gives."""


class Effect(StrEnum):
    """What follows from an objection."""

    KEEP = "keep"
    """The request stays: in the replay, in the table and in the patch."""
    WITHHOLD = "withhold"
    """The request stays in the table and in the patch, which makes its other changes."""
    NO_PATCH = "no patch"
    """The table has the new value, but no patch could set it."""
    CHECK = "check"
    """The workload's patch is held back until somebody has looked at it."""
    NOTE = "note"
    """The patch is offered."""


class Objection(NamedTuple):
    """A reason against new requests. Without a ``container`` or a ``resource``, it is about all of them."""

    kind: str
    effect: Effect
    text: str
    container: str = ""
    resource: str = ""

    def keeps(self, container: str, resource: str) -> bool:
        """Return whether it forbids changing a request."""
        if self.effect not in (Effect.KEEP, Effect.WITHHOLD):
            return False
        return self.container in ("", container) and self.resource in ("", resource)


def rounded_up(resource: str, amount: float) -> str:
    """Format an amount in whole millicores or MiB."""
    return shown(resource, int(-(-amount // GRAINS[resource])) * GRAINS[resource])


def share_of_cluster(added: Iterable[tuple[str, int]], replicas: int, capacity: Mapping[str, float]) -> float:
    """Return the share of the cluster that a patch requests in addition, by which the patches are ordered."""
    return math.fsum(replicas * amount / (capacity.get(resource) or math.inf) for resource, amount in added)
