"""The table ``plugin_effects``: what the filters and scores of a run did, in a sample of its decisions."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Any

import pyarrow as pa

from ksched.common.accounting.names import EFFECTS
from ksched.framework import Framework
from ksched.framework.decide.effects import EffectCounter
from ksched.framework.diagnostics.plugin_watch import deciding_points
from ksched.runs.feature import Feature

_USUAL_SHARE = 1 / 200
"""Counted pods for each job. Their decisions take none of the cheaper routes, and so cost several others."""
_MIN_PODS = 32
_LARGEST_SHARE = 1 / 2
_SCHEMA = pa.schema(
    dict.fromkeys(("profile", "plugin", "point"), pa.string()) | dict.fromkeys(("decisions", *EFFECTS), pa.int64())
)


def sampled_share(pods: int, jobs: int) -> float:
    """Return the share of a run's pods whose decisions are counted."""
    return min(max(_MIN_PODS, _USUAL_SHARE * jobs) / max(pods, 1), _LARGEST_SHARE)


def count_effects(frameworks: Iterable[Framework], share: float) -> None:
    """Let some frameworks count what their plugins do for a share of the pods."""
    for framework in frameworks:
        own = deciding_points(framework.records.values())
        expected = [(name, point) for name, points in own.items() for point in points]
        framework.effects = EffectCounter(framework.deciding, framework.seed, share, expected)


def idle_plugins(frameworks: Iterable[Framework]) -> dict[str, list[str]]:
    """Return the points at which a user's filter or score has had no effect in any decision so far, by plugin."""
    counters = [framework.effects for framework in frameworks if framework.effects is not None]
    expected = {pair for counter in counters for pair in counter.expected}
    acting = {pair for counter in counters for pair in counter.expected - counter.idle()}
    idle: dict[str, list[str]] = {}
    for name, point in sorted(expected - acting):
        idle.setdefault(name, []).append(point)
    return idle


def effects_table(frameworks: Sequence[Framework], features: Iterable[Feature[Any]] = ()) -> pa.Table:
    """Tabulate the counts so far. Each of several schedulers has its own rows."""
    rows = []
    for framework in frameworks:
        if framework.effects is not None:
            rows += [row | {"profile": framework.profile.scheduler_name} for row in framework.effects.rows()]
    for feature in features:
        rows += feature.plugin_effects()
    return pa.Table.from_pylist(rows, _SCHEMA)
