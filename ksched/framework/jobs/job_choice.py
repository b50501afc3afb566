"""Job policies that start one job at a time, from the observation of a :mod:`ksched.gym` agent that chooses jobs."""

from __future__ import annotations

import math
from collections.abc import Sequence
from typing import NamedTuple

import numpy as np

from ksched.errors import PluginError
from ksched.framework.extra_observations import LONGEST_S, parse_extras
from ksched.framework.jobs.capacity import CapacityModel
from ksched.framework.jobs.node_observer import NodeObserver, resource_units
from ksched.framework.jobs.plan import JobPlan
from ksched.framework.jobs.table import JobTable
from ksched.framework.observation import Float32Array
from ksched.objects import CPU, MEMORY
from ksched.tables import NODE, NodeView
from ksched.tables.arrays import BoolArray, FloatArray, IntArray

JOB_COLUMNS = ("fits", "wait", "estimate", "cpu", "memory", "gpu", "priority")
"""Per job: whether it can start now, its wait and estimated remaining run time, its requests, and its priority."""
CLUSTER_COLUMNS = ("free_cpu", "free_memory", "free_gpu", "waiting", "next_end")
"""Free capacity, the length of the queue, and the estimated time until a running job ends."""
WINDOW = 32
_LOG_LONGEST = math.log1p(LONGEST_S)
_PRIORITY_SCALE = 1000


