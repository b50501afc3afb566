"""Known, named deviations from kube-scheduler's decisions.

The conformance run still counts what a deviation covers as disagreement; it reports it by name, so that a known
difference cannot hide a new one. docs/reference/rules/model-checks.md says why each is there.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Any

from ksched.testing.conformance.agreement import Compared


@dataclass(frozen=True)
class Deviation:
    """``covers(case, compared)`` says whether this is the reason why one part of one case's answer differs."""

    name: str
    why: str
    covers: Callable[[Mapping[str, Any], Compared], bool]


DEVIATIONS: tuple[Deviation, ...] = ()
"""All known ones; empty means every difference is a defect."""


def deviation_of(case: Mapping[str, Any], compared: Compared) -> str:
    """Return the name of the first deviation that covers a difference, "" if none does."""
    return next((d.name for d in DEVIATIONS if d.covers(case, compared)), "")
