"""Job policies that start one job at a time, from the observation of a :mod:`ksched.gym` agent that chooses jobs."""

from __future__ import annotations

import math
from typing import NamedTuple

import numpy as np

from ksched.errors import PluginError
from ksched.framework.jobs.plan import JobPlan
from ksched.framework.jobs.table import GPUS_PER_UNIT, JobTable
from ksched.framework.observation import Float32Array
from ksched.objects import CPU, MEMORY
from ksched.tables import NODE, NodeView
from ksched.tables.arrays import BoolArray, FloatArray, IntArray

JOB_COLUMNS = ("fits", "wait", "estimate", "cpu", "memory", "gpu", "priority")
"""Per job: whether it can start now, its wait and estimated remaining run time, its requests, and its priority."""
CLUSTER_COLUMNS = ("free_cpu", "free_memory", "free_gpu", "waiting", "next_end")
"""Free capacity, the length of the queue, and the estimated time until a running job ends."""
WINDOW = 32
_LOG_LONGEST = math.log1p(30 * 86_400)
_PRIORITY_SCALE = 1000


class Choice(NamedTuple):
    """An observation, its valid actions, and the rows of the job table that fill the first slots."""

    state: dict[str, Float32Array]
    mask: BoolArray
    rows: IntArray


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

    ``cluster`` float32[5] has the unused shares of cpu, memory and GPUs, n / (n + window) for n waiting jobs, and the
    estimated time until a running job ends.

    Attributes:
        window: The number of slots for jobs. It must be the one that the agent was trained with.

    Examples:
        >>> import ksched
        >>> from ksched.framework.job_choice import JobChooser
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

    def _next_row(self, choice: Choice, jobs: JobTable) -> int | None:
        action = self.choose(choice.state, choice.mask)
        if np.ndim(action) or np.asarray(action).dtype.kind not in "iu" or not is_valid(action, choice.mask):
            raise PluginError(
                f"plugin {self.name}: choose returned {action!r}, expected one of {choice.mask.nonzero()[0].tolist()}",
                hint="return the index of an action whose mask is True",
            )
        return None if action == self.window else choice.rows.item(action)

    def plan_jobs(self, plan: JobPlan, jobs: JobTable, nodes: NodeView) -> None:
        """Start the chosen jobs."""
        rows = plan.waiting.nonzero()[0]
        failed: list[int] = []
        while len(rows):
            fits = plan.may_fit_on_nodes(rows)
            if failed:
                fits &= ~np.isin(rows, failed)
            if not np.count_nonzero(fits):
                return
            table = plan.capacity.table
            if (version := (plan.capacity.resources, table.structure, table.logs[NODE].position)) != self._version:
                self._version, self._shares = version, _unit_shares(plan.capacity.resources, nodes)
            row = self._next_row(_observe(plan, jobs, self._shares, rows, fits, self.window), jobs)
            if row is None:
                return
            if plan.start(row):
                rows = rows[rows != row]
            else:  # the mask does not cover topology constraints, or gangs whose pods differ
                failed.append(row)


def is_valid(action: int | np.integer, mask: BoolArray) -> bool:
    """Return whether an action is in range and its mask is True."""
    return bool(0 <= action < len(mask) and mask[action])


def _observe(plan: JobPlan, jobs: JobTable, shares: FloatArray, rows: IntArray, fits: BoolArray, window: int) -> Choice:
    """Build the observation of the waiting ``rows``. ``shares`` are those of :func:`_unit_shares`."""
    sizes, waiting, left_s = plan.sizes, len(rows), jobs.left_s
    if waiting > window:
        shown = np.sort(np.argsort(~fits, kind="stable")[:window])
        rows, fits = rows[shown], fits[shown]
    count, ends = len(rows), left_s[sizes > 0].tolist()
    mask = np.zeros(window + 1, dtype=np.bool_)
    mask[:count], mask[window] = fits, bool(ends)
    pod_shares, priority = plan.capacity.requests.take(jobs.shape, axis=0) @ shares, jobs.priority[rows]
    table = np.zeros((window, len(JOB_COLUMNS)), dtype=np.float32)
    table[:count, 0] = fits
    times = np.array([plan.now_s - (jobs.submit_s + jobs.ran_s), left_s]).take(rows, axis=1)
    table[:count, 1:3] = np.log1p(times.T) / _LOG_LONGEST
    table[:count, 3:6] = (pod_shares * (jobs.pods - sizes)[:, None]).take(rows, axis=0)
    table[:count, 6] = 0.5 + priority / (2 * (abs(priority) + _PRIORITY_SCALE))
    np.minimum(np.maximum(table, 0, out=table), 1, out=table)
    free = [max(1 - used, 0) for used in (sizes @ pod_shares).tolist()]
    next_end = min(math.log1p(min(ends, default=math.inf)) / _LOG_LONGEST, 1)
    cluster = np.array([*free, waiting / (waiting + window), next_end], dtype=np.float32)
    return Choice({"cluster": cluster, "jobs": table}, mask, rows)


def _unit_shares(resources: tuple[str, ...], nodes: NodeView) -> FloatArray:
    """Return the share of the cluster's cpu, memory and GPUs that a unit of each resource is."""
    total = np.maximum([*nodes.allocatable_of((CPU, MEMORY)).sum(1), nodes.devices.count.sum()], 1)
    units = [[name == CPU, name == MEMORY, GPUS_PER_UNIT.get(name, 0.0)] for name in resources]
    return np.asarray(np.array(units) / total)
