"""The plan of a job policy: which jobs run, at what size and where."""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Hashable, Iterable, Iterator, Mapping, Sequence
from functools import cached_property
from itertools import chain, islice
from math import ceil, isfinite
from typing import TYPE_CHECKING, Any, NamedTuple

import numpy as np
import numpy.typing as npt

from ksched.errors import PluginError
from ksched.framework.jobs.capacity import NOWHERE, Placement
from ksched.framework.jobs.columns import NEVER
from ksched.framework.jobs.node_request import Fit, NodeChooser
from ksched.framework.jobs.search import NodeSearch, Victim
from ksched.framework.jobs.table import JobTable
from ksched.framework.mistakes import line_of
from ksched.framework.plugin_values import Scalar
from ksched.tables import PodView
from ksched.tables.arrays import AnyArray, BoolArray, FloatArray, Int64Array, IntArray
from ksched.units import SECOND

if TYPE_CHECKING:
    from ksched.framework.jobs.planner import Planner

_NO_ROWS: IntArray = np.empty(0, dtype=np.intp)


class Change(NamedTuple):
    """A job's planned placement. With ``stops``, its present pods are stopped first."""

    placement: Placement
    stops: bool
    policy: Any
    """The plugin that decided it."""
    limits: Int64Array | None = None
    reason: str = ""
    preemptor: int | None = None
    """The row of the job that it is stopped for."""


