"""Count what each Filter and Score plugin did, in a sample of a run's decisions.

The sample is keyed by pod. A sampled pod contributes its first attempt and the one that places it, since no shortcut
skips either. Counting reads the results behind the decision itself, so it calls no plugin that may keep state.

A sample cannot show that a plugin never acts. So all decisions are examined until each plugin of the user has acted.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator, Mapping
from typing import Any

import numpy as np

from ksched.common.accounting.names import FILTER_EFFECTS, SCORE_EFFECTS, TIE_BREAK
from ksched.framework.cycle import Cycle, first_tie_break
from ksched.framework.decide.best_nodes import best
from ksched.framework.decide.evaluation import (
    DecidingPlugins,
    Filtered,
    Placed,
    PluginScores,
    PreFilterOutcome,
    Rejected,
    Scored,
)
from ksched.framework.decide.plain import Evaluation
from ksched.framework.decide.verdicts import PASSES, Verdict
from ksched.framework.status import Status
from ksched.tables import PodView
from ksched.tables.arrays import AnyArray, BoolArray


class EffectCounter:
    """The counts of one profile. ``share`` is the part of the pods that is sampled.

    Attributes:
        expected: The (plugin, point) pairs that ought to act.
        idle_filters: The names of those filters that have rejected nothing so far, in or outside the sample.
        idle_scores: The names of those scores that have decided nothing so far.
    """

    def __init__(
        self, plugins: DecidingPlugins, seed: int, share: float, expected: Iterable[tuple[str, str]] = ()
    ) -> None:
        self._limit = round(share * 2**64)
        """A pod is sampled if the tie-break of its first attempt is below this. Ties depend on its remainder."""
        self._seed = seed
        self._verdicts = plugins.verdicts
        self._filters = [plugin.name for plugin in (*(one for _, one in plugins.filters), *plugins.pre_filters)]
        self._scores = [plugin.name for plugin, _ in plugins.scores]
        self._decisions = 0
        self._choices = 0
        """The decisions among several feasible nodes."""
        self._counts: Counter[tuple[str, str]] = Counter()
        enabled = {(name, "filter") for name in self._filters} | {(name, "score") for name in self._scores}
        self.expected = enabled.intersection(expected)
        self.idle_filters = {name for name, point in self.expected if point == "filter"}
        self.idle_scores = {name for name, point in self.expected if point == "score"}

    def samples(self, pod: PodView) -> bool:
        """Return whether a pod's decisions are counted."""
        return (pod.first_tie_break or first_tie_break(self._seed, pod)) < self._limit

    def are_sampled(self, first_tie_breaks: AnyArray) -> BoolArray:
        """Answer :meth:`samples` for the pods with these tie-breaks."""
        return np.asarray(first_tie_breaks < np.uint64(self._limit))

    def idle(self) -> set[tuple[str, str]]:
        """Return the pairs among the ``expected`` ones that have had no effect."""
        return {(name, "filter") for name in self.idle_filters} | {(name, "score") for name in self.idle_scores}

    def note_rejections(self, outcome: PreFilterOutcome, filtered: Filtered | None = None) -> None:
        """Note that the filters which have rejected a pod or a node are not idle."""
        if not self.idle_filters:
            return
        self.idle_filters.difference_update(outcome.narrowing)
        if outcome.status is not None:
            self.idle_filters.discard(outcome.status.plugin)
        if filtered is not None:
            self.idle_filters.difference_update(self._rejecting(filtered.nodes_by_verdict))

    def note_effects(self, choice: Placed | Rejected) -> None:
        """Note that the plugins with a part in a decision are not idle. For scores, it must have had separate steps."""
        self.note_rejections(choice.evaluation.outcome)
        if not self.idle_filters.isdisjoint(self._verdicts.plugins):
            self.idle_filters.difference_update(self._first_to_reject(choice))
        if self.idle_scores and isinstance(choice, Placed):
            for part in choice.scored.parts:
                if part.name in self.idle_scores and part.constant is None and _decides(part, choice):
                    self.idle_scores.remove(part.name)

    def _first_to_reject(self, choice: Placed | Rejected) -> Iterable[str]:
        """Name the filters that have rejected a node which the filters before them had kept."""
        if choice.filtered is not None:
            return self._rejecting(choice.filtered.nodes_by_verdict)
        if isinstance(choice, Rejected):
            return choice.rejecting or ()
        # A decision in one step has kept the answers of the filters, so none is called again.
        return self._rejecting(choice.nodes_by_verdict or choice.evaluation.filter().nodes_by_verdict)

    def _rejecting(self, nodes_by_verdict: Mapping[int, int]) -> Iterator[str]:
        return (verdict.plugin for verdict in self._rejections(nodes_by_verdict))

    def count(self, choice: Placed | Rejected) -> None:
        """Count a decision about a sampled pod, unless a filter or extender has ended it with an error."""
        evaluation = choice.evaluation
        if evaluation.outcome.status is not None:
            self._count_refusal(evaluation.cycle, evaluation.outcome.status)
        if choice.filtered is not None:
            self._count_filters(evaluation, choice.filtered)
        if isinstance(choice, Placed):
            self._count_scores(choice)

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
        verdicts = self._rejections(filtered.nodes_by_verdict)
        for name in {*evaluation.outcome.narrowing, *(verdict.plugin for verdict in verdicts)}:
            self._counts[name, "rejected_some"] += 1
        if verdicts and not filtered.count:
            last = max(verdicts, key=lambda verdict: verdict.order)
            self._counts[last.plugin, "rejected_all"] += 1

    def _rejections(self, nodes_by_verdict: Mapping[int, int]) -> list[Verdict]:
        return [self._verdicts[number] for number, nodes in nodes_by_verdict.items() if nodes and number != PASSES]

    def _count_scores(self, choice: Placed) -> None:
        """Count each score's part in the choice of a node."""
        scored = choice.scored
        if len(scored.rows) < 2:
            return
        self._choices += 1
        if len(choice.best) > 1:
            self._counts[TIE_BREAK, "decided"] += 1
        parts = {part.name: part for part in scored.parts}
        for name in self._scores:
            part = parts.get(name)
            if part is None or part.constant is not None:  # it skipped the pod, or its raw scores are all equal
                self._counts[name, "tied"] += 1
                continue
            self._counts.update((name, effect) for effect in _effects(part, choice))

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


def _effects(part: PluginScores, choice: Placed) -> Iterator[str]:
    rows = choice.scored.rows
    scores = part.exact(rows) if part.is_rounded else part.of(rows)
    if scores.min() == scores.max():
        yield "tied"
    elif _decides(part, choice):
        yield "decided"
    points = part.of(rows)
    if points[rows.searchsorted(choice.row)] < points.max():
        yield "outvoted"


def _decides(part: PluginScores, choice: Placed) -> bool:
    """Return whether, without this score, a node that lost could have won."""
    scored = choice.scored
    totals = scored.totals - part.weight * part.of(scored.rows)
    others = [other for other in scored.parts if other is not part]
    has_lost = np.ones(len(totals), dtype=np.bool_)
    has_lost[choice.best] = False
    return bool(has_lost[best(Scored(scored.rows, totals, others))].any())
