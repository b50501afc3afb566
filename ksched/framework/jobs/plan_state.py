"""The changes of a plan so far, and the questions that a policy can ask about them."""

from __future__ import annotations

from collections.abc import Hashable, Sequence
from functools import cache
from typing import Any, NamedTuple

import numpy as np

from ksched.common.first_use import OnFirstUse
from ksched.errors import PluginError
from ksched.framework.diagnostics.mistakes import line_of
from ksched.framework.jobs.basis import PlanBasis
from ksched.framework.jobs.capacity import DeviceChoices, OnDevices, Placement
from ksched.framework.jobs.guesses import Guesses
from ksched.framework.jobs.node_request import Fit, NodeChooser
from ksched.framework.jobs.packing import Devices
from ksched.framework.jobs.room import Kind
from ksched.framework.jobs.table import JobTable
from ksched.framework.jobs.timeline import Timeline
from ksched.framework.plugin_record import PluginRecord
from ksched.tables import PodView
from ksched.tables.arrays import AnyArray, BoolArray, FloatArray, Int64Array, IntArray
from ksched.units import SECOND

NO_ROWS: IntArray = np.empty(0, dtype=np.intp)
_new_tuple = tuple.__new__
"""Builds a named tuple without a call of Python code."""


class Change(NamedTuple):
    """A job's planned placement. With ``stops``, its present pods are stopped first."""

    placement: Placement
    stops: bool
    policy: PluginRecord
    """The plugin that decided it."""
    limits: Int64Array | None = None
    reason: str = ""
    preemptor: int | None = None
    """The row of the job that it is stopped for."""
    devices: DeviceChoices | None = None
    move: object = None
    """A token that the changes of one checked move share."""


