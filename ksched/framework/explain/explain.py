"""Evaluate every plugin on every node, keeping all rejections and raw, normalised and weighted scores.

Unlike ``Framework.schedule``, this does not stop at a node's first rejection. It is read-only and uncached, so it also
checks the cached algorithm.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace
from itertools import compress

import numpy as np

from ksched.framework.cycle import Cycle
from ksched.framework.decide import selection
from ksched.framework.decide.best_nodes import ranks_within_ties
from ksched.framework.decide.evaluation import Filtered, Scored, ScoresOfRows
from ksched.framework.decide.invoke import ignoring_division_by_zero
from ksched.framework.decide.masked_scores import remasked
from ksched.framework.decide.plain import NO_OPINION, PlainEvaluation, normalized, raw_scores_of, wants_score
from ksched.framework.decide.verdicts import PASSES
from ksched.framework.decisions import Decision, ScoreDetail
from ksched.framework.explain.explanation import Explanation
from ksched.framework.explain.obstacles import Obstacle, find_intended, find_nearest, find_obstacles, find_shortage
from ksched.framework.extensions.extender_transport import ExtenderError
from ksched.framework.extensions.extenders import EXTENDER
from ksched.framework.framework import Framework
from ksched.framework.status import Status
from ksched.tables import NodeView, PodView
from ksched.tables.arrays import BoolArray

__all__ = ["Explanation", "Obstacle", "ScoreDetail", "explain"]


@ignoring_division_by_zero
def explain(
    framework: Framework,
    pod: PodView,
    cycle: Cycle | None = None,
    *,
    fit_on: Iterable[str] = (),
    decision: Decision | None = None,
) -> Explanation:
    """Evaluate every plugin of ``framework`` for ``pod`` on every node.

    ``fit_on`` names the nodes for :attr:`Explanation.obstacles`. ``decision`` is computed if omitted. Stateful plugins
    observe these calls; use a :func:`~ksched.framework.explain.twin.twin` to isolate them.
    """
    explainer = Explainer(framework, pod, cycle or framework.new_cycle(pod))
    start = framework.order.start
    outcome = explainer.explanation(tuple(fit_on), decision)
    framework.order.start = start
    return outcome


class Explainer:
    """The evaluation of one pod in one cycle."""

    def __init__(self, framework: Framework, pod: PodView, cycle: Cycle) -> None:
        self.framework = framework
        self.pod = pod
        self.cycle = cycle
        self.table = framework.table
        self.evaluation = PlainEvaluation(framework.deciding, pod, cycle)
        self.outcome = self.evaluation.pre_filter()
        self.names = tuple(str(name) for name in self.table.names())
        self.considered: BoolArray = np.ones(self.table.n, dtype=np.bool_)
        if self.outcome.node_names is not None:
            self.considered = np.array([name in self.outcome.node_names for name in self.names], dtype=np.bool_)
        self.statuses: dict[str, list[Status | None]] = {}

    def explanation(self, fit_on: tuple[str, ...], decision: Decision | None) -> Explanation:
        feasible = self._filtered()
        blocked = self._blocked()
        feasible[list(blocked)] = False
        nominated = self._nominated()
        via_nominated = nominated is not None and nominated.count > 0
        if via_nominated:
            looked_at = np.array([name == self.pod.nominated_node for name in self.names], dtype=np.bool_)
            feasible = looked_at.copy()
        else:
            looked_at = self._looked_at(feasible)
            feasible = self._left_by_extenders(feasible & looked_at)
        nominated_status = None
        if nominated is not None and not via_nominated:
            nominated_status = self.framework.verdicts[int(nominated.first[0])].status
        obstacles = find_obstacles(self, blocked, fit_on)
        nowhere = self.outcome.status is None and not feasible.any()
        details, parts, skipped = self._scored(feasible)
        totals = np.full(int(feasible.sum()), 0 if self.framework.deciding.scores else NO_OPINION, dtype=np.int64)
        for detail in details:
            totals = totals + detail.weighted
        return Explanation(
            self.pod,
            self.names,
            self.outcome,
            self.considered,
            looked_at,
            self.statuses,
            feasible,
            skipped,
            details,
            totals,
            decision or self.framework.schedule(self.pod, self.cycle, top=5),
            blocked,
            nominated_status,
            via_nominated,
            obstacles,
            nearest=find_obstacles(self, blocked, find_nearest(self)) if nowhere else {},
            intended=frozenset(compress(self.names, find_intended(self))) if nowhere else frozenset(),
            ranks_within_ties=ranks_within_ties(Scored(np.flatnonzero(feasible), totals, parts)),
            shortage=find_shortage(self) if nowhere else None,
            planned_by=self.framework.plan.plugin.name if self.framework.plan is not None else "",
        )

    def _filtered(self) -> BoolArray:
        """Run every filter on every node and return the feasibility mask, bool[n]."""
        if self.outcome.status is not None:
            return np.zeros(self.table.n, dtype=np.bool_)
        feasible = self.considered.copy()
        verdicts = self.framework.verdicts
        for order, plugin in self.framework.deciding.filters:
            if plugin.name in self.outcome.skipped:
                continue
            result = plugin.call("filter", *self.evaluation.args(plugin), NodeView(self.table))
            codes = verdicts.encode(plugin, order, result, self.table.n)
            if codes is None:
                self.statuses[plugin.name] = [None] * self.table.n
                continue
            feasible &= codes == PASSES
            self.statuses[plugin.name] = [verdicts[code].status if code else None for code in codes.tolist()]
        return feasible

    def _blocked(self) -> dict[int, Status]:
        """Return the rows that reject the pod once nominated pods with precedence are counted."""
        framework = self.framework
        if self.outcome.status is not None or not framework.nominator.concerns(self.pod):
            return {}
        ids = framework.nominated_verdicts(self.evaluation)
        return {row: framework.verdicts[ids[row]].status for row in np.flatnonzero(ids).tolist()}

    def _nominated(self) -> Filtered | None:
        if self.outcome.status is not None:
            return None
        try:
            return self.framework.filter_nominated_node(self.evaluation)
        except ExtenderError:
            return None

    def _looked_at(self, feasible: BoolArray) -> BoolArray:
        """Return the nodes evaluated before enough feasible ones are found, bool[n]."""
        framework = self.framework
        wanted = selection.nodes_to_find(self.table.n, framework.profile.percentage_of_nodes_to_score)
        if self.outcome.node_names is not None or wanted >= int(feasible.sum()):
            return np.ones(self.table.n, dtype=np.bool_)
        looked_at = np.zeros(self.table.n, dtype=np.bool_)
        start = framework.order.start
        looked_at[framework.order.sample(feasible, wanted)] = True
        framework.order.start = start  # the decision below draws the same sample
        return looked_at

    def _left_by_extenders(self, feasible: BoolArray) -> BoolArray:
        framework = self.framework
        if not framework.extenders or not feasible.any():
            return feasible
        rows = np.flatnonzero(feasible)
        try:
            outcome = framework.extenders.narrow(self.pod, [self.table.nodes[row] for row in rows.tolist()])
        except ExtenderError as error:
            outcome = [Status.error(str(error)).by(EXTENDER)] * len(rows)
        for row, status in zip(rows.tolist(), outcome, strict=True):
            if status is not None:
                worded = status if status.reasons else replace(status, reasons=("left out without a reason",))
                self.statuses.setdefault(status.plugin, [None] * self.table.n)[row] = worded
        left = feasible.copy()
        left[rows] = [status is None for status in outcome]
        return left

    def _scored(self, feasible: BoolArray) -> tuple[tuple[ScoreDetail, ...], list[ScoresOfRows], tuple[str, ...]]:
        """Return the scores of the feasible rows, those of plugins also as parts, and the names of skipped plugins."""
        framework, rows = self.framework, np.flatnonzero(feasible)
        nodes = NodeView(self.table, rows)
        details = []
        parts = []
        skipped = []
        for enabled in framework.profile.points["score"]:
            plugin = framework.records[enabled.plugin.name]
            args = self.evaluation.args(plugin)
            if not len(rows) or not wants_score(plugin, args, nodes):
                skipped.append(plugin.name)
                continue
            raw = raw_scores_of(plugin, args, nodes)
            part = normalized(plugin, enabled.weight, args, rows, nodes, raw)
            parts.append(part)
            if plugin.masking_methods:
                raw = remasked(raw).astype(np.float64).filled(-np.inf)
            details.append(ScoreDetail(plugin.name, enabled.weight, raw, part.scores))
        if framework.extenders and len(rows) > 1:
            details += framework.extenders.scores(self.pod, nodes.objects)
        return tuple(details), parts, tuple(skipped)
