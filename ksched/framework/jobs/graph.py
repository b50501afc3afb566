"""The dependencies between the jobs that have been submitted, as arrays."""

from __future__ import annotations

from array import array
from collections.abc import Callable, Iterable, Mapping
from typing import TYPE_CHECKING, NamedTuple

import numpy as np
import numpy.typing as npt

from ksched.objects.wellknown import ESTIMATED_RUN, REQUESTED_RUN
from ksched.tables import NodeView, PodView
from ksched.tables.arrays import AnyArray, BoolArray, FloatArray, Int64Array, StrArray, readonly

if TYPE_CHECKING:
    from ksched.framework.jobs.capacity import CapacityModel
    from ksched.framework.jobs.store import Job


class Successor(NamedTuple):
    """A submitted job that waits for others to end. ``estimate_s`` is infinite if unknown."""

    name: str
    estimate_s: float
    pods: int


class GraphStore:
    """Numbers jobs by their names, and keeps the edges. It is empty until a job is held or a policy reads it.

    Attributes:
        examples: A pod of each job; None for a predecessor that is known only by its name.
        shapes: The shape of that pod, or -1.
        by_id: The number of the job of each row of the job table, by the row's ID.
    """

    def __init__(self, capacity: CapacityModel, known_jobs: Callable[[], Iterable[Job]]) -> None:
        self.capacity = capacity
        self._known_jobs = known_jobs
        self.is_active = False
        self.version = 0
        self.dependency_count = 0
        self.names: list[str] = []
        self._numbers: dict[str, int] = {}
        self.examples: list[PodView | None] = []
        self.shapes = array("q")
        self.pods = array("q")
        self.held = array("b")
        self.by_id = array("q")
        self.sources = array("q")
        self.targets = array("q")
        self.transfer_s = array("d")
        self._successors: dict[str, dict[int, float]] = {}
        """By a job's name, the longest estimate of each job that waits for it."""

    def activate(self) -> None:
        """Enter the jobs that have rows already. Later ones are entered as they get theirs."""
        if not self.is_active:
            self.is_active = True
            for job in self._known_jobs():
                self.enter(job)

    def enter(self, job: Job) -> None:
        """Note that a job has got a row, and so is released."""
        pod = job.template
        number = self._number(pod.job)
        self._describe(number, pod)
        self.pods[number] = max(self.pods[number], (pod.index or 0) + 1, pod.gang_min or 1)
        self.held[number] = False
        self.by_id.extend([-1] * (job.id + 1 - len(self.by_id)))
        self.by_id[job.id] = number

    def hold(self, name: str, pod: PodView, pods: int, transfers_s: Mapping[str, float]) -> None:
        """Enter pods of a job that waits for others, with the time that the data of each of these takes."""
        self.activate()
        number = self._number(name)
        self._describe(number, pod)
        self.pods[number] += pods
        self.held[number] = True
        written = pod.plain_annotations
        estimate_s = float(written.get(ESTIMATED_RUN) or written.get(REQUESTED_RUN) or "inf")
        for source, transfer_s in transfers_s.items():
            successors = self._successors.setdefault(source, {})
            if number not in successors:
                self.sources.append(self._number(source))
                self.targets.append(number)
                self.transfer_s.append(transfer_s)
            successors[number] = max(estimate_s, successors.get(number, 0.0))
            self.dependency_count += 1
        self.version += 1

    def end_successors(self, name: str) -> None:
        """Note that the jobs which wait for one, directly or not, have ended with it."""
        ended = [name]
        while ended:
            for number in self._successors.get(ended.pop(), ()):
                if self.held[number]:
                    self.held[number] = False
                    self.version += 1
                    ended.append(self.names[number])

    def successors(self, name: str) -> tuple[Successor, ...]:
        """List the jobs that have had to wait for one."""
        estimates = self._successors.get(name, {})
        return tuple(Successor(self.names[job], estimate_s, self.pods[job]) for job, estimate_s in estimates.items())

    def _number(self, name: str) -> int:
        if name not in self._numbers:
            self._numbers[name] = len(self.names)
            self.names.append(name)
            self.examples.append(None)
            self.shapes.append(-1)
            self.pods.append(0)
            self.held.append(False)
        return self._numbers[name]

    def _describe(self, number: int, pod: PodView) -> None:
        if self.examples[number] is None:
            self.examples[number] = pod
            self.shapes[number] = self.capacity.shape_of(pod)
            self.version += 1


