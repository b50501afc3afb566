"""Why a request stays, or why its patch is not offered."""

from __future__ import annotations

from enum import StrEnum
from typing import NamedTuple


class Effect(StrEnum):
    """What follows from an objection."""

    KEEP = "keep"
    """The request stays: in the replay, in the table and in the patch."""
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
        return self.effect == Effect.KEEP and self.container in ("", container) and self.resource in ("", resource)
