"""Rank the built-in policies of a panel by one replay each. plan.json stores the ranking."""

from __future__ import annotations

import math
from collections.abc import Mapping, Sequence
from functools import cmp_to_key, partial
from typing import Any, NamedTuple

from ksched.common.result_directory.layout import PANEL
from ksched.report.analysis.eligibility import Eligibility, gaps_to_others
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
        axes: The values of the study's other axes at which they were replayed.
        replicate: The label of the draw, period, cell or table that was replayed; "" for the whole trace.
    """

    metric: str
    standings: tuple[Standing, ...]
    axes: Mapping[str, str] = {}
    replicate: str = ""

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

    def best_first(self) -> list[str]:
        """List the members that may win, in the order of the first part."""
        return list(dict.fromkeys(standing.policy for standing in self.standings if not standing.fault))

    def to_json(self) -> dict[str, Any]:
        """Return its entry in plan.json."""
        return self._asdict() | {"standings": [standing._asdict() for standing in self.standings]}


def stored_ranking(results: Results) -> Ranking | None:
    """Return the ranking from which the rival of some results was chosen, if it was."""
    stored = results.plan.get(PANEL)
    if not stored:
        return None
    standings = tuple(Standing(**standing) for standing in stored["standings"])
    return Ranking(**stored | {"standings": standings})


def rank(results: Results, members: Sequence[str], metric: Metric, part: str) -> Ranking:
    """Rank members in a part of a metric, or in all its parts. The first member sets the rules, and wins a tie."""
    grid = Grid(results, {POLICY_AXIS: members[0]})
    (workload,) = grid.workloads
    values = Values([metric])
    values.add(grid)
    means = values.means()
    work = values.work_by_policy()
    uninformed = {run.axes[POLICY_AXIS] for run in results.finished if lacked_inputs(run)}

    def standing(policy: str, part: str) -> Standing:
        value = means.get(Key(workload, policy, metric.name, part))
        if policy not in grid.policies:
            return Standing(policy, part, None, "could not run")
        if value is None or not math.isfinite(value):
            return Standing(policy, part, None, "has no value")
        if policy in uninformed:
            return Standing(policy, part, value, "lacks an input")
        gaps = gaps_to_others(policy, {name: work[name][workload] for name in grid.policies}, metric.name)
        others = [name for name in grid.policies if name != policy]
        checks = {name: values.eligibility(policy, name, metric, part, work)[workload] for name in others}
        if gap := next(filter(None, [*gaps.values(), *(check.idling for check in checks.values())]), None):
            return Standing(policy, part, value, gap.fault)
        return Standing(policy, part, value, checks.get(members[0], Eligibility()).conflict)

    standings: list[Standing] = []
    for name in [part] if part else dict.fromkeys(key.part for key in means):
        unordered = [standing(policy, name) for policy in members]
        standings += sorted(unordered, key=cmp_to_key(partial(_compare, metric)))
    return Ranking(metric.name, tuple(standings))


def _compare(metric: Metric, one: Standing, other: Standing) -> int:
    """Return -1 if the first is better, 1 if the second is, and 0 for a tie."""
    if bool(one.fault) != bool(other.fault):
        return 1 if one.fault else -1
    if one.value is None or other.value is None or is_tie(metric, one.value, other.value):
        return 0
    return -1 if (one.value < other.value) == (metric.better == "lower") else 1
