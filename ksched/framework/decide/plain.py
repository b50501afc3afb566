"""The uncached scheduling algorithm: filter the nodes, score the feasible ones and select the best.

    evaluation = PlainEvaluation(plugins, pod, cycle)
    evaluation.pre_filter()
    filtered = evaluation.filter()
    scored = evaluation.score(filtered)
    best(scored)

This is upstream's schedulePod (pkg/scheduler/schedule_one.go, v1.30) over arrays: a plugin is asked once about all
nodes instead of once a node. :class:`~ksched.framework.Framework` runs these steps and adds between them what
concerns few pods: nominated nodes, percentageOfNodesToScore and extenders. ``cached.py`` has the same steps with a
cache, which is what runs use; ``KSCHED_PLAIN=1`` makes them use this file, with the same results.
"""

from __future__ import annotations

from collections.abc import Hashable
from typing import Any, TypeAlias

import numpy as np

from ksched.errors import PluginError
from ksched.framework.cycle import Cycle, NodeLocalCycle, NodeLocalPod
from ksched.framework.decide.evaluation import (
    BreakTie,
    CachedResults,
    CallArgs,
    DecidingPlugins,
    Filtered,
    Placed,
    PreFilterOutcome,
    Rejected,
    Scored,
    ScoresOfRows,
    merge,
)
from ksched.framework.decide.invoke import checked_points, raw_scores
from ksched.framework.decide.masked_scores import normalized_without_masked, remasked
from ksched.framework.decide.verdicts import PASSES
from ksched.framework.normalizers import MinMaxNormalizer
from ksched.framework.plugin_record import PluginRecord
from ksched.framework.score_scale import exact_order
from ksched.framework.status import Code, Status
from ksched.tables import NodeView, PodView
from ksched.tables.arrays import AnyArray, IntArray

NO_OPINION = 1
"""Total of every feasible node where a profile has no Score plugin at all (upstream: prioritizeNodes)."""


class PlainEvaluation:
    """PreFilter, Filter and Score of one profile for one pod, called in this order.

    ``outcome`` is the result of :meth:`pre_filter`.
    """

    __slots__ = ("_kept", "_node_local", "cycle", "outcome", "plugins", "pod")

    def __init__(self, plugins: DecidingPlugins, pod: PodView, cycle: Cycle) -> None:
        self.plugins = plugins
        self.pod = pod
        self.cycle = cycle
        self.outcome = PreFilterOutcome(frozenset())
        self._kept: CachedResults | None = None
        self._node_local: dict[str, CallArgs] = {}

    @property
    def kept(self) -> CachedResults:
        """The cached results, which are initially empty here."""
        if self._kept is None:
            self._kept = CachedResults()
        return self._kept

    def cache_key(self) -> Hashable | None:
        """Return all that node-local plugins have read of the pod; None if their results are not cached."""
        return None

    def pre_filter(self, *, checks_gang: bool = True) -> PreFilterOutcome:
        """Run PreFilter. A plugin may reject the pod, name the nodes to search, or skip its own Filter.

        Without ``checks_gang``, the plugins that declare ``only_gangs`` may be left out.
        """
        results = ((p, p.call("pre_filter", *self.args(p))) for p in self.plugins.pre_filters)
        self.outcome = merge(results)
        return self.outcome

    def filter(self, rows: IntArray | None = None) -> Filtered:
        """Run every Filter on ``rows`` (None: all nodes).

        The first plugin, in the order of the profile, that rejects a node is the reason on record. As upstream, a
        filter is not called if those before it have rejected every node.
        """
        nodes = NodeView(self.plugins.table, rows)
        first = np.zeros(len(nodes), dtype=np.int32)
        for order, plugin in self.plugins.filters:
            if plugin.name in self.outcome.skipped:
                continue
            if not plugin.node_local and PASSES not in first and not always_filters(plugin):
                continue
            result = plugin.call("filter", *self.args(plugin), nodes)
            verdicts = self.plugins.verdicts.encode(plugin, order, result, len(nodes))
            if verdicts is not None:
                first = np.where(first == PASSES, verdicts, first)
        return Filtered.of(rows, first)

    def score(self, filtered: Filtered) -> Scored:
        """Sum the weighted scores of the feasible nodes (at least one), each of them normalised."""
        rows = filtered.feasible_rows()
        nodes = NodeView(self.plugins.table, rows)
        totals = np.full(len(rows), 0 if self.plugins.scores else NO_OPINION)
        parts = []
        for plugin, weight in self.plugins.scores:
            args = self.args(plugin)
            if not wants_score(plugin, args, nodes):
                continue
            part = scores_of(plugin, weight, args, nodes, rows)
            totals = totals + weight * part.scores  # it may turn integers into floats
            parts.append(part)
        return Scored(rows, totals, parts)

    def best_node(self, break_tie: BreakTie, explains: bool) -> Placed | Rejected | None:
        """Filter and score all nodes in one step, or return None if :meth:`filter` and :meth:`score` have to do it.

        Unless it ``explains``, the result may lack the verdicts and all scores that cannot change it.
        """
        return None

    def args(self, plugin: PluginRecord) -> CallArgs:
        """Return the cycle and the pod; a node-local plugin is shown only what its results may depend on."""
        if not plugin.node_local:
            self.cycle.plugin = plugin.name
            return self.cycle, self.pod
        if plugin.name not in self._node_local:
            self._node_local[plugin.name] = NodeLocalCycle(plugin.name), NodeLocalPod(self.pod, plugin.name)
        return self._node_local[plugin.name]


