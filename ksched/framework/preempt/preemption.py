"""Support for PostFilter: why each node was rejected, and dry runs of evicting pods.

The machinery of preemption (upstream: pkg/scheduler/framework/preemption/preemption.go DryRunPreemption and
default_preemption.go SelectVictimsOnNode). The plugin defines victim eligibility, reprieve order and node ranking.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterable, Iterator, Mapping
from contextlib import contextmanager
from functools import cached_property
from typing import Any, NamedTuple

import numpy as np

from ksched.framework.decide.evaluation import DecidingPlugins, Filtered
from ksched.framework.decide.plain import Evaluation
from ksched.framework.decide.verdicts import PASSES, Verdict, Verdicts
from ksched.framework.eviction_order import EvictionOrder
from ksched.framework.extensions.extenders import Extenders
from ksched.framework.preempt.nominator import Nominator
from ksched.framework.preempt.what_if import NodeTrial, TouchedRows, WhatIf
from ksched.framework.protocols import Trials, Victims
from ksched.framework.status import Code, Status
from ksched.tables import COUNTED, NodeTable, PlacedPod, PodView
from ksched.tables.arrays import BoolArray, Int32Array, IntArray

NOT_ASKED = -1
"""Verdict id of a node PreFilter left out of the search."""
_MAX_SHARED_CACHES = 8
"""Maximum PostFilter caches shared between signatures; each may hold an eviction order for every node."""


class Failure(NamedTuple):
    """A scheduling cycle that found no node. ``filtered`` is the Filter result, None if PreFilter rejected the pod.

    ``nominated`` is the result for the pod's nominated node, which is evaluated first.
    """

    evaluation: Evaluation
    filtered: Filtered | None
    nominated: Filtered | None

    def verdict_ids(self, n: int, verdicts: Verdicts) -> Int32Array:
        """Return verdict id per row, int32[n]; ``NOT_ASKED`` where PreFilter left the node out."""
        if self.filtered is None:
            status = self.evaluation.outcome.status
            assert status is not None
            return np.full(n, verdicts.id(Verdict(status.plugin, status.code, status.reasons, -1)), dtype=np.int32)
        if self.filtered.rows is None:
            return self.filtered.first
        ids = np.full(n, NOT_ASKED, dtype=np.int32)
        for filtered in (self.nominated, self.filtered):
            if filtered is not None:
                ids[filtered.rows] = filtered.first
        return ids


class RowMemory:
    """Implements :class:`ksched.framework.protocols.RowMemory`."""

    def __init__(self, table: NodeTable, nominator: Nominator) -> None:
        self.known: BoolArray = np.zeros(0, dtype=np.bool_)
        self.found: Any = None
        self._table = table
        self._touched = TouchedRows(table, nominator.log, table.renewed)
        self._basis: Hashable = None
        self._special: list[int] = []
        self._wanted_special: list[int] = []

    def refresh(self, basis: Hashable, make: Callable[[int], Any]) -> None:
        """Forget rows that changed since the last call, all if ``basis`` differs: ``found`` is then ``make(n)``."""
        rows = self._touched.advance()
        if rows is None or basis != self._basis or len(self.known) != self._table.n:
            self._basis = basis
            self.known = np.zeros(self._table.n, dtype=np.bool_)
            self.found = make(self._table.n)
        else:
            self.known[rows] = False
            self.known[self._special] = False
        self._special = self._wanted_special
        self.known[self._special] = False
        self._wanted_special = []

    def never(self, row: int) -> None:
        """Mark upcoming results for ``row`` as not reusable."""
        self._wanted_special = [row]


class DryRuns:
    """Implements :class:`ksched.framework.protocols.PreemptionHelper` for a cycle that ended in ``failure``.

    Most pods need little of it, so each part is built lazily.
    """

    def __init__(
        self,
        failure: Failure,
        plugins: DecidingPlugins,
        nominator: Nominator,
        extenders: Extenders,
        choose: Callable[[IntArray], int],
    ) -> None:
        self.choose = choose
        self._failure = failure
        self._plugins = plugins
        self._table = plugins.table
        self._verdicts = plugins.verdicts
        self._nominator = nominator
        self._extenders = extenders

    @cached_property
    def _what_if(self) -> WhatIf:
        return WhatIf(self._plugins, self._failure.evaluation, self._nominator)

    @cached_property
    def memory(self) -> RowMemory:
        """Kept with the pod's signature if all filters are node-local, else for this decision only."""
        evaluation, is_local = self._failure.evaluation, self._what_if.is_local
        memory: RowMemory = (is_local and evaluation.kept.findings) or RowMemory(self._table, self._nominator)
        evaluation.kept.findings = memory if is_local else None
        if (own := self._nominator.row_of(evaluation.pod.uid)) is not None:
            # A pod ignores its own nomination, so its signature's cached result for that node does not apply.
            memory.never(own)
        return memory

    def shared_memory(self, key: Hashable) -> RowMemory:
        """Return the memory of ``key``, which all signatures share."""
        memories = self._failure.evaluation.kept.shared
        found: RowMemory = memories.pop(key, None) or RowMemory(self._table, self._nominator)
        memories[key] = found  # the last used is last
        if len(memories) > _MAX_SHARED_CACHES:
            del memories[next(iter(memories))]
        return found

    @cached_property
    def verdict_ids(self) -> Int32Array:
        """The verdict id per row, int32[n]; ``NOT_ASKED`` where PreFilter left the node out."""
        return self._failure.verdict_ids(self._table.n, self._verdicts)

    def skipped(self, plugin: str) -> bool:
        """Return whether the plugin's PreFilter had nothing to do for the pod."""
        return plugin in self._failure.evaluation.outcome.skipped

    @property
    def rows(self) -> IntArray:
        """Rows where evicting pods might help, ascending: those rejected as Unschedulable."""
        ids = self.verdict_ids  # first, because this may register a verdict
        return np.flatnonzero(self._verdicts.resolvable()[ids])

    @property
    def n(self) -> int:
        """The number of nodes."""
        return self._table.n

    @property
    def row_count(self) -> int:
        """The number of ``rows``; mostly known without making them."""
        filtered = self._failure.filtered
        if filtered is None:
            status = self._failure.evaluation.outcome.status
            return self.n if status is not None and status.code is Code.UNSCHEDULABLE else 0
        if filtered.rows is not None:
            return len(self.rows)
        resolvable = self._verdicts.resolvable()
        return sum([count for verdict, count in filtered.nodes_by_verdict.items() if resolvable[verdict]])

    def status(self, row: int) -> Status:
        """Return why the node of ``row`` was rejected; nodes left out of the search count as unresolvable."""
        found = int(self.verdict_ids[row])
        return _LEFT_OUT if found == NOT_ASKED else self.status_of(found)

    def status_of(self, verdict: int) -> Status:
        """Return the status of a verdict id."""
        return self._verdicts[verdict].status

    def row(self, node_name: str) -> int | None:
        """Return the row of a node, None if there is no such node."""
        return self._table.index.get(node_name)

    def name(self, row: int) -> str:
        """Return the name of a row's node."""
        return self._table.node_names[row]

    def pods_on(self, row: int) -> Iterable[PlacedPod]:
        """Return a node's pods in arrival order."""
        name = self.name(row)
        pods = self._table.pods_on(name)
        return [placed if placed.pod.node_name else placed._replace(pod=placed.pod.on_node(name)) for placed in pods]

    def lower_priority_anywhere(self, priority: int) -> bool:
        """Return whether any pod on any node has a lower priority; known without looking at nodes."""
        return any(count and held < priority for held, count in self._table.priorities.items())

    @property
    def has_extenders(self) -> bool:
        """Whether an extender takes part in preemption for this pod."""
        return self._extenders.preempting(self._failure.evaluation.pod)

    def ask_extenders(self, offered: Mapping[str, Victims]) -> Mapping[str, Victims]:
        """Pass the victims ``offered`` by node name through the extenders, which may name other pods and nodes."""

        def pods_on(node_name: str) -> list[PodView] | None:
            row = self.row(node_name)
            return None if row is None else [placed.pod for placed in self.pods_on(row)]

        return self._extenders.preempt(self._failure.evaluation.pod, offered, pods_on)

    def eviction_order(self, n: int) -> EvictionOrder:
        """Create an empty order for ``n`` rows."""
        return EvictionOrder(self._table, n)

    def dry_run(self, rows: IntArray, order: EvictionOrder) -> Trials:
        """Evict the pods in ``order`` from ``rows``; where the pod then fits, reprieve victims one by one.

        Nothing is changed in the end.
        """
        trials = Trials(np.zeros(len(rows), dtype=np.int32), np.zeros((len(rows), order.width), dtype=np.bool_))
        if self._what_if.is_local:
            plain = order.plain[rows]
            if not self._in_columns(rows, np.flatnonzero(plain), order, trials):
                plain[:] = False
        else:
            plain = np.zeros(len(rows), dtype=np.bool_)
        for place in np.flatnonzero(~plain).tolist():
            self._try_node(int(rows[place]), place, order, trials)
        return trials

    def _in_columns(self, all_rows: IntArray, places: IntArray, order: EvictionOrder, trials: Trials) -> bool:
        """Try many rows at once using only columns; return False if a filter reads anything else."""
        rows = all_rows[places]
        what_if, table = self._what_if, self._table
        with columns_restored(table, rows, devices=bool(order.has_devices[rows].any())):
            order.evict_all(rows)
            verdicts = what_if.verdict_ids(rows)
            fitting = np.flatnonzero(verdicts == PASSES)
            evicted = trials.evicted
            for turn in range(int(order.count[rows[fitting]].max(initial=0))):
                fitting = fitting[order.count[rows[fitting]] > turn]
                order.hold(rows[fitting], turn, 1)
                failing = fitting[what_if.verdict_ids(rows[fitting]) != PASSES]
                order.hold(rows[failing], turn, -1)
                evicted[places[failing], turn] = True
        trials.verdicts[places] = verdicts
        if what_if.reads & COUNTED:
            evicted[places] = False
            return False
        return True

    def _try_node(self, row: int, place: int, order: EvictionOrder, trials: Trials) -> None:
        """Try one row pod by pod, for filters that read more than its columns."""
        with self._table.fork(quiet=True):
            trial = NodeTrial(self._what_if, row)
            for placed in order.pods[row]:
                trial.remove(placed.pod.uid)
            trials.verdicts[place] = verdict = trial.verdict_id()
            for turn, placed in enumerate(order.pods[row] if verdict == PASSES else ()):
                trial.add(placed)
                if trial.verdict_id():
                    trial.remove(placed.pod.uid)
                    trials.evicted[place, turn] = True


@contextmanager
def columns_restored(table: NodeTable, rows: IntArray, *, devices: bool) -> Iterator[None]:
    """Undo at the end what :meth:`NodeTable.shift` changed on ``rows``."""
    held = table.held[:, rows]
    devices_held = table.devices.held(rows) if devices else None
    try:
        yield
    finally:
        table.shift(rows, (held - table.held[:, rows]).T)
        if devices_held is not None:
            table.devices.restore(rows, devices_held)


_LEFT_OUT = Status(Code.UNSCHEDULABLE_AND_UNRESOLVABLE, ("node is filtered out by the prefilter result",))
