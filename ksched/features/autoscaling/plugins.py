"""Ask a policy's plugins what to buy and whether to consolidate, and count what they did."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from typing import Any

import numpy as np

from ksched.cluster.clock import Clock
from ksched.common.accounting.names import RULE_EFFECTS, SCORE_EFFECTS
from ksched.errors import PluginError
from ksched.features.autoscaling.cloud import Cloud
from ksched.features.autoscaling.drain import disruption_cost, needs_a_node
from ksched.features.autoscaling.offerings import Offerings
from ksched.features.autoscaling.snapshot import ClusterSnapshot, is_of_node
from ksched.framework.decide.invoke import ignoring_division_by_zero
from ksched.framework.diagnostics.mistakes import line_of, wrong_answer
from ksched.framework.extensions.scaling import ConsolidationProposal, OfferingView, Purchase
from ksched.framework.plugin_record import PluginRecord
from ksched.tables import NodeView, PodView
from ksched.tables.arrays import BoolArray, FloatArray

_EFFECTS = {"offeringScore": SCORE_EFFECTS, "consolidation": RULE_EFFECTS}


class ScalingPlugins:
    """The policy's plugins, followed by those that the autoscaler's settings have ``implied``.

    Attributes:
        scores: The plugins that score offerings. Each breaks the ties of those before it.
        rules: The plugins that may refuse a consolidation.
        refusals: How often one has done so.
    """

    def __init__(
        self,
        clock: Clock,
        snapshot: ClusterSnapshot,
        cloud: Cloud,
        offerings: Offerings,
        implied: Sequence[PluginRecord],
    ) -> None:
        self._at = {point: snapshot.plugins_at(point) for point in _EFFECTS}
        for point, plugins in self._at.items():
            named = {plugin.name for plugin in plugins}
            plugins += [plugin for plugin in implied if plugin.implements(point) and plugin.name not in named]
        self.scores = self._at["offeringScore"]
        self.rules = self._at["consolidation"]
        self.refusals = 0
        self._clock = clock
        self._snapshot = snapshot
        self._cloud = cloud
        self._offerings = offerings
        self._counts: Counter[tuple[str, str, str]] = Counter()
        self._costs: tuple[int, FloatArray] = (-1, np.zeros(0))

    @ignoring_division_by_zero
    def score(self, pods: Sequence[PodView], purchases: Sequence[Purchase], *, takes_first: bool) -> FloatArray:
        """Return the scores of some purchases, float64[plugins, purchases].

        ``takes_first`` says whether the caller takes the first of the best, and not any of them.
        """
        scores = np.zeros((len(self.scores), len(purchases)))
        if len(purchases) < 2:
            return scores
        view = OfferingView(self._offerings.table, purchases, len(self._cloud.upcoming()))
        for number, plugin in enumerate(self.scores):
            result = plugin.call("score_offerings", tuple(pods), view, NodeView(self._snapshot.actual))
            scores[number] = _checked_scores(plugin, result, len(view))
        for number, plugin in enumerate(self.scores):
            self._count(plugin, "offeringScore", _score_effects(scores, number, takes_first))
        return scores

    @ignoring_division_by_zero
    def accept(self, names: Sequence[str], pods: Iterable[PodView], replacement: int | None = None) -> bool:
        """Return whether all rules accept the removal of some nodes. ``replacement`` is the row of an offering."""
        if not self.rules:
            return True
        cluster = self._snapshot.actual
        bought = [] if replacement is None else [replacement]
        prices = self._offerings.prices
        saving = sum(self._cloud.price(self._cloud.present[name].group) for name in names) - prices[bought].sum()
        proposal = ConsolidationProposal(
            NodeView(cluster, [cluster.index[name] for name in names]),
            tuple(pods),
            NodeView(self._offerings.table, bought) if bought else None,
            float(saving if prices.any() else len(names)),
            self._clock.kernel.now,
            self._clock.parse,
            self._disruption_costs,
        )
        for plugin in self.rules:
            is_accepted = plugin.call("accept_consolidation", proposal, NodeView(cluster))
            if not isinstance(is_accepted, bool | np.bool_):
                hint = "compare single numbers, or reduce an array with .all() or .any()"
                raise wrong_answer(plugin, "accept_consolidation", is_accepted, "True or False", hint)
            self._count(plugin, "consolidation", () if is_accepted else RULE_EFFECTS)
            if not is_accepted:
                self.refusals += 1
                return False
        return True

    def _disruption_costs(self) -> FloatArray:
        if self._costs[0] != self._snapshot.version:
            cluster = self._snapshot.actual
            costs = []
            for name in cluster.node_names:
                pods = (placed.pod for placed in cluster.pods_on(name))
                costs.append(disruption_cost(pod for pod in pods if not is_of_node(pod.pod) and needs_a_node(pod)))
            self._costs = (self._snapshot.version, np.array(costs, dtype=np.float64))
        return self._costs[1]

    def _count(self, plugin: PluginRecord, point: str, effects: Iterable[str]) -> None:
        self._counts.update((plugin.name, point, effect) for effect in ("decisions", *effects))

    def effects(self) -> Iterator[dict[str, Any]]:
        """Yield each plugin's row of the table ``plugin_effects``."""
        for point, plugins in self._at.items():
            for plugin in plugins:
                counts = {key: self._counts[plugin.name, point, key] for key in ("decisions", *_EFFECTS[point])}
                yield {"plugin": plugin.name, "point": point, **counts}


def best_of(scores: FloatArray) -> BoolArray:
    """Mark the columns with the highest first score, among these the highest second one, and so on."""
    is_best = np.ones(scores.shape[1], dtype=np.bool_)
    for values in scores:
        is_best &= values == values[is_best].max()
    return is_best


def _score_effects(scores: FloatArray, number: int, takes_first: bool) -> Iterator[str]:
    own = scores[number]
    is_best = best_of(scores)
    otherwise = np.flatnonzero(best_of(np.delete(scores, number, axis=0)))
    if own.min() == own.max():
        yield "tied"
    elif not is_best[otherwise[:1] if takes_first else otherwise].all():
        yield "decided"
    if own[is_best.argmax()] < own.max():
        yield "outvoted"


def _checked_scores(plugin: PluginRecord, result: Any, length: int) -> FloatArray:
    if not (isinstance(result, np.ndarray) and result.shape == (length,) and result.dtype.kind in "biuf"):
        hint = "return one number for each offering, such as -offerings.price"
        raise wrong_answer(plugin, "score_offerings", result, f"float64[{length}]", hint)
    scores = result.astype(np.float64)
    if np.isnan(scores).any():
        raise PluginError(
            f"plugin {plugin.name}: score_offerings returned NaN{line_of(plugin.cls, 'score_offerings')}",
            hint="this is usually 0 / 0, for a resource or a price that an offering lacks; use np.nan_to_num",
        )
    return scores
