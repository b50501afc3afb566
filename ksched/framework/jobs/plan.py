"""The plan of a job policy: which jobs run, at what size and where."""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Hashable, Iterable, Iterator, Mapping, Sequence
from functools import cache, cached_property
from itertools import chain, islice
from math import ceil, isfinite
from typing import TYPE_CHECKING, Any, NamedTuple

import numpy as np
import numpy.typing as npt

from ksched.errors import PluginError
from ksched.framework.jobs.capacity import NOWHERE, DeviceChoices, Devices, Placement
from ksched.framework.jobs.columns import NEVER
from ksched.framework.jobs.guesses import Guesses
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
    devices: DeviceChoices | None = None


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
        self.guesses = Guesses(self.changes)
        self._preempted: list[int] = []
        self._devices: DeviceChoices | None = None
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
        self.guesses.rely()
        return self._room.free()

    def free_with_devices(self) -> Int64Array:
        """Return ``free``, followed by a row for each GPU device if pods share GPUs."""
        self.guesses.rely()
        return self._room.free_with_devices()

    @property
    def preempts_by_priority(self) -> bool:
        """Whether pod priorities differ, and the profile lets higher ones preempt."""
        return self._planner.preempts_by_priority

    @property
    def is_tentative(self) -> bool:
        """Whether the last decisions may be dropped, and asked for again once the earlier starts have their nodes."""
        return self.guesses.would_cut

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
        if row in self.changes and row in self.guesses.open:
            self.guesses.rely()
        return self._placement(row)

    def _placement(self, row: int) -> Placement:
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
        self.guesses.rely()
        return self._room.counts(self._jobs.shape.item(row))

    def missing(self, rows: Any) -> Any:
        """Return how many pods each job needs in order to start or grow."""
        return np.maximum(self._jobs.min_size[rows] - self.sizes[rows], 1)

    def _needed(self, rows: IntArray | slice) -> IntArray:
        """Return :meth:`missing`, or 0 for jobs of which counts by node do not tell whether they fit."""
        needed = self._jobs.columns.read("needed")[rows]
        return np.minimum(needed, self.missing(rows)) if self.changes else needed

    def may_fit_on_nodes(self, rows: IntArray) -> BoolArray:
        """Return which jobs have the free capacity to start or grow. A filter or a topology may still refuse."""
        rows = np.asarray(rows)
        needed = self._needed(rows)
        if np.count_nonzero(needed) == len(needed):
            fits = self._room.totals(self._jobs.shape[rows]) >= needed
        else:
            fits = self._fit_uncounted(rows)
        if self.guesses.open and np.count_nonzero(fits) < len(fits):
            self.guesses.rely()
        return fits

    def _fit_uncounted(self, rows: IntArray) -> BoolArray:
        """Answer :meth:`may_fit_on_nodes` for jobs of which some already run, or have unequal pods."""
        shapes = self._jobs.shape[rows]
        missing = self.missing(rows)
        if not self.capacity.means:
            return np.asarray(self._room.totals(shapes) >= missing)
        is_unequal = np.isin(shapes, list(self.capacity.means))
        # Only a job whose total request is free is worth fitting pod by pod.
        demands = self.capacity.requests[shapes] * missing[:, None]
        fits = (demands <= self.capacity.totals(self._room.free())).all(1) | (missing < self._jobs.pods[rows])
        fits[~is_unequal] = self._room.totals(shapes[~is_unequal]) >= missing[~is_unequal]
        fit_pods = cache(lambda *pods: self._room.fits(list(pods)))
        for at in (fits & is_unequal).nonzero()[0].tolist():
            size = self.size_of(rows.item(at))
            fits[at] = fit_pods(*self._jobs.record(rows.item(at)).shapes_at(size + missing.item(at))[size:])
        return np.asarray(fits)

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
        planner = self._planner
        rows = self.given_order = order if order is self.given_order else self._rows(order)
        if planner.backfills:
            head_of_line = True
            if not preempt and self.policy is not planner.policies[-1] and planner.defers_starts:
                return []
        if not (head_of_line or preempt or planner.preempts_by_priority):
            return self._fill_free_capacity(rows, count)
        started: dict[int, None] = {}
        self._preempted = []
        self._fill_in_turn(rows, preempt, head_of_line, count, started)
        # A later preemption may have freed the place of an earlier victim, whose return can free other nodes again.
        while len(self._preempted) > 1 and self._reprieve_victims():
            self.blocked = None
            self._fill_in_turn(rows, preempt, head_of_line, count, started)
        return [row for row in started if self.size_of(row)]

    def _fill_free_capacity(self, rows: IntArray, count: int | None) -> list[int]:
        """Do :meth:`fill` without preemption: capacity only decreases, so no job is tried twice."""
        room = self._room
        shapes = self._jobs.columns.read("shape")
        if self.changes or self.has_holds or self._planner.store.stalled:
            self.guesses.rely()
            needed = np.where(self.waiting, self._needed(slice(None)), NEVER)
        else:
            needed = self._jobs.columns.read("threshold")
        fits = room.totals(shapes, exact=False) >= needed
        if not len(fits) or not fits.item(fits.argmax()):
            return []
        rows = rows[fits[rows]]
        started: dict[int, None] = {}
        while len(rows) and len(started) != count:
            row = rows.item(0)
            rows = rows[1:]
            least = needed.item(row)
            if least and room.total(shapes.item(row)) < least:
                self.guesses.rely()
                rows = rows[room.totals(shapes[rows], exact=False) >= needed[rows]]
            elif self._start(row, None, None, _NO_ROWS) is None:
                started[row] = None
            elif len(rows):
                rows = rows[self.may_fit_on_nodes(rows)]
        return list(started)

    def _fill_in_turn(
        self, rows: IntArray, preempt: bool, head_of_line: bool, count: int | None, started: dict[int, None]
    ) -> None:
        """Do one pass of :meth:`fill` in which a job that does not fit may block others or displace them."""
        positions = self._turns(rows, 0, head_of_line)
        if not len(positions):
            return
        running = self.sizes[rows].nonzero()[0] if preempt else _NO_ROWS
        running_rows = rows[running]
        running_at = running.tolist()
        last_victim_at = running_at[-1] if running_at else -1
        while len(positions) and len(started) != count:
            position = positions.item(0)
            positions = positions[1:]
            row = rows.item(position)
            is_victim = row in self._preempted
            if is_victim and (self._reprieve(row) or not self._can_move(row)):
                continue
            if preempt:
                victims = self._protected_last(row, running_rows[bisect_right(running_at, position) :][::-1])
            else:
                victims = self.outranked(row)
            preemptions = len(self._preempted)
            problem = self._start(row, None, None, victims)
            if problem is None:
                if not is_victim:
                    started[row] = None
                if len(self._preempted) > preemptions:  # the victims get their turns, and may leave room for others
                    positions = self._turns(rows, position + 1, head_of_line)
            elif head_of_line and not self.size_of(row):
                self.blocked = row
                return
            elif not head_of_line and len(positions):
                if positions.item(0) > last_victim_at:
                    positions = positions[self._fit_or_outrank(rows[positions], by_priority=not preempt)]
                if not problem and len(positions):
                    positions = positions[self._asks_less(rows[positions], row)]

    def _turns(self, rows: IntArray, first: int, head_of_line: bool) -> IntArray:
        """Return the positions in an order, from the ``first`` on, of the jobs that wait."""
        waits = self.waiting
        if head_of_line and self._planner.store.stalled:  # such a job cannot be started, but it blocks the others
            waits |= self._jobs.stalled & ~self._jobs.running
        return waits[rows[first:]].nonzero()[0] + first

    def _fit_or_outrank(self, rows: IntArray, by_priority: bool) -> BoolArray:
        """Return which jobs fit, or may preempt ``by_priority``. The rest of a backlog then costs no Python."""
        possible = self.may_fit_on_nodes(rows)
        if by_priority and self.sizes.any():
            possible |= self._jobs.priority[rows] > self._jobs.priority[self.sizes > 0].min()
        return possible

    def _asks_less(self, rows: IntArray, failed: int) -> BoolArray:
        """Return which later jobs might find capacity where the ``failed`` one found none, with all its victims."""
        jobs = self._jobs
        own = jobs.record(failed).row
        if self.has_domains or self.assigned or self.size_of(failed):  # equal pods may then have other nodes
            return np.ones(len(rows), dtype=np.bool_)
        differs: BoolArray = jobs.shape[rows] != own.shape
        if own.min_size > 1:
            differs |= self.missing(rows) < own.min_size
        if len(self._planner.store.priorities) > 1:
            differs |= (jobs.priority[rows] > own.priority) | (jobs.columns.read("preempts")[rows] > own.preempts)
        return differs

    def _can_move(self, victim: int) -> bool:
        """Return whether other nodes may be kept for a victim: its pods are certain to come back, at their number."""
        job = self._jobs.record(victim)
        if job.curve:
            return False
        return self._planner.resubmits(self.policy) or job.template.pod.metadata.controller is not None

    def _reprieve_victims(self) -> bool:
        """Let the victims stay whose places are free, the last preempted first. Return whether there were any."""
        return sum(map(self._reprieve, reversed(self._preempted))) > 0

    def _reprieve(self, victim: int) -> bool:
        """Take back a preemption if the job's place is free."""
        change = self.changes.get(victim)
        job = self._jobs.record(victim)
        if change is None or not change.stops or job.row.size < job.min_size:
            return False
        present = self._planner.store.placement(job)
        self._room.add(change.placement)
        is_free = self._room.holds(present)
        self._room.add(present if is_free else change.placement, -1)
        if is_free:
            self.sizes[victim] = job.row.size
            del self.changes[victim]
        return is_free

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
        devices: DeviceChoices | None = None,
    ) -> bool:
        """Run a job if it fits and is not held, and return whether it does. Otherwise nothing changes.

        A running job stays where it is if that satisfies the arguments, and is resized or migrated if not.

        Args:
            row: The job.
            size: Its number of pods; by default as many of the submitted ones as fit, at least ``min_size``.
            among: The nodes to use, bool[nodes], or the most pods on each, int[nodes].
            victims: Rows to suspend as far as necessary, in this order.
            devices: With ``among``, where pods share GPUs: by node row, the devices of each new pod that lands there.
        """
        self._devices = devices
        problem = self._start(int(row), size, among, _NO_ROWS if victims is _NO_ROWS else self._rows(victims))
        self._devices = None
        return problem is None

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
        if number != previous:
            self._planner.rounds = self._planner.rounds | {key: number}  # the earlier ones may be restored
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
            rows = self._room.fit(shapes, least)
            if len(rows) < most:
                self.guesses.rely()
            if len(rows) >= least:
                has_choice = self._has_choice(shapes, len(rows))
                self._set(row, Change(Placement(rows, shapes[: len(rows)]), False, self.policy))
                if has_choice:
                    self.guesses.open.append(row)
                return None
            return self._search(row, least, most, None, victims, NOWHERE, True, False) if len(victims) else ""
        limits = None if among is None else self._node_limits(np.asarray(among), most)
        if least == most == planned and row not in self.changes and self._is_within(row, limits):
            return None
        room, before, present = self._room, self._placement(row), self._planner.store.placement(job)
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
        room, job, before, least = self._room, self._jobs.record(row), self._placement(row), least - len(kept.rows)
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
            self.guesses.rely()
            return found
        nodes, evicted = found
        rows = kept.rows + nodes
        if evicted or chosen_fit or len(rows) < most:
            self.guesses.rely()
        if evicted:
            self.guesses.pinned.update(self.changes)  # the earlier starts must keep off what the victims leave
            self._preempted += evicted
        for other in evicted:
            self._set(other, Change(NOWHERE, True, self.policy, None, f"preempted for {job.template.job}", row))
        if chosen_fit:
            limits = np.bincount(np.array([node for node in rows if node >= 0], dtype=int), minlength=len(room.states))
        change = Change(
            Placement(rows, job.shapes_at(len(rows))), not stays, self.policy, limits, devices=self._devices
        )
        if row in self._preempted and row in self.changes and not stays:
            change = change._replace(reason=self.changes[row].reason, preemptor=self.changes[row].preemptor)
        self._set(row, change, kept.devices)
        if not nodes:
            del self.changes[row]
        elif (limits is None or limits.sum() > len(rows)) and self._has_choice(change.placement.shapes, 0):
            self.guesses.open.append(row)
        return None

    def _has_choice(self, shapes: list[int], unplanned: int) -> bool:
        """Return whether it can matter to other jobs where pods land. So many of them have yet to take their room."""
        capacity = self.capacity
        if capacity.table.n == 1 and not capacity.shares_gpus:
            return False
        if len(capacity.examples) == 1 and not (self.has_domains or capacity.apart):
            return False
        return shapes.count(shapes[0]) < len(shapes) or self._room.total(shapes[0]) > unplanned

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

    def _set(self, row: int, change: Change, kept_devices: Sequence[Devices] = ()) -> None:
        if self.guesses.relied_on:
            self.guesses.pin()
        if self.size_of(row):
            before = self._placement(row)
            self._room.add(before)
            if change.stops:
                self._room.vacate(before.rows)
        if self.capacity.shares_gpus:
            change = change._replace(
                placement=self._room.on_devices(change.placement, kept_devices, change.devices or {})
            )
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
