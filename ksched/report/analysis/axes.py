"""Find out from the stored runs what each axis of an experiment changes, and place its values on a scale."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple

from ksched.common.csv_files import is_number
from ksched.common.times import parse_duration
from ksched.report.data.results import SEED_AXIS, Results, Run
from ksched.units import SECOND

_DECISION_KEYS = ("decision", "decision_per_node")
"""The keys of ``cluster.scheduler`` that make up the decision time. A policy's own time is stored there too."""


class _Inputs(NamedTuple):
    """What a stored run was made from."""

    policy: object
    decision_time: Mapping[str, Any]
    rest: object


class AxisEffect(NamedTuple):
    """The runs that differ from the first one along an axis, in their ``policy`` and in their ``decision_time``."""

    policy: list[Run]
    decision_time: list[Run]


class AxisScale(NamedTuple):
    """The position of each value of an axis, by its name. ``unit`` is "s" for durations, "%" for shares, or else ""."""

    positions: Mapping[str, float]
    unit: str


def varied_axes(results: Results) -> list[str]:
    """List the axes other than the seed that have several values."""
    return [name for name, values in results.axes.items() if len(values) > 1 and name != SEED_AXIS]


def axis_effect(results: Results, axis: str) -> AxisEffect | None:
    """Find the runs whose policy or decision time an axis changes; None if it changes anything else."""
    effect = AxisEffect([], [])
    for first, *others in _runs_along(results, axis):
        reference = _inputs(first)
        for run in others:
            inputs = _inputs(run)
            if inputs.rest != reference.rest:
                return None
            if inputs.policy != reference.policy:
                effect.policy.append(run)
            if inputs.decision_time != reference.decision_time:
                effect.decision_time.append(run)
    return effect


def is_decision_time(results: Results, axis: str) -> bool:
    """Return whether an axis changes decision times, and nothing else."""
    effect = axis_effect(results, axis)
    return effect is not None and bool(effect.decision_time) and not effect.policy


def axis_scales(results: Results) -> dict[str, AxisScale]:
    """Return the scale of each varied axis whose values are numbers, durations, or names for decision times."""
    return {axis: scale for axis in varied_axes(results) if (scale := _axis_scale(results, axis))}


def _axis_scale(results: Results, axis: str) -> AxisScale | None:
    names = results.axes[axis]
    if all(map(is_number, names)):
        return AxisScale({name: float(name) for name in names}, "")
    if all(name.endswith("%") and is_number(name[:-1]) for name in names):
        return AxisScale({name: float(name[:-1]) for name in names}, "%")
    if is_decision_time(results, axis):
        return _duration_scale(names) or _decision_scale(results, axis)
    # Without another unit beside it, "500m" may be a quantity of CPU.
    if all(is_number(name.lower().removesuffix("m")) for name in names):
        return None
    return _duration_scale(names)


def _duration_scale(names: Sequence[str]) -> AxisScale | None:
    try:
        return AxisScale({name: parse_duration(name) / SECOND for name in names}, "s")
    except ValueError:
        return None


def _decision_scale(results: Results, axis: str) -> AxisScale | None:
    """Place values such as "fast" and "slow" at their decision times, if these all differ."""
    for runs in _runs_along(results, axis):
        for key in _DECISION_KEYS:
            positions = {run.axes[axis]: _seconds(_inputs(run).decision_time[key]) for run in runs}
            if len(set(positions.values())) == len(results.axes[axis]):
                return AxisScale(positions, "s")
    return None


def _seconds(delay: Mapping[str, Any] | int | None) -> float:
    """Return a stored duration, or the centre of a stored distribution."""
    if not isinstance(delay, Mapping):
        return (delay or 0) / SECOND
    if delay["kind"] == "uniform":
        return float(delay["low"] + delay["high"]) / 2 / SECOND
    return float(sum(delay.get(key, 0) for key in ("value", "mean", "median", "offset"))) / SECOND


def _runs_along(results: Results, axis: str) -> list[list[Run]]:
    """Group the finished runs that agree on all other axes."""
    groups: dict[frozenset[tuple[str, str]], list[Run]] = {}
    for run in results.finished:
        others = frozenset(item for item in run.axes.items() if item[0] != axis)
        groups.setdefault(others, []).append(run)
    return list(groups.values())


def _inputs(run: Run) -> _Inputs:
    config = dict(run.facts.get("config", run.config))
    policy = (config.pop("policy", None), run.facts.get("plugins"))
    cluster = dict(config.pop("cluster", None) or {})
    scheduler = dict(cluster.pop("scheduler", None) or {})
    decision_time = {key: scheduler.pop(key, None) for key in _DECISION_KEYS}
    return _Inputs(policy, decision_time, (run.trace, config, cluster, scheduler))
