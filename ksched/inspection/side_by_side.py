"""Two policies' evaluations of the same nodes, as JSON values."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from itertools import chain, zip_longest
from math import isfinite

from ksched.framework.explain.explanation import Explanation
from ksched.inspection.stored_explanation import StoredExplanation

MOST_ROWS = 8


@dataclass(frozen=True)
class PluginScore:
    """One plugin's score of one node: as returned, normalised to 0..100, its weight, and normalised x weight.

    ``raw`` is None where it is no finite number.
    """

    raw: float | None
    normalized: int
    weight: int
    points: int


@dataclass(frozen=True)
class Judgement:
    """One policy's evaluation of one node. An infeasible node has a ``reason`` and no ``total``.

    ``feasible`` is None where the stored tables do not tell.
    """

    feasible: bool | None
    looked_at: bool
    reason: str
    total: int | None
    scores: dict[str, PluginScore]


@dataclass(frozen=True)
class Row:
    """One node as both policies saw it."""

    node: str
    policy: Judgement
    baseline: Judgement


def compared(policy: Explanation, baseline: Explanation, most: int = MOST_ROWS) -> Iterator[Row]:
    """List both chosen nodes, then each policy's next best in turn, then infeasible nodes."""
    chosen = [explanation.decision.node for explanation in (policy, baseline)]
    turns = zip_longest(policy.ranking()["node"], baseline.ranking()["node"])
    ordered = dict.fromkeys(name for name in chain(chosen, *turns, policy.nodes) if name is not None)
    mine, theirs = Judgements(policy), Judgements(baseline)
    for name in list(ordered)[:most]:
        yield Row(name, mine[name], theirs[name])


class Judgements:
    """An explanation by node."""

    def __init__(self, explanation: Explanation) -> None:
        self._explanation = explanation
        self._row = {name: row for row, name in enumerate(explanation.nodes)}
        self._position = {
            name: i for i, name in enumerate(n for n in explanation.nodes if explanation.feasible[self._row[n]])
        }
        self._reasons: dict[str, str] = {}
        for rejection in explanation.rejections().to_dict("records"):
            node, text = str(rejection["node"]), f"{rejection['plugin']}: {rejection['reason']}"
            self._reasons[node] = f"{self._reasons[node]}; {text}" if node in self._reasons else text

    def __getitem__(self, node: str) -> Judgement:
        """Return the evaluation of ``node``."""
        if node not in self._row:
            return Judgement(False, False, "not in this cluster", None, {})
        explanation, row = self._explanation, self._row[node]
        position = self._position.get(node)
        if position is None and isinstance(explanation, StoredExplanation):
            if len(self._position) == explanation.decision.feasible and explanation.decision.evaluated == len(
                explanation.nodes
            ):
                return Judgement(False, True, "rejected", None, {})
            return Judgement(None, explanation.decision.evaluated == len(explanation.nodes), "not recorded", None, {})
        if position is None:
            return Judgement(False, bool(explanation.looked_at[row]), self._reasons.get(node, ""), None, {})
        scores = {
            detail.plugin: PluginScore(
                _finite(detail.raw[position].item()),
                int(detail.normalized[position]),
                detail.weight,
                int(detail.weighted[position]),
            )
            for detail in explanation.scores
        }
        return Judgement(True, True, "", int(explanation.totals[position]), scores)


def _finite(value: float) -> float | None:
    return value if isfinite(value) else None
