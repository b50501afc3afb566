"""Rank the built-in policies of a panel by their own replays. plan.json stores the ranking."""

from __future__ import annotations

import math
from collections.abc import Mapping, Sequence
from functools import cmp_to_key, partial
from statistics import fmean
from typing import Any, NamedTuple

from ksched.common.result_directory.layout import PANEL
from ksched.report.analysis.grid import Grid
from ksched.report.analysis.means import Key, Values
from ksched.report.analysis.rules import lacked_inputs
from ksched.report.analysis.ties import is_tie
from ksched.report.data.results import POLICY_AXIS, Results
from ksched.report.metrics.registry import Metric


class Standing(NamedTuple):
    """A member's value in one part of the metric; None if it has none. ``fault`` says why it may not win."""

    policy: str
    part: str
    value: float | None
    fault: str = ""


class Ranking(NamedTuple):
    """The members of a panel in a metric.

    Attributes:
        standings: For each part of the metric, the best first. Those that may not win come last.
        axes: The values of the study's other axes at which they were replayed; empty for all.
        replicate: The label of the draw, period, cell or table that was replayed; "" for all.
        basis: A hash of the runs and settings from which it was made; "" if it cannot be reused.
    """

    metric: str
    standings: tuple[Standing, ...]
    axes: Mapping[str, str] = {}
    replicate: str = ""
    basis: str = ""

    @classmethod
    def from_json(cls, stored: Mapping[str, Any]) -> Ranking:
        """Read its entry in plan.json."""
        standings = tuple(Standing(**standing) for standing in stored["standings"])
        return cls(**{**stored, "standings": standings})

    @property
    def policies(self) -> list[str]:
        """The labels of all members."""
        return list(dict.fromkeys(standing.policy for standing in self.standings))

    @property
    def winners(self) -> list[str]:
        """The best member in each part."""
        best: dict[str, str] = {}
        for standing in self.standings:
            if not standing.fault:
                best.setdefault(standing.part, standing.policy)
        return list(dict.fromkeys(best.values()))

    def leaders(self, metric: Metric, part: str) -> list[str]:
        """List the members that may win and tie for the first place in a part."""
        values = {one.policy: one.value for one in self.standings if one.part == part and not one.fault}
        known = {policy: value for policy, value in values.items() if value is not None}
        best = next(iter(known.values()), math.nan)
        return [policy for policy, value in known.items() if is_tie(metric, value, best)]

    def best_first(self) -> list[str]:
        """List the members that may win, in the order of the first part."""
        return list(dict.fromkeys(standing.policy for standing in self.standings if not standing.fault))

    def to_json(self) -> dict[str, Any]:
        """Return its entry in plan.json."""
        return self._asdict() | {"standings": [standing._asdict() for standing in self.standings]}


def stored_ranking(results: Results) -> Ranking | None:
    """Return the ranking from which the rival of some results was chosen, if it was."""
    stored = results.plan.get(PANEL)
    return Ranking.from_json(stored) if stored else None


def rank(results: Results, members: Sequence[str], metric: Metric, part: str) -> Ranking:
    """Rank members in a part of a metric, or in all its parts. The first member sets the rules, and wins a tie.

    No limit applies: the rival is the best in the metric among those that keep the rules and do the work.
    """
    grid = Grid(results, {POLICY_AXIS: members[0]})
    measured = Values([metric])
    measured.add(grid)
    values = measured.for_ranking(members[0])
    means = values.means()
    uninformed = {run.axes[POLICY_AXIS] for run in results.finished if lacked_inputs(run)}

    faults_by_policy = _faults(values, members, metric)

    def standing(policy: str, part: str) -> Standing:
        value = fmean(means.get(Key(workload, policy, metric.name, part), math.nan) for workload in grid.workloads)
        if policy not in grid.policies:
            return Standing(policy, part, None, "could not run")
        if not math.isfinite(value):
            return Standing(policy, part, None, "has no value")
        if policy in uninformed:
            return Standing(policy, part, value, "lacks an input")
        faults = list(faults_by_policy.get(policy, {}).values())
        # As in the summary of a grid, a policy may win unless it is barred in most settings.
        return Standing(policy, part, value, faults[0] if 2 * len(faults) > len(grid.workloads) else "")

    standings: list[Standing] = []
    for name in [part] if part else dict.fromkeys(key.part for key in means):
        unordered = [standing(policy, name) for policy in members]
        standings += sorted(unordered, key=cmp_to_key(partial(_compare, metric)))
    return Ranking(metric.name, tuple(standings))


def _faults(values: Values, members: Sequence[str], metric: Metric) -> dict[str, dict[str, str]]:
    """State, by member and workload, a gap to the first member, or else less work than another."""
    faults: dict[str, dict[str, str]] = {}
    for policy in members[1:]:
        for workload, gap in values.gaps(policy, members[0], metric).items():
            faults.setdefault(policy, {})[workload] = gap.fault(policy, members[0])
    for (policy, workload), (other, gap) in values.gaps_in_work(members, metric).items():
        faults.setdefault(policy, {}).setdefault(workload, gap.fault(policy, other))
    return faults


def _compare(metric: Metric, one: Standing, other: Standing) -> int:
    """Return -1 if the first is better, 1 if the second is, and 0 for a tie."""
    if bool(one.fault) != bool(other.fault):
        return 1 if one.fault else -1
    if one.value is None or other.value is None or is_tie(metric, one.value, other.value):
        return 0
    return -1 if (one.value < other.value) == (metric.better == "lower") else 1