Evaluation: TypeAlias = PlainEvaluation
"""An evaluation by either algorithm: the cached one is a subclass."""


def always_filters(plugin: PluginRecord) -> bool:
    """Return whether a filter is called even if no node reaches it: its PostFilter may read what it has stored."""
    return "post_filter" in plugin.hooks


def wants_score(plugin: PluginRecord, args: CallArgs, nodes: NodeView) -> bool:
    """Run PreScore; return False if the plugin skips this pod."""
    if "pre_score" not in plugin.hooks:
        return True
    result = plugin.call("pre_score", *args, nodes)
    if isinstance(result, Status) and result.code is Code.SKIP:
        return False
    if isinstance(result, Status) and result.code is not Code.SUCCESS:
        raise PluginError(f"plugin {plugin.name}: pre_score failed: {', '.join(result.reasons)}")
    return True


def raw_scores_of(plugin: PluginRecord, args: CallArgs, nodes: NodeView) -> AnyArray:
    """Run Score on the feasible ``nodes`` and return the raw scores."""
    return raw_scores(plugin, plugin.call("score", *args, nodes), len(nodes))


def scores_of(plugin: PluginRecord, weight: int, args: CallArgs, nodes: NodeView, rows: IntArray) -> ScoresOfRows:
    """Score and normalise the feasible ``nodes``, which are these ``rows`` of the table."""
    return normalized(plugin, weight, args, rows, nodes, raw_scores_of(plugin, args, nodes))


def normalized(
    plugin: PluginRecord, weight: int, args: CallArgs, rows: IntArray, nodes: NodeView, raw: AnyArray
) -> ScoresOfRows:
    """Normalise the ``raw`` scores of the feasible ``nodes`` to points on the plugin's scale."""
    normalizer = plugin.normalizer
    scale = plugin.scale
    integer_range = None
    if normalizer is None:
        scores = _own_scores(plugin, args, raw)
        if scale.has_any_range and scores.dtype.kind == "i" and len(scores):
            # All integers are valid, and most are small enough to need no second look at a tie.
            is_exact = scale.keeps_apart(scores.item(scores.argmin()), scores.item(scores.argmax()))
            return ScoresOfRows(plugin.name, weight, rows, scale.points(scores), None if is_exact else scores)
    elif plugin.masking_methods:
        scores = normalized_without_masked(normalizer, raw, scale)
    else:
        inputs: Any = normalizer.inputs(raw)
        scores = scale.normalize(normalizer, raw, inputs)
        if type(normalizer) is MinMaxNormalizer and raw.dtype.kind == "i":
            integer_range = inputs
        if scores.dtype.kind == "i" and type(normalizer).__dict__.get("integers_are_bounded"):
            return ScoresOfRows(plugin.name, weight, rows, scores)
    points = checked_points(plugin, scores, raw, nodes)

    is_exact = scale.keeps_apart(*integer_range) if integer_range else points is raw and weight == 1
    if is_exact or not scale.may_round(normalizer):
        return ScoresOfRows(plugin.name, weight, rows, points)
    order = exact_order(normalizer, raw)
    return ScoresOfRows(plugin.name, weight, rows, points, scores if order is None else order)


def _own_scores(plugin: PluginRecord, args: CallArgs, raw: AnyArray) -> AnyArray:
    """Run NormalizeScore, if the plugin has that method."""
    if "normalize_score" not in plugin.hooks:
        return raw
    if plugin.masking_methods:
        return _own_masked_scores(plugin, args, remasked(raw))
    return raw_scores(plugin, plugin.call("normalize_score", *args, raw), len(raw), "normalize_score")


def _own_masked_scores(plugin: PluginRecord, args: CallArgs, raw: AnyArray) -> AnyArray:
    """Run NormalizeScore on a masked array. The mask holds even if the method drops it."""
    is_masked = np.ma.getmaskarray(raw).copy()
    if is_masked.all():
        return np.zeros(len(raw))
    scores = plugin.call("normalize_score", *args, raw)
    if np.shape(scores) == raw.shape:  # any other result is reported
        scores = np.ma.masked_where(is_masked, scores)
    return raw_scores(plugin, scores, len(raw), "normalize_score")