class JobGraph:
    """The submitted jobs and their dependencies, including the jobs that still wait for others and so have no row.

    Jobs are numbered from 0, and keep their numbers after they have ended. ``jobs.graph_index`` has the number of each
    row of the job table. Edge *i* leads from job ``sources[i]`` to job ``targets[i]``. Arrays are read-only.

    A predecessor that has yet to be submitted is known only by its name. It has no pods, and takes no time.
    """

    def __init__(self, store: GraphStore) -> None:
        self._store = store

    def __len__(self) -> int:
        return len(self._store.names)

    @property
    def version(self) -> int:
        """A number that changes whenever a job or an edge is added."""
        return self._store.version

    @property
    def sources(self) -> Int64Array:
        """The job that has to end first, int64[edges]."""
        return _copy(self._store.sources, np.int64)

    @property
    def targets(self) -> Int64Array:
        """The job that waits for it, int64[edges]."""
        return _copy(self._store.targets, np.int64)

    @property
    def transfer_s(self) -> FloatArray:
        """How long an edge's data takes to another node, float64[edges]."""
        return _copy(self._store.transfer_s, np.float64)

    @property
    def name(self) -> StrArray:
        """Each job's name, as in ``jobs.name``."""
        return np.array(self._store.names, dtype=np.str_)

    @property
    def pods(self) -> Int64Array:
        """The number of each job's pods."""
        return _copy(self._store.pods, np.int64)

    @property
    def held(self) -> BoolArray:
        """Whether each job still waits for its predecessors."""
        return _copy(self._store.held, np.bool_)

    def pod(self, job: int) -> PodView | None:
        """Return a pod like those of a job, for its labels and spec; None if the job has yet to be submitted."""
        return self._store.examples[job]

    def run_times(self, jobs: npt.ArrayLike | None = None) -> FloatArray:
        """Return the seconds that some jobs, or all, are expected to run on each node, float64[jobs, nodes].

        That leaves out the wait for their input. It is infinite where a job's pod cannot run even on the empty node,
        and for a job without an estimate.
        """
        store = self._store
        nodes = NodeView(store.capacity.table)
        numbers = self._selected(jobs)
        suitable = {shape: store.capacity.suitable(shape) for shape in {store.shapes[job] for job in numbers} - {-1}}
        times = np.zeros((len(numbers), len(nodes)))
        for position, job in enumerate(numbers):
            if (pod := store.examples[job]) is not None:
                times[position] = np.where(suitable[store.shapes[job]], nodes.run_time(pod), np.inf)
        return times

    def request(self, resource: str) -> Int64Array:
        """Return the request of one pod of each job, as ``jobs.request`` does."""
        shapes = _copy(self._store.shapes, np.int64)
        return np.where(shapes >= 0, self._store.capacity.request_of(shapes, resource), 0)

    def column(self, name: str, jobs: npt.ArrayLike | None = None) -> AnyArray:
        """Return ``pod.column(name)`` of some jobs, or all: float64 with NaN where empty, or strings."""
        pods = (self._store.examples[job] for job in self._selected(jobs))
        cells = [None if pod is None else pod.column(name) for pod in pods]
        empty = "" if any(isinstance(cell, str) for cell in cells) else np.nan
        return np.array([empty if cell is None else cell for cell in cells])

    def _selected(self, jobs: npt.ArrayLike | None) -> list[int]:
        numbers = np.arange(len(self))
        if jobs is not None:
            numbers = np.atleast_1d(numbers[np.asarray(jobs)]) if np.size(jobs) else numbers[:0]
        selected: list[int] = numbers.tolist()
        return selected


def _copy(values: Iterable[float], dtype: npt.DTypeLike) -> AnyArray:
    """Copy an array that is still growing, which a view would prevent."""
    return readonly(np.array(values, dtype=dtype))