class JobObservation(NamedTuple):
    """An observation, its valid actions, and the rows of the job table that fill the first slots."""

    state: dict[str, Float32Array]
    mask: BoolArray
    rows: IntArray
    actions_per_job: int = 1
    rejected: Sequence[int] = ()
    """The rows whose resources fit, but which the filters allow on no node."""

    def row_of(self, action: int) -> int:
        """Return the row of the job that an action starts."""
        return int(self.rows[action // self.actions_per_job])


class JobChooser:
    """The base class of a job policy that sees what an agent of ``ksched.gym.make(action="job")`` sees.

    A subclass has a ``name`` and implements :meth:`choose`, which is called for as long as a waiting job fits. The
    profile's scores place the pods. No job is preempted.

    The state has numbers from 0 to 1. ``jobs`` float32[window, 7] has a row for each waiting job, oldest first, and
    then zeros. If more jobs wait, the window has the oldest that fit, and then the oldest others.

    | column of ``jobs`` | value |
    |---|---|
    | 0 | 1 if the job can start now |
    | 1, 2 | its wait and its estimated remaining run time: log(1 + t) / log(1 + 30 days); 1 if unknown |
    | 3, 4, 5 | the cpu, memory and GPUs of its waiting pods, as shares of the cluster |
    | 6 | its priority p: 0.5 + 0.5 p / (abs(p) + 1000) |

    ``cluster`` float32[5] has the unused shares of cpu, memory and GPUs (1 without any), n / (n + window) for n waiting
    jobs, and the estimated time until a running job ends.

    Each of the ``extra_observations`` adds an array under its own key. These are not scaled, and are 0 where a slot is
    unused, a cell is empty, or a job cannot run or has no estimate.

    | key | shape | value |
    |---|---|---|
    | `job:COLUMN` | [window] | an own column of the job table; `job:type=web` is 1 where it has that value |
    | `node:COLUMN` | [node_slots] | a column of the node table; `node:zone=a` is 1 where it has that value |
    | `signal:NAME` | [node_slots] | the present value of a signal, such as `carbon` |
    | `usage:cpu`, `usage:memory` | [node_slots] | the used share of a node at the last scrape of the metrics server |
    | `run_times` | [window, node_slots] | the estimated seconds that each job needs on each node |
    | `busy_s` | [node_slots] | the estimated seconds until a node's last job ends, at most 30 days |

    Attributes:
        window: The number of slots for jobs. It must be the one that the agent was trained with.
        node_slots: The number of slots for nodes; by default one for each present node.
        extra_observations: The keys of further parts of the state.

    Examples:
        >>> import ksched
        >>> from ksched.framework.jobs.job_choice import JobChooser
        >>> class Oldest(JobChooser):
        ...     name = "Oldest"
        ...     def choose(self, state, mask):
        ...         return mask.argmax()
        >>> result = ksched.evaluate([Oldest], {"generate": {"nodes": 6, "pods": 20}}, progress=False)
        >>> list(result.summary().index)
        ['Oldest']
    """

    name: str
    window = WINDOW
    node_slots: int | None = None
    extra_observations: Sequence[str] = ()
    saves_work = False
    _version: object = None

    def choose(self, state: dict[str, Float32Array], mask: BoolArray) -> int:
        """Choose the job to start next.

        Args:
            state: The observation.
            mask: The valid actions, bool[window + 1]. Waiting is valid only while some job runs.

        Returns:
            A slot, or ``window`` to start nothing more until a job arrives or ends.
        """
        raise NotImplementedError

    def _next_action(self, choice: JobObservation, jobs: JobTable) -> int | None:
        """Return a valid action that starts a job, or None to wait."""
        action = self.choose(choice.state, choice.mask)
        if np.ndim(action) or np.asarray(action).dtype.kind not in "iu" or not is_valid(action, choice.mask):
            raise PluginError(
                f"plugin {self.name}: choose returned {action!r}, expected one of {choice.mask.nonzero()[0].tolist()}",
                hint="return the index of an action whose mask is True",
            )
        return None if action == len(choice.mask) - 1 else int(action)

    def plan_jobs(self, plan: JobPlan, jobs: JobTable, nodes: NodeView) -> None:
        """Start the chosen jobs."""
        plan.only_starts += type(self).plan_jobs is JobChooser.plan_jobs
        rows = plan.waiting.nonzero()[0]
        failed: list[int] = []
        observer = None
        while len(rows):
            fits = plan.may_fit_on_nodes(rows)
            if failed:
                fits &= ~np.isin(rows, failed)
            if not np.count_nonzero(fits):
                return
            observer = observer or _Observer(plan, jobs, self._shape_shares(plan.capacity, nodes))
            choice = observer.choice(rows, fits, self.window)
            choice = self._with_nodes(choice, plan, jobs, nodes)
            if choice.rejected:  # other jobs may take their slots
                failed += choice.rejected
                continue
            action = self._next_action(choice, jobs)
            if action is None:
                return
            row = choice.row_of(action)
            if not self._start(plan, choice, action):
                failed.append(row)  # the mask does not cover topology constraints, or gangs whose pods differ
            elif len(nodes) == 1 and not self._observes_nodes():
                rows = rows[rows != row]
            else:  # what fits next depends on the nodes that the scores choose
                plan.repeat()
                return

    def _observes_nodes(self) -> bool:
        return bool(self.extra_observations)

    def _with_nodes(self, choice: JobObservation, plan: JobPlan, jobs: JobTable, nodes: NodeView) -> JobObservation:
        """Add the extra observations."""
        if self.extra_observations:
            observer = NodeObserver(plan, jobs, nodes, self.node_slots)
            for extra in parse_extras(self.extra_observations):
                choice.state[extra.key] = observer.extra(extra, choice.rows, self.window)
        return choice

    def _start(self, plan: JobPlan, choice: JobObservation, action: int) -> bool:
        return plan.start(choice.row_of(action))

    def _state_of(self, plan: JobPlan, jobs: JobTable, nodes: NodeView) -> dict[str, Float32Array]:
        """Observe a plan in which no job needs to fit."""
        rows = plan.waiting.nonzero()[0]
        fits = plan.may_fit_on_nodes(rows) if len(rows) else np.zeros(0, np.bool_)
        observer = _Observer(plan, jobs, self._shape_shares(plan.capacity, nodes))
        return self._with_nodes(observer.choice(rows, fits, self.window), plan, jobs, nodes).state

    def _shape_shares(self, capacity: CapacityModel, nodes: NodeView) -> FloatArray:
        """Return the shares of the cluster's cpu, memory and GPUs that a pod of each shape requests."""
        table = capacity.table
        version = len(capacity.examples), table.structure, table.logs[NODE].position  # a new resource is a new shape
        if version != self._version:
            total = np.maximum([*nodes.allocatable_of((CPU, MEMORY)).sum(1), nodes.devices.count.sum()], 1)
            self._version, self._shares = version, capacity.requests @ (resource_units(capacity.resources) / total)
        return np.asarray(self._shares)


class JobNodeChooser(JobChooser):
    """A :class:`JobChooser` that also chooses the job's node, as an agent of ``ksched.gym.make(action="job-node")``.

    The action ``job_slot * node_slots + node_slot`` starts a job on a node, and the last action waits, so that
    ``mask[:-1].reshape(window, -1)`` has the valid pairs: the job fits in the cluster, and its next pod passes the
    profile's filters on that node.

    The node gets as many of the job's pods as fit. The rest of a gang goes to the nodes with space for the most pods.
    If a topology or unequal pods rule that out, the profile's scores place the gang.

    The state also has ``nodes`` float32[node_slots, 5], in the order of the scheduler's table:

    | column of ``nodes`` | value |
    |---|---|
    | 0 | 1 if the slot has a node |
    | 1, 2, 3 | its free cpu, memory and GPUs, as shares of the largest node |
    | 4 | the estimated time until its last job ends, scaled like the times of jobs |
    """

    def _observes_nodes(self) -> bool:
        return True

    def _with_nodes(self, choice: JobObservation, plan: JobPlan, jobs: JobTable, nodes: NodeView) -> JobObservation:
        """Add the state of the nodes, and turn the mask of jobs into one of pairs."""
        choice = super()._with_nodes(choice, plan, jobs, nodes)
        observer = NodeObserver(plan, jobs, nodes, self.node_slots)
        choice.state["nodes"] = observer.node_state()
        pairs = np.zeros((self.window, observer.node_slots), np.bool_)
        rejected = []
        for slot in choice.mask[:-1].nonzero()[0].tolist():
            row = choice.rows.item(slot)
            feasible = _feasible_nodes(plan, row)
            pairs[slot, feasible] = True
            if not feasible:
                rejected.append(row)
        return JobObservation(
            choice.state, np.append(pairs, choice.mask[-1]), choice.rows, observer.node_slots, rejected
        )

    def _start(self, plan: JobPlan, choice: JobObservation, action: int) -> bool:
        row = choice.row_of(action)
        node = action % choice.actions_per_job
        room = plan.room(row)
        room = room * choice.mask[action - node :][: len(room)]
        added = np.zeros_like(room)
        added[node] = min(room[node], min(plan.size_limits[row], plan.jobs.pods[row]) - plan.size_of(row))
        missing = plan.missing(row) - added[node]
        for other in (-room).argsort(kind="stable").tolist():
            if missing <= 0:
                break
            if other != node:
                added[other] = min(room[other], missing)
                missing -= added[other]
        counts = added + np.bincount(plan.nodes(row), minlength=len(room))
        if missing <= 0 and plan.start(row, plan.size_of(row) + int(added.sum()), among=counts):
            return True
        return bool(plan.jobs.pods[row] > 1) and plan.start(row)


def _feasible_nodes(plan: JobPlan, row: int) -> list[int]:
    """List the nodes that have the capacity for a job's next pod, and pass the profile's filters."""
    shape = plan.jobs.shape.item(row)
    candidates = plan.room(row).nonzero()[0].tolist()
    if shape in plan.capacity.means:  # the mean of unequal pods may fit nowhere, although each of them does
        candidates = list(range(plan.capacity.table.n))
    rejections = plan.planner.rejections(plan.jobs.record(row), shape, candidates, [])
    return [node for node in candidates if node not in rejections]


def is_valid(action: int | np.integer, mask: BoolArray) -> bool:
    """Return whether an action is in range and its mask is True."""
    return bool(0 <= action < len(mask) and mask[action])


class _Observer:
    """Builds the observations of one plan. What its starts do not change is computed once, for all jobs."""

    def __init__(self, plan: JobPlan, jobs: JobTable, shape_shares: FloatArray) -> None:
        self._sizes, self._pods, self._left_s = plan.sizes, jobs.pods, jobs.left_s
        self._columns = columns = np.empty((len(JOB_COLUMNS), len(jobs)))
        np.subtract(plan.now_s, jobs.submit_s + jobs.ran_s, columns[1])
        columns[2] = self._left_s
        if jobs.has_speeds:  # for the time until the next end
            self._left_s = np.where(jobs.running, jobs.end_s - plan.now_s, jobs.left_s)
        columns[3:6] = shape_shares.take(jobs.shape, 0).T
        if np.count_nonzero(priority := jobs.priority):
            columns[6] = 0.5 + priority / (2 * (abs(priority) + _PRIORITY_SCALE))
        else:
            columns[6] = 0.5

    def choice(self, rows: IntArray, fits: BoolArray, window: int) -> JobObservation:
        """Observe the waiting ``rows``."""
        sizes, waiting = self._sizes, len(rows)
        if waiting > window:
            shown = (~fits).argsort(kind="stable")[:window]
            shown.sort()
            rows, fits = rows[shown], fits[shown]
        count, ends = len(rows), self._left_s[sizes.nonzero()].tolist()
        mask = np.zeros(window + 1, np.bool_)
        mask[:count], mask[window] = fits, bool(ends)
        columns = self._columns.take(rows, 1)
        times, shares = columns[1:3], columns[3:6]
        columns[0] = fits
        np.divide(np.log1p(np.maximum(times, 0, out=times), times), _LOG_LONGEST, times)
        shares *= (self._pods - sizes)[rows]
        table = np.zeros((window, len(JOB_COLUMNS)), np.float32)
        table[:count] = np.minimum(columns, 1, out=columns).T
        free = [max(1 - used, 0) for used in self._columns[3:6].dot(sizes).tolist()]
        next_end = min(math.log1p(min(ends, default=math.inf)) / _LOG_LONGEST, 1)
        cluster = np.array([*free, waiting / (waiting + window), next_end], np.float32)
        return JobObservation({"cluster": cluster, "jobs": table}, mask, rows)
