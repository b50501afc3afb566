"""Decisions that need no filter call for the pod: its signature's feasible nodes and totals, and an argmax."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any

import numpy as np

from ksched.framework.cycle import Cycle
from ksched.framework.decide.evaluation import CallArgs
from ksched.framework.decide.plain import node_local_args, normalized, raw_scores_of, wants_score
from ksched.framework.decide.selection import TieBreak
from ksched.framework.decide.signature_entry import SignatureEntry
from ksched.framework.decide.signatures import SignatureCache
from ksched.framework.decide.templates import with_free_amounts
from ksched.framework.decide.uncached import UncachedCalls
from ksched.framework.framework import Framework
from ksched.tables import NodeView, PodView
from ksched.tables.arrays import BoolArray, Int64Array, IntArray
from ksched.tables.changes import Rows

NewCycle = Callable[[Framework, PodView], Cycle]
WithRoom = Callable[[Any], BoolArray]
"""Marks the nodes that have the resources for a pod."""


class DirectChoice:
    """Chooses the node that :meth:`Framework.schedule` would in a pod's first attempt, without explaining it.

    It skips the plugins that declare ``only_gangs``, so for a pod of a gang the caller must do their checks.
    """

    def __init__(self, framework: Framework, cache: SignatureCache) -> None:
        self._framework = framework
        self._cache = cache
        assert framework.templates is not None
        self._templates = framework.templates.cache
        self._check = framework.node_local_check
        self._effects = framework.effects
        self._table = framework.table
        self._objects = framework.objects
        self._nominator = framework.nominator
        self._by_name = framework.tie_break is TieBreak.NAME
        scores = cache.plugins.scores
        is_first_fit = len(scores) == 1 and all(plugin.prefers_first_name and weight > 0 for plugin, weight in scores)
        self.fills_in_order = is_first_fit and self._check is None
        """Whether :meth:`rows_in_order` gives the nodes that the scores would choose."""

    def _calls_without_cycle(self, entry: SignatureEntry, pod: PodView) -> UncachedCalls | None:
        """Return the calls that a pod needs beside the results in an entry, unless it needs a scheduling cycle."""
        calls = entry.uncached
        if calls is None or not calls.filters_are_cached or self._nominator.concerns(pod):
            return None
        if calls.contents != (self._objects.kinds_seen, self._table.counts.any_terms):
            return None
        for plugin in calls.selective:
            if plugin.instance.concerns(pod):
                return None
        return calls

    def row(self, pod: PodView, new_cycle: NewCycle, with_room: WithRoom | None = None) -> int | None:
        """Return the row of the chosen node; None if there is none, or if choosing needs a scheduling cycle.

        ``new_cycle`` is called if Score plugins are. None is returned before any that keeps state. ``with_room``
        replaces the comparison of the pod's requests with the free resources.
        """
        if self._check is not None and self._check.is_due:
            return None
        if self._effects is not None and self._effects.samples(pod):
            return None
        if self._cache.is_rare(pod):
            tied = self._best_by_template(pod, new_cycle, with_room)
        else:
            tied = self._best_by_signature(pod, new_cycle)
        if tied is None:
            return None
        if self._check is not None:
            self._check.count_unchecked()

        if len(tied) == 1:
            return int(tied[0])
        if self._by_name:
            return int(tied[self._table.name_ranks()[tied].argmin()])
        draw = None if pod.earlier_attempts else pod.first_tie_break
        if not draw:  # only the draw of a first attempt is made in advance
            draw = new_cycle(self._framework, pod).tie_break()
        return int(tied[draw % len(tied)])

    def _best_by_signature(self, pod: PodView, new_cycle: NewCycle) -> Rows | None:
        """Return the best rows, from the totals of the pod's signature."""
        entry = self._cache.entry(pod)
        state = entry.totals
        calls = self._calls_without_cycle(entry, pod)
        if state is None or calls is None:
            return None

        # Without cached scores all feasible nodes tie, and one test of all nodes is cheaper than following each change.
        tied: Rows | None
        if entry.parts:
            tied = self._cache.best_rows(entry, needs_scores=False)
        else:
            tied = self._cache.feasible_rows(state)
        if tied is None or not len(tied):
            return None
        if not calls.calls_scores:
            return tied

        args = new_cycle(self._framework, pod), pod
        if not entry.parts:
            return self._best_with_scores(calls, args, np.asarray(tied), None)
        rows = (state.totals >= 0).nonzero()[0]
        return self._best_with_scores(calls, args, rows, state.totals.take(rows))

    def _best_by_template(self, pod: PodView, new_cycle: NewCycle, with_room: WithRoom | None) -> Rows | None:
        """Return the best rows, from the results for the pod's template and a comparison of its amounts."""
        entry = self._templates.entry(pod)
        calls = self._calls_without_cycle(entry, pod)
        if calls is None:
            return None

        is_indifferent = entry.is_indifferent()
        if not is_indifferent:
            entry.filter()
        feasible = entry.feasible
        if with_room is not None and len(calls.resource_filters) == 1:
            feasible = feasible & with_room(pod)
        else:
            for plugin in calls.resource_filters:
                feasible = with_free_amounts(self._table, feasible, plugin.call("required_resources", pod))
        rows = feasible.nonzero()[0]
        if not len(rows) or self._framework.verdicts.has_errors:
            return None

        self._cache.count_use(pod)
        totals = entry.score(feasible).totals if entry.parts and not is_indifferent else None
        return self._best_with_scores(calls, (new_cycle(self._framework, pod), pod), rows, totals)

    def _best_with_scores(
        self, calls: UncachedCalls, args: CallArgs, rows: IntArray, totals: Int64Array | None
    ) -> IntArray:
        """Add the scores that are not cached to the ``totals`` of the feasible ``rows``, and return the best rows."""
        if len(rows) == 1 and calls.scores_are_pure:
            return rows
        cycle, pod = args
        nodes = NodeView(self._table, None if len(rows) == self._table.n else rows)
        for plugin, weight, zeros in calls.scores:
            cycle.plugin = plugin.name
            own = node_local_args(plugin.name, pod) if plugin.node_local else args
            if zeros is None and wants_score(plugin, own, nodes):
                scores = normalized(plugin, own, nodes, raw_scores_of(plugin, own, nodes))
                if weight != 1:
                    scores = weight * scores
                totals = scores if totals is None else totals + scores
        if totals is None:
            return rows
        best: IntArray = rows[totals == totals.item(totals.argmax())]
        return best

    def room(self, pods: Sequence[PodView]) -> Int64Array | None:
        """Return how many pods of one spec each node is certain to take, if their requests alone decide that."""
        if self._cache.is_rare(pods[0]):
            return None
        entry = self._cache.entry(pods[0])
        calls = self._calls_without_cycle(entry, pods[0])
        if calls is None or entry.totals is None:
            return None
        if not calls.scores_are_pure:  # a plugin may ask for the gang's other pods in the queue
            return None
        if len(pods) > 1 and any(any(map(each.instance.concerns, pods)) for each in calls.selective):
            return None
        if self._cache.labels_read.version and any(self._cache.entry(pod) is not entry for pod in pods):
            return None
        if not entry.totals.nodes_are_unchanged or not entry.totals.feasibility.counts_pods:
            return None
        return entry.totals.feasibility.room()

    def counts_any(self, pods: Sequence[PodView]) -> bool:
        """Return whether the plugins' effects on one of the pods are counted, which takes a scheduling cycle."""
        return self._effects is not None and any(map(self._effects.samples, pods))

    def rows_in_order(self, room: Int64Array, count: int) -> list[int]:
        """Return the nodes of up to ``count`` pods that fill the ``room`` in the order of the nodes' names."""
        rows = room.nonzero()[0]
        rows = rows[self._table.name_ranks()[rows].argsort()[:count]]
        chosen: list[int] = rows.repeat(np.minimum(room[rows], count))[:count].tolist()
        return chosen
