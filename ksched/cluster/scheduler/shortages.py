"""Rule out waiting pods by their requests alone, without calling a plugin.

A pod that found too few resources on every node fails again until a node has enough. So whenever a node's usage
changes, it is compared with all waiting requests at once. The same comparison counts the nodes that lack each
resource, which is all that the rejections of such an attempt depend on.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Hashable
from typing import Any

import numpy as np

from ksched.framework import Cycle, Decision, Framework
from ksched.framework.decide.signature_entry import SignatureEntry
from ksched.framework.shortcuts import Shortcut
from ksched.tables import NODE, USAGE
from ksched.tables.arrays import Int64Array, grown

_MAX_COMPARISONS = 1 << 18
"""Kinds times nodes in one step, which bounds its memory."""
_SPARE_COLUMNS = 512
"""Kinds whose pods have left stay until there are this many, since pods of the same kind often follow."""
_TOO_SMALL, _EXCLUDED, _LARGE_ENOUGH = range(-1, 2)
"""What a node is to a kind, whatever its usage. An earlier filter rejects an excluded node."""
_NO_REQUEST = -(1 << 63)
"""Less than any free amount, since an overcommitted node still has room for a request of zero."""
_UNTRACKED = 0
"""The column of all other kinds, which always may fit."""


class Shortages:
    """The kinds of waiting pod (:class:`~ksched.framework.queue.entries.Kinds`) that lack resources, one per column.

    A kind's *fingerprint* is a 64-bit hash of its rejections: the sum of a random number for each resource that each
    node lacks (Zobrist hashing). Equal fingerprints mean equal failures, across kinds and cluster states.

    Args:
        framework: Any framework of the scheduler.
        waiting: Returns the number of waiting pods.
        has_fingerprints: Whether to keep the fingerprints current.
    """

    def __init__(self, framework: Framework, waiting: Callable[[], int], *, has_fingerprints: bool) -> None:
        self._is_on = Shortcut.SHORTAGES.is_on()
        self._table = framework.table
        self._objects = framework.objects
        self._nominator = framework.nominator
        self._waiting = waiting
        self._has_fingerprints = has_fingerprints
        self._usage = self._table.logs[USAGE]
        self._basis: Hashable = None
        random = np.random.default_rng(0)
        self._hashes: dict[Hashable, int] = defaultdict(lambda: int(random.integers(-(1 << 63), 1 << 63)))
        self._column_of: Int64Array = np.zeros(64, dtype=np.int64)
        """By kind."""
        self._reset()

    def _reset(self) -> None:
        self._column_of[:] = _UNTRACKED
        self._size = 1
        self._position = self._usage.position
        self._resources: Int64Array = np.zeros(0, dtype=np.int64)
        """The rows of the table's resources that any kind requests."""
        self._free: Int64Array = np.zeros((self._table.n, 0), dtype=np.int64)
        """[node, resource], as of ``_position``. Only fingerprints need it."""
        self._weights: Int64Array = np.zeros((0, 3), dtype=np.int64)
        """[resource, role]: what the lack of a resource adds to a fingerprint."""
        self._requests: Int64Array = np.zeros((0, 16), dtype=np.int64)
        """[resource, column]."""
        self._roles = np.zeros((self._table.n, 16), dtype=np.int8)
        """[node, column]."""
        self._fits = np.zeros((self._table.n, 16), dtype=np.int8)
        """[node, column]: 1 if the node has enough and is not excluded."""
        self._fitting: Int64Array = np.ones(16, dtype=np.int64)
        """The sum of ``_fits`` over the nodes."""
        self._fingerprints: Int64Array = np.zeros(16, dtype=np.int64)
        self._priorities: Int64Array = np.zeros(16, dtype=np.int64)
        self._highest_priority = -(1 << 63)
        self._is_decisive: dict[int, bool] = {}
        """By kind, once it has been examined: whether a pod is worth a cycle as soon as a node has enough."""

    # -- following the nodes --------------------------------------------------------------------------------

    def _refresh(self) -> None:
        """Apply the changes of usage. Forget everything if a node has changed, or a dormant plugin may be awake."""
        table = self._table
        basis = table.logs[NODE].position, self._objects.kinds_seen, table.counts.any_terms
        if basis != self._basis:
            self._basis = basis
            self._reset()
        if self._position == self._usage.position:
            return
        changed = self._usage.touched(self._position)
        self._position = self._usage.position
        if not len(self._resources):
            return
        if changed is not None and len(changed) == 1:
            self._fitting[: self._size] += self._update(changed[0])  # the usual case needs no sum
            return
        nodes = np.arange(table.n) if changed is None else np.asarray(changed)
        step = _MAX_COMPARISONS // self._size + 1
        for start in range(0, len(nodes), step):
            self._fitting[: self._size] += self._update(nodes[start : start + step]).sum(axis=0)

    def _free_on(self, nodes: Any) -> Int64Array:
        """Return the free amounts, [node, resource]."""
        free: Int64Array = self._table.allocatable.T[nodes] - self._table.requested.T[nodes]
        return free.take(self._resources, -1)

    def _update(self, nodes: Any) -> Any:
        """Follow the usage of one node or an array of nodes, and return the change of their ``_fits``."""
        columns = slice(self._size)
        requests = self._requests[:, columns]
        roles = self._roles[nodes, columns]
        free = self._free_on(nodes)
        lacks = requests > free[..., np.newaxis]
        if self._has_fingerprints:
            lacked = requests > self._free[nodes][..., np.newaxis]
            self._fingerprints[columns] += self._weigh(lacks.view(np.int8) - lacked.view(np.int8), roles)
            self._free[nodes] = free
        fits = _have_enough(lacks, roles)
        change = fits - self._fits[nodes, columns]
        self._fits[nodes, columns] = fits
        return change

    def _weigh(self, lacks: Any, roles: Any) -> Any:
        """Sum what ``lacks``, [node, resource, column], add to each fingerprint. One node needs no first axis."""
        terms = lacks * self._weights.take(roles, axis=1).swapaxes(0, -2)
        return np.add.reduce(terms.reshape(-1, roles.shape[-1]))

    # -- adding kinds ---------------------------------------------------------------------------------------

    def note(self, kind: int, framework: Framework, cycle: Cycle, decision: Decision) -> None:
        """Examine the failure by which a pod has become one of a kind. PostFilter must have run."""
        if kind in self._is_decisive or not self._is_on:
            return
        pod = decision.pod
        if self._nominator.nodes() or framework.may_preempt(pod):  # this failure depends on more than the free amounts
            return
        self._refresh()
        if self._size > 2 * self._waiting() + _SPARE_COLUMNS:
            self._reset()
        self._is_decisive[kind] = False
        entry = cycle.failure.evaluation.kept
        if pod.gang is not None or decision.tally is None or not isinstance(entry, SignatureEntry):
            return
        plugin = entry.resource_filter()
        order = next((order for order, other in framework.deciding.filters if other is plugin), None)
        if plugin is None or order is None or not _is_reached_alike(entry, order):
            return
        verdicts = cycle.failure.filtered.first
        orders = framework.verdicts.orders()[verdicts]
        if orders.max() > order:  # a node had enough
            return

        roles = np.where(framework.verdicts.resolvable()[verdicts], _LARGE_ENOUGH, _TOO_SMALL)
        roles[orders < order] = _EXCLUDED
        # What the failure consists of, beside the counts. Without victims, PostFilter reads only the nodes' roles.
        others = tuple(rejection for rejection in decision.rejections if rejection.plugin != plugin.name)
        rest = plugin.name, decision.nodes, others, decision.post_filter
        column = self._add(plugin.call("required_resources", pod), roles, self._hashes[rest])
        self._reserve(kind + 1)
        self._column_of[kind] = column
        self._priorities[column] = pod.priority
        self._highest_priority = max(self._highest_priority, pod.priority)
        later = entry.columns[[cached.plugin for cached in entry.columns].index(plugin) + 1 :]
        self._is_decisive[kind] = not any(cached.rejects or cached.groups & USAGE for cached in later)

    def _add(self, amounts: dict[str, int], roles: Int64Array, fingerprint: int) -> int:
        column = self._size
        self._size += 1
        if column == len(self._fitting):
            self._requests = grown(self._requests, 2 * column)
            self._roles = grown(self._roles, 2 * column)
            self._fits = grown(self._fits, 2 * column)
            self._fitting = grown(self._fitting, 2 * column)
            self._fingerprints = grown(self._fingerprints, 2 * column)
            self._priorities = grown(self._priorities, 2 * column)
        self._requests[:, column] = _NO_REQUEST
        for resource, amount in amounts.items():
            position = self._position_of(resource)
            self._requests[position, column] = amount or _NO_REQUEST
        self._roles[:, column] = roles
        own = slice(column, column + 1)
        lacks = self._requests[:, own] > self._free_on(slice(self._table.n))[..., np.newaxis]
        self._fits[:, own] = _have_enough(lacks, self._roles[:, own])
        self._fitting[column] = np.count_nonzero(self._fits[:, column])
        if self._has_fingerprints:
            self._fingerprints[own] = self._weigh(lacks, self._roles[:, own]) + fingerprint
        return column

    def _position_of(self, resource: str) -> int:
        row = self._table.resource_row(resource)
        if row not in self._resources.tolist():
            self._resources = np.append(self._resources, row)
            self._requests = np.vstack([self._requests, np.full(self._requests.shape[1], _NO_REQUEST)])
            weights = [0, self._hashes[resource, _LARGE_ENOUGH], self._hashes[resource, _TOO_SMALL]]
            self._weights = np.vstack([self._weights, np.array(weights, dtype=np.int64)])
            self._free = self._free_on(slice(self._table.n))
        return int(self._resources.tolist().index(row))

    def _reserve(self, kinds: int) -> None:
        if kinds > len(self._column_of):
            self._column_of = grown(self._column_of, 2 * kinds)

    # -- queries --------------------------------------------------------------------------------------------

    def persisting(self, kinds: Any, known_kinds: int) -> Any:
        """Return whether pods of these ``kinds``, or of one kind, are certain to fail for want of resources.

        ``known_kinds`` is the number of kinds so far. Call this before the other queries.
        """
        self._refresh()
        self._reserve(known_kinds)
        columns = self._column_of[kinds]
        if self._nominator.nodes():  # their requests count too
            return columns < 0
        persists = self._fitting[columns] == 0
        running = [priority for priority, pods in self._table.priorities.items() if pods]
        lowest = min(running, default=self._highest_priority)
        if lowest < self._highest_priority:  # some may preempt
            persists &= self._priorities[columns] <= lowest
        return persists

    def fingerprints(self, kinds: Any) -> Any:
        """Return the fingerprints of kinds whose shortages persist, or of one such kind."""
        return self._fingerprints[self._column_of[kinds]]

    def is_over(self, kind: int) -> bool:
        """Return whether a pod of a kind will probably find a node now."""
        if not self._is_decisive.get(kind) or self._nominator.nodes():
            return False
        return bool(self._fitting[self._column_of[kind]])


def _have_enough(lacks: Any, roles: Any) -> Any:
    """Return 1 for each node and column if the node lacks nothing and is not excluded, else 0."""
    lacks_any = np.logical_or.reduce(lacks, -2).view(np.int8)
    return (roles > lacks_any).view(np.int8)  # only _LARGE_ENOUGH is positive


def _is_reached_alike(entry: SignatureEntry, order: int) -> bool:
    """Return whether the same nodes reach the first cached filter that reads usage in every attempt."""
    calls = entry.uncached
    if calls is None or any(position < order for position, _ in calls.filters(calls.outcome.skipped)):
        return False
    return all(plugin.only_gangs or plugin.pre_filter_never_rejects for plugin in calls.pre_filters)
