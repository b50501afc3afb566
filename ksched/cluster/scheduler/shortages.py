"""Rule out waiting pods by their requests alone, without calling a plugin.

A pod that found too few resources on every node can fit later only on a node that has changed since. So all waiting
requests are compared with the few changed nodes at once. The others fail again, rejected by the same plugins.
"""

from __future__ import annotations

from collections.abc import Hashable

import numpy as np

from ksched.framework import Cycle, Decision, Framework
from ksched.framework.decide.invoke import call_plugin
from ksched.framework.decide.signature_entry import SignatureEntry
from ksched.tables import NODE, USAGE
from ksched.tables.arrays import BoolArray, Int64Array, grown

_MOST_COMPARISONS = 1 << 18
"""Pods times nodes. Beyond that, asking the plugins once for each kind of pod is cheaper."""


class Shortages:
    """The requests of each kind of waiting pod (:class:`~ksched.framework.queue.entries.Kinds`) that lacks resources.

    Other kinds have zeros, which fit everywhere.
    """

    def __init__(self, framework: Framework) -> None:
        self._table, self._objects, self._nominator = framework.table, framework.objects, framework.nominator
        self._usage = self._table.logs[USAGE]
        self._basis: Hashable = None
        self._nominations = self._nominator.log.position
        self._trusted_from = 0
        """Failures before this position of the usage log may have been due to nominated pods."""
        self._reset()

    def _reset(self) -> None:
        self._rows: list[int] = []
        """The rows of the table's resources that any kind requests, in the order of ``_requests``."""
        self._requests: Int64Array = np.zeros((0, 64), dtype=np.int64)
        self._priorities: Int64Array = np.zeros(64, dtype=np.int64)
        self._highest_priority = -(1 << 63)
        self._is_decisive: dict[int, bool] = {}
        """By kind, once it has been examined: whether resources are all that its pods lack."""

    def _check_basis(self) -> None:
        """Forget everything if a node has changed, or a dormant plugin may have woken up."""
        basis = self._table.logs[NODE].position, self._objects.kinds_seen, self._table.counts.any_terms
        if basis != self._basis:
            self._basis = basis
            self._reset()
        if self._nominator.log.position != self._nominations:
            self._nominations, self._trusted_from = self._nominator.log.position, self._usage.position + 1

    def note(self, kind: int, framework: Framework, cycle: Cycle, decision: Decision) -> None:
        """Examine the failure by which a pod has become one of a kind."""
        self._check_basis()
        if kind in self._is_decisive:
            return
        self._is_decisive[kind] = False
        entry, pod = cycle.failure.evaluation.kept, decision.pod
        if pod.gang is not None or framework.preempts_any_priority or not isinstance(entry, SignatureEntry):
            return
        if decision.tally is None or entry.uncached is None or not entry.uncached.filters_are_cached:
            return
        # Filters before the first that reads usage always reject the same nodes. No node may have reached a later one.
        plugin, names = entry.resource_filter(), [column.plugin.name for column in entry.columns]
        if (
            plugin is not None
            and not entry.uncached.selective
            and decision.plugins <= {*names[: names.index(plugin.name) + 1]}
        ):
            self._add(kind, pod.priority, call_plugin(plugin, "required_resources", pod))
            others = (column for column in entry.columns if column.plugin is not plugin)
            self._is_decisive[kind] = not any(column.rejects or column.groups & USAGE for column in others)

    def _add(self, kind: int, priority: int, amounts: dict[str, int]) -> None:
        self._reserve(kind)
        for resource, amount in amounts.items():
            if (row := self._table.resource_row(resource)) not in self._rows:
                self._rows.append(row)
                self._requests = np.pad(self._requests, ((0, 1), (0, 0)))
            self._requests[self._rows.index(row), kind] = amount
        self._priorities[kind] = priority
        self._highest_priority = max(self._highest_priority, priority)

    def _reserve(self, kind: int) -> None:
        if kind >= len(self._priorities):
            self._requests, self._priorities = grown(self._requests, 2 * kind), grown(self._priorities, 2 * kind)

    def is_decisive(self, kind: int) -> bool:
        """Return whether pods of a kind find a node as soon as one has the resources."""
        return self._is_decisive.get(kind, False)

    def persisting(self, kinds: Int64Array, known_kinds: int, since: int) -> BoolArray | None:
        """Return which pods are certain to fail as they last did; None if that is unknown.

        Args:
            kinds: The kind of each pod.
            known_kinds: The number of kinds so far.
            since: The position of the table's usage log at or before their last attempts.
        """
        self._check_basis()
        table, changed = self._table, self._usage.touched(since)
        if changed is None or since < self._trusted_from or self._nominator.nodes():
            return None
        if not self._rows or len(changed) * len(kinds) > _MOST_COMPARISONS:
            return None
        self._reserve(known_kinds)
        by_kind = known_kinds <= len(kinds)
        examined = slice(known_kinds) if by_kind else kinds
        requests = self._requests[:, examined]
        persists: BoolArray
        if len(changed) == 1:
            size, used, node = table.allocatable.item, table.requested.item, changed[0]
            free = np.array([[max(size(row, node) - used(row, node), 0)] for row in self._rows])
            persists = np.logical_or.reduce(requests > free)
        elif len(changed):
            free = (table.allocatable.take(changed, 1) - table.requested.take(changed, 1)).take(self._rows, 0)
            # An overcommitted node still has room for a request of zero.
            is_short = np.logical_or.reduce(requests[:, np.newaxis] > np.maximum(free, 0)[:, :, np.newaxis])
            persists = np.logical_and.reduce(is_short)
        else:
            persists = np.logical_or.reduce(requests)
        lowest = min([priority for priority, pods in table.priorities.items() if pods], default=self._highest_priority)
        if lowest < self._highest_priority:  # some may preempt
            persists &= self._priorities[examined] <= lowest
        return np.asarray(persists.take(kinds) if by_kind else persists)
