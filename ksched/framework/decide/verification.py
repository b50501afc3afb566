"""Check during a run that a user's plugin is as node-local as it declares.

At some decisions its cached results are compared with a new call for all nodes, and with calls for single nodes. The
first catches a plugin that keeps state or has too narrow a signature, the second one that relates nodes to each other.
"""

from __future__ import annotations

from dataclasses import replace

import numpy as np

from ksched.errors import PluginError
from ksched.framework.decide.evaluation import DecidingPlugins, Placed, Rejected
from ksched.framework.decide.plain import Evaluation, PlainEvaluation, raw_scores_of, wants_score
from ksched.framework.plugin_record import PluginRecord
from ksched.tables import NodeView
from ksched.tables.arrays import AnyArray, IntArray

_FIRST_DECISIONS = 24
"""These are all checked. Afterwards the gaps grow by an eighth each time, up to _LONGEST_GAP."""
_LONGEST_GAP = 500
_DEPENDENCE = "depends on other nodes or on earlier calls"
_ROUNDING = "is rounded differently for another number of nodes, as a matrix product is"


class NotNodeLocal(PluginError):
    """The result of ``plugin`` for a node depends on more than that node and the pod's signature."""

    def __init__(self, plugin: str, method: str, node: str, cause: str = _DEPENDENCE) -> None:
        super().__init__(
            f"plugin {plugin} declares node_local = True, but its {method} for node {node} {cause}",
            hint="remove node_local = True",
        )
        self.plugin = plugin


class NodeLocalCheck:
    """Checks the node-local plugins that ksched does not ship; those are covered by its tests."""

    def __init__(self, plugins: DecidingPlugins) -> None:
        self._plugins = plugins
        self.suspects = [plugin for plugin in plugins.all if plugin.node_local and not plugin.is_shipped]
        self._decisions = 0
        self._next = 1

    @property
    def is_due(self) -> bool:
        """Whether the next decision is to be checked, so that it must not take a shortcut."""
        return self._decisions + 1 >= self._next

    def after_decision(self, choice: Placed | Rejected) -> None:
        """Count a decision, and check the cached results behind it if that is due.

        Raises:
            NotNodeLocal: A plugin's results differ.
        """
        if isinstance(choice, Rejected) and choice.status is not None:  # the filters have not decided
            return
        self._decisions += 1
        if self._decisions < self._next:
            return
        gap = 1 if self._decisions < _FIRST_DECISIONS else min(self._decisions // 8, _LONGEST_GAP)
        self._next = self._decisions + gap
        evaluation = choice.evaluation
        filtered = choice.filtered
        if filtered is None or filtered.rows is not None or evaluation.cache_key() is None:  # the cache took no part
            return
        scored = filtered.feasible_rows() if filtered.count else None
        with evaluation.cycle.objects.plugin_values.paused():
            for plugin in self.suspects:
                self._check(plugin, evaluation, scored)

    def _check(self, plugin: PluginRecord, evaluation: Evaluation, scored: IntArray | None) -> None:
        plugins, table, kept = self._plugins, self._plugins.table, evaluation.kept
        alone = replace(
            plugins,
            pre_filters=[one for one in plugins.pre_filters if one is plugin],
            filters=[each for each in plugins.filters if each[1] is plugin],
        )
        fresh = PlainEvaluation(alone, evaluation.pod, evaluation.cycle)
        fresh.pre_filter()
        if alone.filters:
            rows, first = np.arange(table.n), fresh.filter().first
            codes = [column.codes for column in kept.columns if column.plugin is plugin and column.rejects]
            self._compare(plugin, "filter", rows, first, codes[0] if codes else np.zeros_like(first))
            for place in _telling(first):
                self._compare(plugin, "filter", rows[place], first[place], fresh.filter(rows[place]).first)
        if scored is None or all(one is not plugin for one, _ in plugins.scores):
            return
        args, nodes = fresh.args(plugin), NodeView(table, scored)
        cached = [part.column.raw for part in kept.parts if part.plugin is plugin]
        if wants_score(plugin, args, nodes) != bool(cached):
            raise NotNodeLocal(plugin.name, "pre_score", table.node_names[scored[0]])
        if cached:
            raw = raw_scores_of(plugin, args, nodes)
            self._compare(plugin, "score", scored, raw, cached[0][scored])
            for place in _telling(raw):
                single = raw_scores_of(plugin, args, NodeView(table, scored[place]))
                self._compare(plugin, "score", scored[place], raw[place], single)

    def _compare(self, plugin: PluginRecord, method: str, rows: IntArray, expected: AnyArray, found: AnyArray) -> None:
        # Even the last bit decides a tie, so results that only round differently must not be cached either.
        agrees = (found == expected) | (np.isnan(found) & np.isnan(expected))
        if agrees.all():
            return
        node = self._plugins.table.node_names[rows[agrees.argmin()]]
        is_rounding = found.dtype.kind == "f" and np.allclose(found, expected, equal_nan=True)
        raise NotNodeLocal(plugin.name, method, node, _ROUNDING if is_rounding else _DEPENDENCE)


def _telling(results: AnyArray) -> list[slice]:
    """Select single results to compute again: the extremes show a dependence on the other nodes soonest."""
    return [slice(place, place + 1) for place in {int(results.argmin()), int(results.argmax()), len(results) - 1}]
