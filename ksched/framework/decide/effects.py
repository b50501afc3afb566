"""Count what each Filter and Score plugin did, in a sample of a run's decisions.

The sample is keyed by pod. A sampled pod contributes its first attempt and the one that places it, since no shortcut
skips either. Counting reads the results behind the decision itself, so it calls no plugin that may keep state.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from typing import Any

import numpy as np

from ksched.common.accounting.names import FILTER_EFFECTS, SCORE_EFFECTS, TIE_BREAK
from ksched.framework.cycle import Cycle, first_tie_break
from ksched.framework.decide.evaluation import (
    DecidingPlugins,
    Filtered,
    Placed,
    PluginScores,
    Rejected,
    Scored,
    ScoresOfRows,
)
from ksched.framework.decide.masked_scores import normalized_without_masked
from ksched.framework.decide.plain import Evaluation
from ksched.framework.decide.verdicts import PASSES
from ksched.framework.normalizers import DefaultNormalizer, MinMaxNormalizer
from ksched.framework.plugin_record import PluginRecord
from ksched.framework.status import Status
from ksched.tables import PodView
from ksched.tables.arrays import AnyArray, BoolArray, IntArray

_ROUNDING = 1e-9
"""Totals that differ by less are equal."""


class EffectCounter:
    """The counts of one profile. ``share`` is the part of the pods that is sampled."""

    def __init__(self, plugins: DecidingPlugins, seed: int, share: float) -> None:
        self._limit = round(share * 2**64)
        """A pod is sampled if the tie-break of its first attempt is below this. Ties depend on its remainder."""
        self._seed = seed
        self._verdicts = plugins.verdicts
        self._filters = [plugin.name for plugin in (*(one for _, one in plugins.filters), *plugins.pre_filters)]
        self._scores = {plugin.name: plugin for plugin, _ in plugins.scores}
        self._decisions = 0
        self._choices = 0
        """The decisions among several feasible nodes."""
        self._counts: Counter[tuple[str, str]] = Counter()

    def samples(self, pod: PodView) -> bool:
        """Return whether a pod's decisions are counted."""
        return (pod.first_tie_break or first_tie_break(self._seed, pod)) < self._limit

    def are_sampled(self, first_tie_breaks: AnyArray) -> BoolArray:
        """Answer :meth:`samples` for the pods with these tie-breaks."""
        return np.asarray(first_tie_breaks < np.uint64(self._limit))

    def count(self, choice: Placed | Rejected) -> None:
        """Count a decision about a sampled pod, unless a filter or extender has ended it with an error."""
        evaluation = choice.evaluation
        if evaluation.outcome.status is not None:
            self._count_refusal(evaluation.cycle, evaluation.outcome.status)
        if choice.filtered is not None:
            self._count_filters(evaluation, choice.filtered)
        if isinstance(choice, Placed):
            self._count_scores(evaluation, choice.scored, choice.row)

    def _count_refusal(self, cycle: Cycle, status: Status) -> None:
        """Count a decision in which PreFilter rejected the pod."""
        if cycle.attempt == 1:
            self._decisions += 1
            self._counts.update((status.plugin, effect) for effect in FILTER_EFFECTS)

    def _count_filters(self, evaluation: Evaluation, filtered: Filtered) -> None:
        """Count the filters' verdicts. As in kube-scheduler, a node counts for the first filter that rejects it."""
        if not filtered.count and evaluation.cycle.attempt > 1:
            return
        self._decisions += 1
        numbers = (number for number, nodes in filtered.nodes_by_verdict.items() if nodes and number != PASSES)
        verdicts = [self._verdicts[number] for number in numbers]
        for name in {*evaluation.outcome.narrowing, *(verdict.plugin for verdict in verdicts)}:
            self._counts[name, "rejected_some"] += 1
        if verdicts and not filtered.count:
            last = max(verdicts, key=lambda verdict: verdict.order)
            self._counts[last.plugin, "rejected_all"] += 1

    def _count_scores(self, evaluation: Evaluation, scored: Scored, row: int) -> None:
        """Count each score's part in the choice of the node in ``row``."""
        if len(scored.rows) < 2:
            return
        self._choices += 1
        chosen = int(scored.rows.searchsorted(row))
        is_best = scored.totals == scored.totals[chosen]
        if np.count_nonzero(is_best) > 1:
            self._counts[TIE_BREAK, "decided"] += 1
        parts = {part.name: part for part in scored.parts}
        for name, plugin in self._scores.items():
            part = parts.get(name)
            if part is None or part.constant is not None:  # it skipped the pod, or its raw scores are all equal
                self._counts[name, "tied"] += 1
                continue
            exact = _exact_scores(plugin, part, evaluation, scored.rows)
            self._counts.update((name, effect) for effect in _effects(part, exact, scored, is_best, chosen))

    def rows(self) -> Iterator[dict[str, Any]]:
        """Yield the counts of each filter, of each score and of the tie-break."""
        for name in dict.fromkeys(self._filters):
            yield self._row(name, "filter", self._decisions, FILTER_EFFECTS)
        for name in sorted(self._scores):
            yield self._row(name, "score", self._choices, SCORE_EFFECTS)
        yield self._row(TIE_BREAK, TIE_BREAK, self._choices, ("decided",))

    def _row(self, plugin: str, point: str, decisions: int, effects: tuple[str, ...]) -> dict[str, Any]:
        counts = {effect: self._counts[plugin, effect] for effect in effects}
        return {"plugin": plugin, "point": point, "decisions": decisions, **counts}


def _effects(part: PluginScores, exact: AnyArray, scored: Scored, is_best: BoolArray, chosen: int) -> Iterator[str]:
    points = part.of(scored.rows)
    others = scored.totals - part.weight * points
    highest = points.max()
    if points.min() == highest:
        yield "tied"
    elif not is_best[others == others.max()].all():  # without it, a node that lost could have won
        yield "decided"
    if points[chosen] < highest:
        yield "outvoted"
    if exact.dtype.kind == "f":
        totals = others + part.weight * exact
        if totals[chosen] < totals.max() - _ROUNDING:
            yield "truncated"


def _exact_scores(plugin: PluginRecord, part: PluginScores, evaluation: Evaluation, rows: IntArray) -> AnyArray:
    """Return a plugin's normalised scores as they would be without integer arithmetic."""
    returned = part.returned if isinstance(part, ScoresOfRows) else None
    if returned is None:
        (cached,) = [one for one in evaluation.kept.parts if one.name == plugin.name]
        returned = cached.returned_for(rows)
    if plugin.normalizer is None:
        return returned
    if plugin.masking_methods:
        return normalized_without_masked(plugin.normalizer, returned)
    if type(plugin.normalizer) in (DefaultNormalizer, MinMaxNormalizer):  # these divide integers as Go does
        returned = returned.astype(np.float64)
    return plugin.normalizer.apply(returned, plugin.normalizer.inputs(returned))
