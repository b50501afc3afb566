"""The plan of a job policy: which jobs run, at what size and where."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from math import ceil, isfinite

import numpy as np
import numpy.typing as npt

from ksched.common.warning_record import WarningRecord
from ksched.errors import PluginError
from ksched.framework.diagnostics.plugin_values import Scalar
from ksched.framework.jobs.capacity import NOWHERE, DeviceChoices
from ksched.framework.jobs.columns import Row
from ksched.framework.jobs.filling import fill_free_capacity, fill_in_turns, outranked
from ksched.framework.jobs.fitting import fit_job, keep_in_place
from ksched.framework.jobs.moves import move_jobs
from ksched.framework.jobs.plan_state import NO_ROWS, Change, PlanState
from ksched.framework.jobs.rejecting import reject_jobs
from ksched.framework.jobs.search import NO_CAPACITY
from ksched.tables import own_columns
from ksched.tables.arrays import FloatArray, IntArray
from ksched.units import SECOND

_INTP = np.dtype(np.intp)


class JobPlan(PlanState):
    """A plan that begins as the present state and tracks the capacity that its changes take and free.

    ``rows`` are a row of the job table, an array of rows or a boolean mask.

    Attributes:
        now_s: The time in seconds.
    """

    @property
    def origin_s(self) -> float:
        """The time that the job table gives for the start of the run, in seconds; for dates, a Unix time."""
        return own_columns.origin_s()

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
        self.given_order = self._rows(order)
        return self.fill_in_order(preempt, head_of_line, count)

    def fill_in_order(self, preempt: bool = False, head_of_line: bool = False, count: int | None = None) -> list[int]:
        """Call :meth:`fill` with the present :attr:`order`, which costs less if no policy has given one."""
        planner = self.planner
        if planner.backfills:
            head_of_line = True
            if not preempt and self.policy is not planner.policies[-1] and planner.defers_starts:
                return []
        if preempt or planner.store.preempts_by_priority:
            return fill_in_turns(self, self.order, preempt, head_of_line, count)
        room = self._room
        if not (head_of_line or self.changes or room.fitting & room.wanted):
            return []
        return fill_free_capacity(self, head_of_line, count)

    def follow_ranks(self, rank: Callable[[Row], float]) -> bool:
        """Order the jobs by priority, a rank that stays the same while they wait, and submission.

        Return False if this plan needs an order from :meth:`fill` instead.
        """
        queue = self.planner.store.queue
        if queue.rank is None:
            queue.rank_by(rank)
        self.follows_ranks = self.has_standing_order()
        return self.follows_ranks

    def outranked(self, row: int) -> IntArray:
        """Return the running jobs that a job may preempt by pod priority, if the profile has DefaultPreemption."""
        return outranked(self, row)

    def start(
        self,
        row: int,
        size: int | None = None,
        *,
        among: npt.ArrayLike | None = None,
        victims: npt.ArrayLike = NO_ROWS,
        devices: DeviceChoices | None = None,
    ) -> bool:
        """Run a job if it fits and is not held, and return whether it does. Otherwise nothing changes.

        A running job stays where it is if that satisfies the arguments, and is resized or migrated if not.
        A start may still be dropped: see :attr:`is_tentative`. ``jobs.running`` shows what has started.

        Args:
            row: The job.
            size: Its number of pods; by default as many of the submitted ones as fit, at least ``min_size``.
            among: The nodes to use, bool[nodes], or the most pods on each, int[nodes].
            victims: Rows to suspend as far as necessary, in this order.
            devices: With ``among``, where pods share GPUs: by node row, the devices of each new pod that lands there.
        """
        row = int(row)
        if fit_job(self, row, size, among, self._rows(victims), devices) is None:
            return True
        self.refused.add(row)
        return False

    def run(self, row: int, size: int | None = None, *, nodes: npt.ArrayLike | None = None) -> None:
        """Run a job at ``size``, or on ``nodes``: a name or row for each pod.

        Raises:
            PluginError: It is impossible. The message names the job and the reason.
        """
        row = int(row)
        if row in self.rejections:
            return
        limits = None
        if nodes is not None:
            node_rows = self._node_rows(row, nodes)
            given = len(node_rows)
            if size is None:
                size = given
            if size > given:
                raise self.impossible(row, f"{given} nodes are given for {size} pods", "name a node for each pod")
            limits = np.bincount(node_rows, minlength=self.capacity.table.n)
        problem = fit_job(self, row, size, limits)
        if problem is None:
            return
        if self.has_spared:  # the policy could not know that it may not move a job
            keep_in_place(self, row)
            self.refused.add(row)
            return
        free = self.free_with_devices()  # also notes that a policy which catches the error relies on the earlier starts
        if problem == NO_CAPACITY:
            job = self.jobs.record(row)
            self.capacity.add(free, self.placement(row))
            problem = self.capacity.shortage(job.shapes_at(size or job.min_size), free, limits)
        raise self.impossible(row, problem, "suspend other jobs first, or use plan.start, which returns False")

    def move(self, rows: npt.ArrayLike, *, among: npt.ArrayLike) -> bool:
        """Migrate running jobs, and return whether all of them can go. Otherwise nothing changes.

        The profile's filters and scores choose each pod's node, the largest pod first. A job stays if that would break
        a disruption budget, or if a pod of it is annotated not to be evicted, has local storage, or would not return.

        Args:
            rows: The jobs.
            among: The nodes that they may go to, bool[nodes].
        """
        allowed = np.asarray(among)
        if allowed.shape != (self.capacity.table.n,) or allowed.dtype.kind != "b":
            raise ValueError(f"among needs a bool for each node, got {allowed.dtype}{list(allowed.shape)}")
        if not self.planner.confines_pods:
            problem = f"plugin {self.policy.name}: an admission policy moves jobs without saying that it chooses nodes"
            raise PluginError(problem, hint="add restricts_nodes = True to its class")
        return move_jobs(self, list(dict.fromkeys(self._rows(rows).tolist())), allowed) is None

    def suspend(self, rows: npt.ArrayLike, reason: str = "", *, preemptor: int | None = None) -> None:
        """Stop jobs and free their capacity. One that the plan starts again in the same place is not disturbed.

        ``preemptor`` is the row of a job that they are stopped for; the table ``decisions`` lists them as its victims.
        A job that is not preemptible keeps running, and :meth:`run` then skips the jobs that needed its capacity.
        """
        for row in self._rows(rows).tolist():
            if self.jobs.record(row).is_protected:
                self.has_spared = True
            elif self.size_of(row) or self.jobs.stalled[row]:
                self.apply(row, Change(NOWHERE, True, self.policy, None, reason, preemptor))

    def reject(self, rows: npt.ArrayLike, reason: str = "") -> None:
        """End waiting or running jobs for good, and free their capacity. The rest of the plan skips them.

        A job ends with all its replicas, and so do the jobs that depend on it. They get the state ``rejected``, and
        count as work not done and as missed deadlines. A job that runs and is not preemptible keeps running.

        Raises:
            PluginError: A row is the pod of a DaemonSet, or the run is no timed replay, as in a real cluster.
        """
        reject_jobs(self, self._rows(rows), reason)

    def hold(self, rows: npt.ArrayLike, reason: str, sizes: npt.ArrayLike = 0) -> None:
        """Keep jobs from starting, or from growing beyond ``sizes``. They block no queue and cause no scale-up."""
        self.hold_for(self._rows(rows), self.reason_number(reason), np.asarray(sizes))

    def require_labels(self, row: int, labels: Mapping[str, Iterable[tuple[str, str]]]) -> None:
        """Place pods of a job only on nodes with certain labels, in this and later plans. Running pods stay.

        It needs ``restricts_nodes = True`` in a policy with ``job_stage = "admit"``.

        Args:
            row: The job.
            labels: Pairs of key and value by the uid of the pod. They replace earlier ones.
        """
        self.knows_nodes = False
        by_pod = {uid: tuple(sorted(set(pairs))) for uid, pairs in labels.items()}
        self.planner.store.require_labels(self.jobs.record(row), by_pod, self.now_ns)
        vars(self.jobs).pop("shape", None)  # the column is gathered again on its next use

    def assign_nodes(self, row: int, nodes: Sequence[int]) -> None:
        """Choose a job's nodes in place of the topology policy, for whichever policy starts it in this plan.

        They are not used if that policy names nodes itself, or if they turn out to be full or rejected by a filter.

        Args:
            row: The job.
            nodes: A node row for each pod, including the running ones; none while the choice is pending.
        """
        self.knows_nodes = False
        self.assigned[row] = nodes

    # -- time and state -------------------------------------------------------------------------------------

    def wake_at(self, time_s: float) -> None:
        """Ask for the next call at ``time_s`` at the latest. Infinite times and those not in the future are ignored."""
        if isfinite(time_s) and time_s > self.now_s:
            time = max(ceil(time_s * 1e6 - 0.01) * 1000, self.now_ns + 1000)
            self.wake_ns = time if self.wake_ns is None else min(time, self.wake_ns)

    def new_round(self, length_s: float) -> bool:
        """Ask for a call at each multiple of ``length_s``, and return whether this is the first call of its round."""
        if not length_s >= 1e-3:
            raise ValueError(f"a round lasts at least a millisecond, not {length_s} s")
        length = round(length_s * 1e6) * 1000
        key = (self.policy.name, length_s)
        number = self.now_ns // length
        previous = self.planner.rounds.get(key)
        if number != previous:
            self.planner.rounds = self.planner.rounds | {key: number}  # the earlier ones may be restored
        self.wake_at((number + 1) * length / SECOND)
        return number != previous

    def repeat(self) -> None:
        """Ask for another call as soon as the jobs that this plan starts have their nodes."""
        self.repeats = True

    def memory(self, name: str, initial: float = 0.0) -> FloatArray:
        """Return a writable column of the policy's own, float64[jobs], whose values follow the jobs between calls."""
        key = (self.policy.name, name)
        if key not in self.memories:
            self.memories[key] = self.jobs.columns.read_own(key, initial)
        return self.memories[key]

    def record(self, /, **values: Scalar) -> None:
        """Add a row to the result table ``plugin_values``, with the time, the policy and these columns.

        Raises:
            PluginError: A value is not a number, a bool or text, or a name is one of the table's own.
        """
        self.planner.plugin_values.add(self.policy.name, None, values)

    def warn(self, message: str) -> None:
        """Add a warning to the run, once."""
        self.planner.warn(WarningRecord("job-policy", f"{self.policy.name}: {message}", self.policy.name))

    # -- arguments ------------------------------------------------------------------------------------------

    def _node_rows(self, row: int, nodes: npt.ArrayLike) -> list[int]:
        table = self.capacity.table
        node_rows = [table.index.get(node, node) for node in np.atleast_1d(nodes).tolist()]
        for node in node_rows:
            if type(node) is not int or not 0 <= node < table.n:
                raise self.impossible(row, f"there is no node {node!r}")
        return node_rows

    def _rows(self, rows: npt.ArrayLike) -> IntArray:
        is_argsort = type(rows) is np.ndarray and rows.dtype is _INTP and rows.ndim == 1
        if is_argsort and (not len(rows) or rows.item(rows.argmin()) >= 0):  # type: ignore[arg-type, union-attr]
            return rows  # type: ignore[return-value]
        array = rows if type(rows) is np.ndarray and rows.ndim else np.atleast_1d(rows)
        if not array.size:
            return NO_ROWS
        if array.dtype.kind == "b" and array.shape == (len(self.jobs),):
            return array.nonzero()[0]
        if array.dtype.kind not in "iu" or array.ndim > 1:
            raise ValueError(
                f"expected rows of the job table, as from np.argsort; got {array.dtype}{list(array.shape)}"
            )
        if (lowest := array.item(array.argmin())) < 0:
            raise ValueError(f"expected rows of the job table, which count from 0; got {lowest}")
        return array