class JobPlan:
    """A plan that begins as the present state and tracks the capacity that its changes take and free.

    ``rows`` are a row of the job table, an array of rows or a boolean mask.

    Attributes:
        now_s: The time in seconds.
    """

    wake_ns: int | None = None
    repeats = False
    blocked_priority: int | None = None
    """A policy's promise that new jobs of at most this priority would only wait, which saves the call for them."""
    only_starts = 0
    """The number of policies that promise to change nothing until a waiting job may fit."""
    given_order: IntArray | None = None
    blocked: int | None = None
    """The row at which :meth:`fill` stopped because of head-of-line blocking."""
    policy: Any = None
    has_holds = False

    def __init__(self, planner: Planner, jobs: JobTable, now: int) -> None:
        self.now_s, self.capacity, self.has_domains = now / SECOND, planner.capacity, planner.has_domains
        self.changes: dict[int, Change] = {}
        self.assigned: dict[int, Sequence[int]] = {}
        """The nodes given to :meth:`assign_nodes`, by row."""
        self.memories: dict[Hashable, FloatArray] = {}
        self._planner, self._room, self._jobs, self._now = planner, planner.room, jobs, now

    @cached_property
    def sizes(self) -> Int64Array:
        """The planned size of each job. Change it only through the methods."""
        sizes = self._jobs.gather("size")
        for row, change in self.changes.items():
            sizes[row] = len(change.placement.rows)
        return sizes

    @cached_property
    def size_limits(self) -> Int64Array:
        """The most pods that each job may be given."""
        limits = self._jobs.gather("limit")
        if self._planner.store.stalled and self._planner.allocates:
            np.copyto(limits, self._jobs.size, where=self._jobs.stalled)
        return limits

    @cached_property
    def reasons(self) -> Int64Array:
        """The number of the reason with which each job is held, or 0."""
        return np.zeros(len(self._jobs), dtype=np.int64)

    @property
    def free(self) -> Int64Array:
        """The free amounts that the plan leaves, int64[resources, nodes]."""
        return self._room.free()

    def size_of(self, row: int) -> int:
        """Return one of the ``sizes``."""
        change = self.changes.get(row)
        return self._jobs.record(row).row.size if change is None else len(change.placement.rows)

    @property
    def order(self) -> IntArray:
        """The order last given to :meth:`fill`; before that, by priority and submission."""
        if self.given_order is None:
            is_flat = len(self._planner.store.priorities) == 1
            self.given_order = np.arange(len(self._jobs)) if is_flat else (-self._jobs.priority).argsort(kind="stable")
        return self.given_order

    @order.setter
    def order(self, rows: IntArray) -> None:
        self.given_order = rows

    @property
    def waiting(self) -> BoolArray:
        """The jobs with pods that may be started: they are complete and not held."""
        if not (self.changes or self.has_holds or self._planner.store.stalled):
            return self._jobs.columns.read("waits", writable=True)
        return self.sizes < np.minimum(self.size_limits, self._jobs.pods)

    def placement(self, row: int) -> Placement:
        """Return a job's planned placement."""
        change = self.changes.get(row)
        return self._planner.store.placement(self._jobs.record(row)) if change is None else change.placement

    def nodes(self, row: int) -> IntArray:
        """Return the node row of each planned pod of a job. The profile's scores may place new pods elsewhere."""
        return np.array([node for node in self.placement(row).rows if node >= 0], dtype=np.intp)

    def domains(self, row: int) -> Sequence[BoolArray | None]:
        """Return the sets of nodes within one of which a pod group has to run; None stands for all nodes."""
        return self._planner.domains(self._jobs.record(row))

    def chosen_fit(self, row: int) -> Fit | None:
        """Return the function that fits a job's missing pods, if a topology policy chooses their nodes."""
        return self._planner.chosen_fit(self._jobs.record(row), int(self.missing(row)), self.placement(row).rows)

    def node_chooser(self, pods: Sequence[PodView], size: int) -> NodeChooser | None:
        """Return the result of the topology policy's method of this name; None without such a policy."""
        return self._planner.node_chooser(pods, size)

    def room(self, row: int, *, empty: bool = False) -> Int64Array:
        """Count how many more pods of a job fit on each node, or would in an ``empty`` cluster, int64[nodes]."""
        if empty:
            return self.capacity.room(self._jobs.shape[row], self.capacity.free(empty=True), True)
        return self._room.counts(self._jobs.shape.item(row))

    def missing(self, rows: Any) -> Any:
        """Return how many pods each job needs in order to start or grow."""
        return np.maximum(self._jobs.min_size[rows] - self.sizes[rows], 1)

    def _needed(self, rows: IntArray | slice) -> IntArray:
        """Return :meth:`missing`, or 0 for jobs of which counts by node do not tell whether they fit."""
        needed = self._jobs.columns.read("needed")[rows]
        return np.minimum(needed, self.missing(rows)) if self.changes else needed

    def may_fit_on_nodes(self, rows: IntArray) -> BoolArray:
        """Rule out jobs by the number of their pods that fit: a quick necessary condition for :meth:`start`."""
        needed = self._needed(rows)
        if np.count_nonzero(needed) == len(needed):
            return self._room.totals(self._jobs.shape[rows]) >= needed
        possible, known = self.may_fit(rows), needed.nonzero()[0]
        possible[known] = self._room.totals(self._jobs.shape[np.asarray(rows)[known]]) >= needed[known]
        return possible

    def may_fit(self, rows: IntArray) -> BoolArray:
        """Rule out jobs by the total and the largest free amounts alone."""
        shapes, missing = self._jobs.shape[rows], self.missing(rows)
        fits = self.capacity.may_fit(shapes, missing, self.free)
        if self.capacity.means:  # the mean request says nothing about some of a job's pods
            fits |= np.isin(shapes, list(self.capacity.means)) & (missing < self._jobs.pods[rows])
        return fits

    # -- decisions ------------------------------------------------------------------------------------------

    def fill(
        self, order: npt.ArrayLike, *, preempt: bool = False, head_of_line: bool = False, count: int | None = None
    ) -> list[int]:
        """Start the waiting jobs that fit, and return their rows.

        Args:
            order: Rows, the most urgent first. Other jobs are left as they are.
            preempt: Suspend running jobs later in the order, the last first, where that lets a job start.
            head_of_line: Stop at the first job that does not fit.
            count: Stop after this many starts.
        """
        jobs, started = self._jobs, dict[int, None]()
        rows = self.given_order = order if order is self.given_order else self._rows(order)
        head_of_line |= self._planner.backfills
        if head_of_line or preempt or self._planner.preempts_by_priority:
            return self._fill_in_turn(rows, preempt, head_of_line, count)
        # Without preemption, free capacity only decreases, so a job that does not fit is not tried again.
        if self.changes or self.has_holds or self._planner.store.stalled:
            needed = np.where(self.waiting, self._needed(slice(None)), NEVER)
        else:
            needed = jobs.columns.read("threshold")
        shapes, room = jobs.columns.read("shape"), self._room
        fits = room.totals(shapes, exact=False) >= needed
        if not len(fits) or not fits.item(fits.argmax()):
            return []
        rows = rows[fits[rows]]
        while len(rows) and len(started) != count:
            row, rows = rows.item(0), rows[1:]
            if (least := needed.item(row)) and room.total(shapes.item(row)) < least:
                rows = rows[room.totals(shapes[rows], exact=False) >= needed[rows]]
            elif self._start(row, None, None, _NO_ROWS) is None:
                started[row] = None
            elif len(rows):
                rows = rows[self._still_possible(row, rows, False)]
        return list(started)

    def _fill_in_turn(self, rows: IntArray, preempt: bool, head_of_line: bool, count: int | None) -> list[int]:
        """Do :meth:`fill` where a job that does not fit may block others or displace them."""
        jobs, started, filtered_at = self._jobs, dict[int, None](), -1
        has_stalled = head_of_line and self._planner.store.stalled
        eligible = self.waiting | (jobs.stalled & ~jobs.running) if has_stalled else self.waiting
        if not len(positions := eligible[rows].nonzero()[0]):
            return []
        running = self.sizes[rows].nonzero()[0] if preempt else _NO_ROWS
        running_rows, running_at = rows[running], running.tolist()
        while len(positions) and len(started) != count:
            position, positions = positions.item(0), positions[1:]
            row, ahead = rows.item(position), bisect_right(running_at, position)
            if ahead and running_at[ahead - 1] == position and not self.size_of(row):
                continue  # it has just been preempted
            victims = self._protected_last(row, running_rows[ahead:][::-1]) if preempt else self.outranked(row)
            if self._start(row, None, None, victims) is None:
                started[row] = None
            elif head_of_line and not self.size_of(row):
                self.blocked = row
                break
            elif not head_of_line and len(positions):
                may_preempt: BoolArray | bool = bool(running_at) and positions.item(0) < running_at[-1]
                if may_preempt and filtered_at != len(started):  # otherwise the others have been ruled out
                    may_preempt, filtered_at = positions < running_at[-1], len(started)
                positions = positions[self._still_possible(row, rows[positions], may_preempt)]
        # With shared GPUs, the free amounts do not tell whether a victim's device is needed.
        if started and preempt and not (head_of_line or self.capacity.shares_gpus):
            for row in running_rows[self.sizes[running_rows] == 0].tolist():
                self._resume_in_place(row)
        return list(started)

    def _resume_in_place(self, row: int) -> None:
        """Let a victim stay whose nodes a later preemption has freed."""
        job = self._jobs.record(row)
        if not self.size_of(row) and job.row.size >= job.min_size:
            present = self._planner.store.placement(job)
            if len(set(present.shapes)) > 1 or self._room.holds(present):
                self.start(row, job.row.size, among=np.bincount(self._jobs.nodes(row), minlength=self.capacity.table.n))

    def _still_possible(self, failed: int, rows: IntArray, may_preempt: BoolArray | bool) -> IntArray:
        """Return the indexes of the later jobs to try after one did not fit, so that a backlog costs no Python."""
        jobs, kept = self._jobs, None
        if self._planner.preempts_by_priority and self.sizes.any():
            may_preempt = may_preempt | (jobs.priority[rows] > jobs.priority[self.sizes > 0].min())
        if may_preempt is False or not (preemptors := np.count_nonzero(may_preempt)):
            kept = self.may_fit_on_nodes(rows).nonzero()[0]
        elif may_preempt is not True and preemptors < len(rows):
            kept = (self.may_fit(rows) | may_preempt).nonzero()[0]
        rows, kept = (rows, np.arange(len(rows))) if kept is None else (rows[kept], kept)
        own = jobs.record(failed).row
        missing = max(own.min_size - self.size_of(failed), 1)
        if len(kept) and self._room.total(own.shape) < missing:
            differs = jobs.shape[rows] != own.shape
            if missing > 1:
                differs |= self.missing(rows) < missing
            if len(self._planner.store.priorities) > 1:
                differs |= (jobs.priority[rows] > own.priority) | (jobs.columns.read("preempts")[rows] > own.preempts)
            kept = kept[differs]
        return kept

    def outranked(self, row: int) -> IntArray:
        """Return the running jobs that a job may preempt by pod priority, if the profile has DefaultPreemption."""
        jobs = self._jobs
        if not self._planner.preempts_by_priority or not jobs.record(row).row.preempts:
            return _NO_ROWS
        rows = ((jobs.priority < jobs.priority[row]) & jobs.running).nonzero()[0][::-1]
        return self._protected_last(row, rows[jobs.priority[rows].argsort(kind="stable")])

    def _protected_last(self, row: int, victims: IntArray) -> IntArray:
        """Reorder the victims of lower priority as DefaultPreemption does: last those that violate a budget."""
        jobs, budgets = self._jobs, self._planner.budgets
        if budgets is None:
            return victims
        lower = np.flatnonzero(jobs.priority[victims] < jobs.priority[row])
        members = [[job.pods[uid] for uid in job.nodes] for job in map(jobs.record, victims[lower])]
        violations = iter(budgets.violations(chain.from_iterable(members)))
        protected = [sum(islice(violations, len(pods))) > 0 for pods in members]
        reordered = victims.copy()
        reordered[lower] = victims[lower[np.argsort(protected, kind="stable")]]
        return reordered

    def start(
        self,
        row: int,
        size: int | None = None,
        *,
        among: npt.ArrayLike | None = None,
        victims: npt.ArrayLike = _NO_ROWS,
    ) -> bool:
        """Run a job if it fits and is not held, and return whether it does. Otherwise nothing changes.

        A running job stays where it is if that satisfies the arguments, and is resized or migrated if not.

        Args:
            row: The job.
            size: Its number of pods; by default as many of the submitted ones as fit, at least ``min_size``.
            among: The nodes to use, bool[nodes], or the most pods on each, int[nodes].
            victims: Rows to suspend as far as necessary, in this order.
        """
        return self._start(int(row), size, among, _NO_ROWS if victims is _NO_ROWS else self._rows(victims)) is None

    def run(self, row: int, size: int | None = None, *, nodes: npt.ArrayLike | None = None) -> None:
        """Run a job at ``size``, or on ``nodes``: a name or row for each pod.

        Raises:
            PluginError: It is impossible. The message names the job and the reason.
        """
        row, limits, table = int(row), None, self.capacity.table
        if nodes is not None:
            named = np.atleast_1d(nodes).tolist()
            rows = [table.index.get(node, node) for node in named]
            if unknown := [node for node in rows if type(node) is not int or not 0 <= node < table.n]:
                raise self._impossible(row, f"there is no node {unknown[0]!r}")
            if size is not None and size > len(rows):
                raise self._impossible(row, f"{len(rows)} nodes are given for {size} pods", "name a node for each pod")
            limits, size = np.bincount(rows, minlength=table.n), len(rows) if size is None else size
        problem = self._start(row, size, limits, _NO_ROWS)
        if problem is not None:
            free, job = self.free, self._jobs.record(row)
            self.capacity.add(free, self.placement(row))
            problem = problem or self.capacity.shortage(job.shapes_at(size or job.min_size), free, limits)
            raise self._impossible(row, problem, "suspend other jobs first, or use plan.start, which returns False")

    def suspend(self, rows: npt.ArrayLike, reason: str = "", *, preemptor: int | None = None) -> None:
        """Stop jobs and free their capacity. One that the plan starts again in the same place is not disturbed.

        ``preemptor`` is the row of a job that they are stopped for; the table ``decisions`` lists them as its victims.
        """
        for row in self._rows(rows).tolist():
            if self.size_of(row) or self._jobs.stalled[row]:
                self._set(row, Change(NOWHERE, True, self.policy, None, reason, preemptor))

    def hold(self, rows: npt.ArrayLike, reason: str, sizes: npt.ArrayLike = 0) -> None:
        """Keep jobs from starting, or from growing beyond ``sizes``. They block no queue and cause no scale-up."""
        rows, self.has_holds = self._rows(rows), True
        allowed = np.where(np.asarray(sizes) < self._jobs.min_size[rows], 0, sizes)
        self.size_limits[rows] = np.minimum(self.size_limits[rows], np.maximum(allowed, self.sizes[rows]))
        self.reasons[rows[allowed == 0]] = self._planner.reasons.id((self.policy.name, reason)) + 1

    def require_labels(self, row: int, labels: Mapping[str, Iterable[tuple[str, str]]]) -> None:
        """Place pods of a job only on nodes with certain labels, in this and later plans. Running pods stay.

        It needs ``restricts_nodes = True`` in a policy with ``job_stage = "admit"``.

        Args:
            row: The job.
            labels: Pairs of key and value by the uid of the pod. They replace earlier ones.
        """
        by_pod = {uid: tuple(sorted(set(pairs))) for uid, pairs in labels.items()}
        self._planner.store.require_labels(self._jobs.record(row), by_pod, self._now)
        vars(self._jobs).pop("shape", None)  # the column is gathered again on its next use

    def assign_nodes(self, row: int, nodes: Sequence[int]) -> None:
        """Choose a job's nodes in place of the topology policy, for whichever policy starts it in this plan.

        They are not used if that policy names nodes itself, or if they turn out to be full or rejected by a filter.

        Args:
            row: The job.
            nodes: A node row for each pod, including the running ones; none while the choice is pending.
        """
        self.assigned[row] = nodes

    # -- time and state -------------------------------------------------------------------------------------

    def wake_at(self, time_s: float) -> None:
        """Ask for the next call at ``time_s`` at the latest. Infinite times and those not in the future are ignored."""
        if isfinite(time_s) and time_s > self.now_s:
            time = max(ceil(time_s * 1e6 - 0.01) * 1000, self._now + 1000)
            self.wake_ns = time if self.wake_ns is None else min(time, self.wake_ns)

    def new_round(self, length_s: float) -> bool:
        """Ask for a call at each multiple of ``length_s``, and return whether this is the first call of its round."""
        if not length_s >= 1e-3:
            raise ValueError(f"a round lasts at least a millisecond, not {length_s} s")
        length, key = round(length_s * 1e6) * 1000, (self.policy.name, length_s)
        number, previous = self._now // length, self._planner.rounds.get(key)
        self._planner.rounds[key] = number
        self.wake_at((number + 1) * length / SECOND)
        return number != previous

    def repeat(self) -> None:
        """Ask for another call as soon as the jobs that this plan starts have their nodes."""
        self.repeats = True

    def memory(self, name: str, initial: float = 0.0) -> FloatArray:
        """Return a writable column of the policy's own, float64[jobs], whose values follow the jobs between calls."""
        if (key := (self.policy.name, name)) not in self.memories:
            self.memories[key] = self._jobs.columns.read_own(key, initial)
        return self.memories[key]

    def record(self, /, **values: Scalar) -> None:
        """Add a row to the result table ``plugin_values``, with the time, the policy and these columns.

        Raises:
            PluginError: A value is not a number, a bool or text, or a name is one of the table's own.
        """
        self._planner.plugin_values.add(self.policy.name, None, values)

    def warn(self, message: str) -> None:
        """Add a warning to the run, once."""
        self._planner.warn(f"{self.policy.name}: {message}")

    # -- fitting --------------------------------------------------------------------------------------------

    def _start(
        self, row: int, size: int | None, among: npt.ArrayLike | None, victims: IntArray, is_assigned: bool = False
    ) -> str | None:
        """Plan a job and return None, or return why not: "" for lack of capacity."""
        if self.assigned and among is None and (assigned := self.assigned.get(row)) and size in (None, len(assigned)):
            if size is None and len(assigned) <= self.size_of(row) < self._jobs.record(row).row.pods:
                return ""  # its other pods have been given no nodes
            counts = np.bincount(assigned, minlength=self.capacity.table.n)
            if self._start(row, len(assigned), counts, _NO_ROWS, True) is None:
                return None
        job, planned = self._jobs.record(row), self.size_of(row)
        limit = self.size_limits.item(row) if self.has_holds or job.row.stalled else job.row.limit
        if limit < job.min_size:
            return "it is held, stalled or incomplete: see plan.waiting"
        if size is None:
            most = max(min(len(job.shapes), limit), planned)
            least = min(max(job.min_size, planned + (among is None)), most)
        elif size == int(size) and job.min_size <= size <= job.row.max_size:
            least = most = int(size)
        else:
            raise self._impossible(row, f"size {size} is not in its range {job.min_size} to {job.row.max_size}")
        if least > limit:
            return f"it is held at {limit} pods"
        has_history = job.nodes or job.start or job.has_stalled or row in self.changes
        if among is None and not (has_history or self.has_domains):
            # The common case: a waiting job either fits on the free capacity or not.
            shapes = job.shapes_at(most)
            if len(rows := self._room.fit(shapes, least)) >= least:
                self._set(row, Change(Placement(rows, shapes[: len(rows)]), False, self.policy))
                return None
            return self._search(row, least, most, None, victims, NOWHERE, True, False) if len(victims) else ""
        limits = None if among is None else self._node_limits(np.asarray(among), most)
        if least == most == planned and row not in self.changes and self._is_within(row, limits):
            return None
        room, before, present = self._room, self.placement(row), self._planner.store.placement(job)
        room.add(before)
        kept = present if self._can_stay(row, present, most, limits) else NOWHERE
        room.add(before, -1)
        return self._search(row, least, most, limits, victims, kept, kept is present, is_assigned)

    def _search(
        self,
        row: int,
        least: int,
        most: int,
        limits: Int64Array | None,
        victims: IntArray,
        kept: Placement,
        stays: bool,
        is_assigned: bool,
    ) -> str | None:
        """Plan a job whose ``kept`` pods go on running. Unless it ``stays``, its present pods stop."""
        room, job, before, least = self._room, self._jobs.record(row), self.placement(row), least - len(kept.rows)
        stopped = (self._jobs.record(other) for other, change in self.changes.items() if change.stops and other != row)
        chosen_fit = self._planner.chosen_fit(job, least, kept.rows) if self.has_domains and not is_assigned else None
        room.add(before)
        room.add(kept, -1)
        vacated = () if stays else room.vacate(self._planner.store.placement(job).rows)
        found = self._planner.place(
            job,
            NodeSearch(self.capacity, room, job.shapes_at(most)[len(kept.rows) :], least, chosen_fit),
            None if limits is None else limits - np.bincount(np.array(kept.rows, dtype=int), minlength=len(limits)),
            stopped if stays else chain(stopped, [job]),
            lambda: self._victims(victims, row),
        )
        if vacated:
            room.vacate(vacated, undo=True)
        room.add(kept)
        room.add(before, -1)
        if isinstance(found, str):
            return found
        nodes, evicted = found
        for other in evicted:
            self._set(other, Change(NOWHERE, True, self.policy, None, f"preempted for {job.template.job}", row))
        rows = kept.rows + nodes
        if chosen_fit:
            limits = np.bincount(np.array([node for node in rows if node >= 0], dtype=int), minlength=len(room.states))
        self._set(row, Change(Placement(rows, job.shapes_at(len(rows))), not stays, self.policy, limits))
        if not nodes:
            del self.changes[row]
        return None

    def _victims(self, rows: IntArray, preemptor: int) -> Iterator[Victim]:
        changes, listed, present = self.changes, self._planner.store.listed, self._planner.store.placement
        for row in rows.tolist():
            pods = changes[row].placement if row in changes else present(listed[row])
            if pods.rows and row != preemptor:
                yield row, pods

    def _is_within(self, row: int, limits: Int64Array | None) -> bool:
        return limits is None or bool((np.bincount(self._jobs.nodes(row), minlength=len(limits)) <= limits).all())

    def _can_stay(self, row: int, present: Placement, size: int, limits: Int64Array | None) -> bool:
        """Test whether a job's pods can keep running. An elastic job restarts to change its size."""
        count = len(present.rows)
        if not count:
            return True
        if size < count or size > max(count, self._jobs.pods[row]) or (limits is not None and -1 in present.rows):
            return False
        return self._is_within(row, limits) and (row not in self.changes or self._room.holds(present))

    def _set(self, row: int, change: Change) -> None:
        if self.size_of(row):
            self._room.add(before := self.placement(row))
            if change.stops:
                self._room.vacate(before.rows)
        self._room.add(change.placement, -1)
        if (sizes := self.__dict__.get("sizes")) is not None:
            sizes[row] = len(change.placement.rows)
        self.changes.pop(row, None)  # jobs start in the order of the last decisions about them
        self.changes[row] = change

    def _node_limits(self, among: AnyArray, size: int) -> Int64Array:
        if among.shape != (self.capacity.table.n,) or among.dtype.kind not in "biu":
            raise ValueError(f"among needs a bool or a count for each node, got {among.dtype}{list(among.shape)}")
        return (among * size if among.dtype.kind == "b" else among).astype(np.int64)

    def _rows(self, rows: npt.ArrayLike) -> IntArray:
        array = rows if type(rows) is np.ndarray and rows.ndim else np.atleast_1d(rows)
        if not array.size:
            return _NO_ROWS
        if array.dtype.kind == "b" and array.shape == (len(self._jobs),):
            return array.nonzero()[0]
        if array.dtype.kind not in "iu" or array.ndim > 1 or array.item(array.argmin()) < 0:
            raise ValueError(
                f"expected rows of the job table, as from np.argsort; got {array.dtype}{list(array.shape)}"
            )
        return array

    def _impossible(self, row: int, problem: str, hint: str | None = None) -> PluginError:
        return PluginError(
            f"plugin {self.policy.name}: job {self._jobs.pod(row).job} cannot run as planned at {self.now_s:g} s: "
            f"{problem}{line_of(type(self.policy), 'plan_jobs')}",
            hint=hint,
        )
