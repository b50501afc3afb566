"""Read a node's watts and PUE from its annotations. Anyone may write these, so an invalid one counts as unknown."""

from __future__ import annotations

import math

from ksched.objects.core.node import Node
from ksched.objects.wellknown import POWER_ANNOTATIONS


def annotated_watts(node: Node) -> tuple[float, float]:
    """Return a node's power when idle and at full load; NaN for both unless it states both."""
    idle = _number(node, "idle_watts")
    full = _number(node, "max_watts")
    if 0 <= idle <= full < math.inf:
        return idle, full
    return math.nan, math.nan


def annotated_pue(node: Node) -> float:
    """Return the power usage effectiveness of a node's site; 1 if it is unknown."""
    pue = _number(node, "pue")
    return pue if 1 <= pue < math.inf else 1.0


def _number(node: Node, name: str) -> float:
    try:
        return float(node.metadata.annotations[POWER_ANNOTATIONS[name]])
    except (KeyError, ValueError):
        return math.nan