class PlanState:
    """The present state with the ``changes`` of a plan, by row. An answer that rests on ``guesses`` tells them so."""

    wake_ns: int | None = None
    repeats = False
    only_starts = 0
    """The number of policies that promise to change nothing until a waiting job may fit."""
    given_order: IntArray | None = None
    blocked: int | None = None
    """The row at which :meth:`fill` stopped because of head-of-line blocking."""
    policy: Any = None
    has_holds = False
    follows_ranks = False
    """Whether a queue policy has chosen the standing order with its own ranks."""
    has_spared = False
    """Whether the migration of a job was declined as unsafe."""
    _has_sizes = False

    def __init__(self, planner: PlanBasis, jobs: JobTable, now: int) -> None:
        self.now_s = now / SECOND
        self.has_exceptions = len(planner.store.stalled) > 0
        """Whether jobs are held, stopped or stalled, so that others may start than those in the store's queue."""
        self.planner = planner
        self.jobs = jobs
        self.capacity = planner.capacity
        self.has_domains = planner.has_domains
        self.changes: dict[int, Change] = {}
        self.rejections: dict[int, Change] = {}
        """The jobs that end for good, by row. Those that had capacity also have one of the ``changes``."""
        self.knows_nodes = planner.knows_nodes
        """Whether the starts so far have the very nodes that their pods will get, and the next one can too."""
        self.preempted: list[int] = []
        """The victims since the last ``fill`` began, in order."""
        self.refused: set[int] = set()
        """The rows for which ``start`` has returned False."""
        self.assigned: dict[int, Sequence[int]] = {}
        """The nodes given to ``assign_nodes``, by row."""
        self.memories: dict[Hashable, FloatArray] = {}
        self._room = planner.room
        self.now_ns = now

    @OnFirstUse
    def guesses(self) -> Guesses:
        """The starts whose nodes are only assumed."""
        return Guesses(self.changes)

    def rely(self) -> None:
        """Note that the next decisions depend on where the starts so far will land."""
        if not self.knows_nodes:
            self.guesses.rely()

    @OnFirstUse
    def sizes(self) -> Int64Array:
        """The planned size of each job. Change it only through the methods."""
        self._has_sizes = True
        sizes = self.jobs.gather("size")
        for row, change in self.changes.items():
            sizes[row] = len(change.placement.rows)
        return sizes

    @OnFirstUse
    def size_limits(self) -> Int64Array:
        """The most pods that each job may be given."""
        limits = self.jobs.gather("limit")
        if self.planner.store.stalled and self.planner.allocates:
            np.copyto(limits, self.jobs.size, where=self.jobs.stalled)
        return limits

    @OnFirstUse
    def reasons(self) -> Int64Array:
        """The number of the reason with which each job is held, or 0."""
        return np.zeros(len(self.jobs), dtype=np.int64)

    @property
    def free(self) -> Int64Array:
        """The free amounts that the plan leaves, int64[resources, nodes]."""
        self.guesses.rely()
        return self._room.free()

    def free_with_devices(self) -> Int64Array:
        """Return ``free``, followed by a row for each GPU device if pods share GPUs."""
        self.guesses.rely()
        return self._room.free_with_devices()

    @property
    def preempts_by_priority(self) -> bool:
        """Whether pod priorities differ, and the profile lets higher ones preempt."""
        return self.planner.store.preempts_by_priority

    @property
    def is_tentative(self) -> bool:
        """Whether the last decisions may be dropped, and asked for again once the earlier starts have their nodes."""
        return self.guesses.would_cut

    def size_of(self, row: int) -> int:
        """Return one of the ``sizes``."""
        change = self.changes.get(row)
        return self.planner.store.rows[row].size if change is None else len(change.placement.rows)

    @property
    def order(self) -> IntArray:
        """The order last given to :meth:`fill`; before that, by priority and submission."""
        if self.given_order is None:
            if self.follows_ranks:
                self.given_order = self.planner.store.standing_order()
            elif len(self.planner.store.priorities) == 1:
                self.given_order = np.arange(len(self.jobs))
            else:
                self.given_order = (-self.jobs.priority).argsort(kind="stable")
        return self.given_order

    @order.setter
    def order(self, rows: IntArray) -> None:
        self.given_order = rows

    def has_standing_order(self) -> bool:
        """Return whether ``store.queue`` has the jobs that may start in the plan's order, and none may preempt."""
        store = self.planner.store
        if self.given_order is not None or self.has_exceptions:
            return False
        return not (store.queue.irregular or store.preempts_by_priority)

    @property
    def waiting(self) -> BoolArray:
        """The jobs with pods that may be started: they are complete and not held."""
        if not (self.changes or self.has_holds or self.planner.store.stalled):
            return self.jobs.columns.read("waits", writable=True)
        return self.sizes < np.minimum(self.size_limits, self.jobs.pods)

    def placement(self, row: int) -> Placement:
        """Return a job's planned placement."""
        if row in self.changes and row in self.guesses.open:
            self.guesses.rely()
        return self.assumed_placement(row)

    def assumed_placement(self, row: int) -> Placement:
        """Return :meth:`placement` for bookkeeping, on which no decision relies."""
        change = self.changes.get(row)
        return self.planner.store.placement(self.planner.store.rows[row]) if change is None else change.placement

    def nodes(self, row: int) -> IntArray:
        """Return the node row of each planned pod of a job. The profile's scores may place new pods elsewhere."""
        return np.array([node for node in self.placement(row).rows if node >= 0], dtype=np.intp)

    def domains(self, row: int) -> Sequence[BoolArray | None]:
        """Return the sets of nodes within one of which a pod group has to run; None stands for all nodes."""
        return self.planner.domains(self.jobs.record(row))

    def chosen_fit(self, row: int) -> Fit | None:
        """Return the function that fits a job's missing pods, if a topology policy chooses their nodes."""
        return self.planner.chosen_fit(self.jobs.record(row), int(self.missing(row)), self.placement(row).rows)

    def node_chooser(self, pods: Sequence[PodView], size: int) -> NodeChooser | None:
        """Return the result of the topology policy's method of this name; None without such a policy."""
        return self.planner.node_chooser(pods, size)

    def room(self, row: int, *, empty: bool = False) -> Int64Array:
        """Count how many more pods of a job fit on each node, or would in an ``empty`` cluster, int64[nodes]."""
        if empty:
            return self.capacity.room(self.jobs.shape[row], self.capacity.free_with_devices(empty=True))
        self.guesses.rely()
        return self._room.counts(self.planner.store.rows[row].shape)

    def earliest_start(self, row: int) -> FloatArray:
        """Return when one more pod of a job could start on each node, float64[nodes]; infinite for never.

        Running jobs and the plan's own starts end as expected, and no other job starts. GPU shares count by their sum.
        """
        shape = self.jobs.shape.item(row)
        times = self.timeline().first_fit(self.capacity.requests[shape])
        return np.where(self.capacity.eligible(shape), times, np.inf)

    def timeline(self) -> Timeline:
        """Return the free amounts as the planned jobs end."""
        ends = self.jobs.end_s.copy()
        for row, change in self.changes.items():
            if change.placement.rows:
                ends[row] = self.now_s + self._planned_run_time(row)
        running = self.sizes.nonzero()[0]
        pods = OnDevices.joined(map(self.placement, running.tolist()))
        nodes = np.array(pods.rows, dtype=np.intp)
        exists = nodes >= 0
        times = ends[running].repeat(self.sizes[running])
        amounts = self.capacity.requests[pods.shapes]
        return Timeline(self.now_s, self.free.T, nodes[exists], times[exists], amounts[exists])

    def priority_first(self, order: IntArray) -> IntArray:
        """Sort a policy's order by pod priority, and record any change."""
        planner = self.planner
        if len(planner.store.priorities) == 1:
            return order
        priorities = self.jobs.priority[order]
        if not planner.was_outranked:
            planner.was_outranked = bool((np.diff(priorities[self.waiting[order]]) > 0).any())
        return order[(-priorities).argsort(kind="stable")]

    def _planned_run_time(self, row: int) -> float:
        """Return how long a job takes at its planned size, on the slowest of its planned nodes."""
        seconds = float(self.jobs.time_for(row, self.jobs.left_s[row])[self.nodes(row)].max(initial=0))
        if self.jobs.elastic[row]:
            seconds /= self.jobs.speedup(row, self.size_of(row))
        return seconds

    def missing(self, rows: Any) -> Any:
        """Return how many pods each job needs in order to start or grow."""
        return np.maximum(self.jobs.min_size[rows] - self.sizes[rows], 1)

    def needed(self, rows: IntArray | slice) -> IntArray:
        """Return :meth:`missing`, or 0 for jobs of which counts by node do not tell whether they fit."""
        needed = self.jobs.columns.read("needed")[rows]
        return np.minimum(needed, self.missing(rows)) if self.changes else needed

    def may_fit_on_nodes(self, rows: IntArray) -> BoolArray:
        """Return which jobs have the free capacity to start or grow. A filter or a topology may still refuse."""
        rows = np.asarray(rows)
        needed = self.needed(rows)
        if np.count_nonzero(needed) == len(needed):
            fits = self._room.totals(self.jobs.shape[rows]) >= needed
        else:
            fits = self._fit_uncounted(rows)
        if self.guesses.open and np.count_nonzero(fits) < len(fits):
            self.guesses.rely()
        return fits

    def _fit_uncounted(self, rows: IntArray) -> BoolArray:
        """Answer :meth:`may_fit_on_nodes` for jobs of which some already run, or have unequal pods."""
        shapes = self.jobs.shape[rows]
        missing = self.missing(rows)
        if not self.capacity.means:
            return np.asarray(self._room.totals(shapes) >= missing)
        is_unequal = np.isin(shapes, list(self.capacity.means))
        # Only a job whose total request is free is worth fitting pod by pod.
        demands = self.capacity.requests[shapes] * missing[:, None]
        fits = (demands <= self.capacity.totals(self._room.free())).all(1) | (missing < self.jobs.pods[rows])
        fits[~is_unequal] = self._room.totals(shapes[~is_unequal]) >= missing[~is_unequal]
        fit_pods = cache(lambda *pods: self._room.fits(list(pods)))
        for at in (fits & is_unequal).nonzero()[0].tolist():
            size = self.size_of(rows.item(at))
            fits[at] = fit_pods(*self.jobs.record(rows.item(at)).shapes_at(size + missing.item(at))[size:])
        return np.asarray(fits)

    def apply(self, row: int, change: Change, kept_devices: Sequence[Devices] = ()) -> None:
        """Replace what is planned for a job. Its first pods go on running on the ``kept_devices``."""
        self.knows_nodes = False
        self.has_exceptions |= change.stops
        if self.guesses.relied_on:
            self.guesses.pin()
        if self.size_of(row):
            before = self.assumed_placement(row)
            self._room.add(before)
            if change.stops:
                self._room.vacate(before.rows)
        if self.capacity.shares_gpus:
            placement = self._room.on_devices(change.placement, kept_devices, change.devices or {})
            change = change._replace(placement=placement)
        self._room.add(change.placement, -1)
        if self._has_sizes:  # otherwise they are computed on first use
            self.sizes[row] = len(change.placement.rows)
        self.changes.pop(row, None)  # jobs start in the order of the last decisions about them
        self.changes[row] = change

    def reason_number(self, reason: str) -> int:
        """Return the number by which ``reasons`` has a reason of the present policy, in this and all later plans."""
        return self.planner.reasons.id((self.policy.name, reason)) + 1

    def hold_for(self, rows: IntArray, reasons: int | IntArray, sizes: AnyArray) -> None:
        """Keep jobs at some ``sizes``. Those that may not start at all wait for the ``reasons`` of these numbers."""
        self.has_holds = self.has_exceptions = True
        self.knows_nodes = False
        allowed = np.where(sizes < self.jobs.min_size[rows], 0, sizes)
        self.size_limits[rows] = np.minimum(self.size_limits[rows], np.maximum(allowed, self.sizes[rows]))
        self.reasons[rows] = np.where(allowed == 0, reasons, self.reasons[rows])

    def start_first_fit(self, row: int, kind: Kind, limits: Int64Array | None = None) -> bool:
        """Start a regular job on the first nodes that hold it, if it fits. The plan has to know its nodes."""
        room = self._room
        nodes = room.first_fit(kind, limits)
        if not nodes:
            return False
        room.shift(nodes, -kind.step)
        placement = _new_tuple(Placement, (nodes, [kind.shape] * kind.pods))
        self.changes[row] = _new_tuple(Change, (placement, False, self.policy, limits, "", None, None, None))
        if self._has_sizes:
            self.sizes[row] = kind.pods
        return True

    def impossible(self, row: int, problem: str, hint: str | None = None) -> PluginError:
        """Build the error for a decision that cannot be carried out."""
        return PluginError(
            f"plugin {self.policy.name}: job {self.jobs.pod(row).job} cannot run as planned at {self.now_s:g} s: "
            f"{problem}{line_of(self.policy.cls, 'plan_jobs')}",
            hint=hint,
        )
