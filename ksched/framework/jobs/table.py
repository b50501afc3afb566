"""The read-only table of waiting and running jobs."""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Callable, Sequence
from math import inf
from operator import methodcaller
from typing import Any

import numpy as np
import numpy.typing as npt

from ksched.errors import PluginError
from ksched.framework.jobs.columns import TEXT_COLUMNS
from ksched.framework.jobs.completed import CompletedJobs
from ksched.framework.jobs.graph import JobGraph, Successor
from ksched.framework.jobs.store import Job, JobStore
from ksched.tables import NodeView, PodView
from ksched.tables.arrays import AnyArray, BoolArray, FloatArray, Int64Array, IntArray, StrArray
from ksched.tables.unknown_names import note, note_input
from ksched.units import SECOND

_DERIVED = frozenset({*TEXT_COLUMNS, "ran_s", "service", "done_s"})


class _Column:
    """A read-only column, computed on first use: by a method, or from the store's column of its name."""

    def __init__(self, source: str | Callable[[JobTable], AnyArray]) -> None:
        self.__doc__ = source if isinstance(source, str) else source.__doc__
        self._source = source

    def __set_name__(self, owner: type, name: str) -> None:
        self._name = name
        self._is_stored = isinstance(self._source, str) and name not in _DERIVED
        self._compute = methodcaller("gather", name) if isinstance(self._source, str) else self._source

    def __get__(self, jobs: JobTable, owner: type) -> AnyArray:
        if jobs is None:
            return self
        if self._is_stored:
            values = jobs.columns.read(self._name)
        else:
            values = self._compute(jobs)
            values.setflags(False)  # type: ignore[call-arg]  # the keyword `write` doubles the cost
        setattr(jobs, self._name, values)
        return values


class JobTable:
    """The waiting and running jobs in order of submission. Each column is a read-only array with one entry per row.

    A row is what starts and stops as a whole: a gang, or one replica of any other job. Sizes count pods, and times
    are in seconds. The table is valid for one call and does not reflect the plan being made.
    """

    id = _Column("A number that a job keeps between calls, ascending.")
    priority = _Column("The priority of its pods.")
    submit_s = _Column("When it was submitted.")
    size = _Column("The number of its pods that have a node or are about to get one.")
    min_size = _Column("The fewest pods that it can run with.")
    pods = _Column("The number of its unfinished pods, as submitted; all of them for a job that can shrink.")
    max_size = _Column("The most pods that it can run with; above ``pods`` for an elastic job.")
    elastic = _Column("Whether it has a scaling curve, which gives its speed from ``min_size`` to ``max_size``.")
    shape = _Column("A number that jobs share if their pods have equal requests and node constraints.")
    stalled = _Column("Whether admitted pods of it found no node and wait in the scheduling queue.")
    is_daemon = _Column("Whether it is the pod of a DaemonSet, or a static pod.")
    ran_s = _Column("Its time on nodes, over all attempts.")
    service = _Column("Its attained service in GPU-seconds, or in core-seconds if it requests no GPU.")
    done_s = _Column("``ran_s`` weighted by the speeds of the sizes and nodes that it has had, less its overheads.")
    user = _Column('Its user; "" if unknown.')
    tenant = _Column('Its tenant; "" if unknown.')
    queue = _Column('Its queue; "" if unknown.')
    owner = _Column("The first of queue, tenant and user that is known.")
    model = _Column('The program or network that it runs; "" if unknown.')

    def __init__(self, store: JobStore, now: int) -> None:
        self._store = store
        self._now = now
        self._rows = store.rows
        self.columns = store.columns
        self.changed_jobs = store.changed
        store.changed = {}

    def __len__(self) -> int:
        return len(self._rows)

    def gather(self, name: str) -> AnyArray:
        """Return a writable copy of a stored column."""
        read = self.columns.read
        if name not in _DERIVED:
            return read(name, writable=True)
        if name in TEXT_COLUMNS:
            names, codes = self.groups(name)
            return np.array(names, dtype=np.str_)[codes]
        if name == "done_s":
            elapsed = np.maximum(self._now - read("works_since"), 0)
        else:
            elapsed = self._now - read("since")
        values: FloatArray = read(name) + read(f"{name}_rate") * (elapsed / SECOND)
        return values

    def count_submitted(self) -> int:
        """Count the jobs up to the last row, even ended ones, but no daemons."""
        last: int = self.id.item(-1)
        return last + 1 - bisect_right(self._store.daemon_ids, last)

    def record(self, row: Any) -> Job:
        """Return the scheduler's own record of a job."""
        job: Job = self._rows[row].job
        return job

    @_Column
    def name(self) -> StrArray:
        """Its name in the result tables, which the replicas of a job share. Slower than other columns."""
        return np.array([self.pod(row).job for row in range(len(self))], dtype=np.str_)

    @_Column
    def running(self) -> BoolArray:
        """Whether its size is above 0."""
        return self.size > 0

    @_Column
    def deadline_s(self) -> FloatArray:
        """When it is due; infinite without a deadline."""
        note("column", "deadline")
        deadlines = self.columns.read("deadline_s")
        if len(deadlines) and deadlines.item(deadlines.argmin()) < inf:
            note_input("deadlines")
        return deadlines

    @_Column
    def requested_s(self) -> FloatArray:
        """The run time that its user asked for; infinite if unknown."""
        note("column", "requested run time")
        return self.columns.read("requested_s")

    @_Column
    def estimate_s(self) -> FloatArray:
        """Its estimated run time, else the requested one, else infinite."""
        if self._store.unread_estimates:
            self._store.read_estimates()
        return self.columns.read("expected_s")

    @_Column
    def left_s(self) -> FloatArray:
        """Its estimated remaining run time at speed 1 and the submitted size, with overheads; 0 once it overruns."""
        return np.asarray(np.maximum(self.estimate_s - self.done_s, 0))

    @_Column
    def end_s(self) -> FloatArray:
        """When it is expected to end at its present speed: now once it overruns, infinite if it waits or stalls."""
        read = self.columns.read
        rates = read("done_s_rate")
        # Counting from the last change gives the same time in every plan, to the last bit.
        ends = np.divide(self.estimate_s - read("done_s"), rates, out=np.full(len(self), inf), where=rates > 0)
        ends += read("works_since") / SECOND
        for row in np.flatnonzero(self.running & (read("ran_s_rate") == 0)).tolist():  # its pods are yet to get nodes
            ends[row] = self._now / SECOND + self.time_for(row, self.left_s[row])[self.nodes(row)].max(initial=0)
        return np.asarray(np.maximum(ends, self._now / SECOND))

    @_Column
    def gpus(self) -> FloatArray:
        """The GPUs of one pod, however they are requested."""
        return self._store.capacity.gpus_of(self.shape)

    @_Column
    def changed(self) -> IntArray:
        """The rows that are new, or whose pods or placement changed, since the last call."""
        return self.rows_of(sorted([job.id for job in self.changed_jobs]))

    @property
    def completed(self) -> CompletedJobs:
        """The jobs that have completed in this replay. The policy's class needs ``reads_completed_jobs = True``."""
        store = self._store
        if store.completions is None:
            hint = "add reads_completed_jobs = True to the policy's class"
            raise PluginError("a job policy read jobs.completed, which is kept only on request", hint=hint)
        return CompletedJobs(store.completions.view(), store.texts, store.capacity)

    def rows_of(self, ids: Sequence[int]) -> IntArray:
        """Return the rows of those ``ids`` that are in the table."""
        known = self.columns.ids
        rows = []
        for number in ids:
            row = bisect_left(known, number)
            if row < len(known) and known[row] == number:
                rows.append(row)
        return np.array(rows, dtype=np.intp)

    def request(self, resource: str) -> Int64Array:
        """Return the request of one pod (the mean, if they differ): cpu in millicores, memory in bytes, else units."""
        return self._store.capacity.request_of(self.shape, resource)

    def column(self, name: str) -> AnyArray:
        """Return ``pod.column(name)`` of each job's first pod: float64 with NaN where empty, or strings."""
        return self.columns.read_cells(name)

    def label(self, key: str) -> StrArray:
        """Return the value of a label that each job's first pod was submitted with; "" where it has none."""
        note("pod label", key)
        return self.columns.read_label(key)

    def groups(self, column: str) -> tuple[list[str], Int64Array]:
        """Return all values that a text column has had, and each job's index into them, for ``np.bincount``."""
        note("column", column)
        return list(self._store.texts[column]), self.columns.read(column, writable=True)

    def pod(self, row: int) -> PodView:
        """Return a job's first pod, for its labels and spec."""
        job = self.record(row)
        return self._as_placed(job.pods.get(job.template.uid, job.template))

    def members(self, row: int) -> list[PodView]:
        """Return a job's pods, except those that are being deleted."""
        return list(map(self._as_placed, self.record(row).pods.values()))

    def _as_placed(self, pod: PodView) -> PodView:
        node = self._store.capacity.table.node_of(pod.uid)
        return pod if node is None else pod.on_node(node)

    def nodes(self, row: int) -> IntArray:
        """Return the node row of each of a job's placed pods."""
        return np.array([node for node in self._store.placement(self._rows[row]).rows if node >= 0], dtype=np.intp)

    def on_node(self, node: int) -> IntArray:
        """Return the rows of the jobs that have a pod on a node, except those of DaemonSets and static pods."""
        table = self._store.capacity.table
        rows = (self._store.row_of(placed.pod) for placed in table.pods_on(table.node_names[node]))
        ids = {row.id for row in rows if row is not None and not row.is_daemon}
        return self.rows_of(sorted(ids)) if ids else np.empty(0, dtype=np.intp)

    @_Column
    def pods_per_node(self) -> Int64Array:
        """The number of pods that keep each node in use, int64[nodes]: all but those of DaemonSets and static pods."""
        counts = NodeView(self._store.capacity.table).requested("pods").copy()
        for row in np.flatnonzero(self.columns.read("is_daemon")).tolist():
            counts[self.nodes(row)] -= 1
        return counts

    def speedup(self, row: int, size: int) -> float:
        """Return a job's speed at ``size`` relative to its submitted size; linear unless it has a scaling curve."""
        job = self.record(row)
        multiple = size / len(job.shapes)
        return job.curve.at(multiple) if job.curve else min(multiple, 1.0)

    def speed_on(self, row: int, node: int) -> float:
        """Return a job's speed alone on a node, as ``nodes.speed`` does: 1 without speeds, 0 if it cannot run there."""
        return float(NodeView(self._store.capacity.table).speed(self.record(row).template)[node])

    def run_times(self, rows: npt.ArrayLike | None = None) -> FloatArray:
        """Return the seconds that jobs are expected to need for the rest of their work on each node.

        The result is float64[rows, nodes], by default for all rows, or float64[nodes] for a single row. It is infinite
        where a job cannot run or has no estimate. A gang takes as long as on the slowest of its nodes.
        On the nodes that a job has, it is the time until :attr:`end_s`.
        """
        if self.has_speeds:
            note_input("run times by node")
        numbers = np.arange(len(self))
        if rows is not None:
            numbers = numbers[np.asarray(rows)] if np.size(rows) else numbers[:0]
        times = self.time_for(numbers, self.left_s[numbers])
        by_row = np.atleast_2d(times)
        numbers = np.atleast_1d(numbers)
        for place in np.flatnonzero(self.running[numbers]).tolist():
            row = numbers.item(place)
            by_row[place, self.nodes(row)] = self.end_s[row] - self._now / SECOND
        return times

    @property
    def has_speeds(self) -> bool:
        """Whether run times depend on the node."""
        return self._store.speeds.differ

    @property
    def suspend_overhead_s(self) -> float:
        """What a suspension adds to :attr:`left_s`."""
        return self._store.suspend_overhead_s

    def time_for(self, rows: IntArray | int, work_s: FloatArray | float) -> FloatArray:
        """Return :meth:`run_times` for any work, without noting an input."""
        work_s = np.asarray(work_s)[..., None]
        if not self.has_speeds:
            return work_s.repeat(self._store.capacity.table.n, -1)
        if (common := self._store.speeds.common) is not None:
            return np.asarray(work_s / common)
        slots = self._store.speeds.slots(self._rows, self.id, np.atleast_1d(rows)).reshape(np.shape(rows))
        speeds = self._store.speeds.speeds[slots]
        times: FloatArray = np.divide(work_s, speeds, out=np.full(speeds.shape, inf), where=speeds > 0)
        times += self._store.speeds.added_s[slots]
        return times

    @property
    def graph(self) -> JobGraph:
        """The submitted jobs and their dependencies, including the jobs that wait for others and have no row yet."""
        self._store.graph.activate()
        if self._store.graph.dependency_count:
            note_input("dependencies")
        return JobGraph(self._store.graph)

    @_Column
    def graph_index(self) -> Int64Array:
        """Its job's number in :attr:`graph`. The replicas of a job share it."""
        self._store.graph.activate()
        return np.frombuffer(self._store.graph.by_id, dtype=np.int64)[self.id]

    def successors(self, name: str) -> Sequence[Successor]:
        """Return the submitted jobs that wait for the named one. They get rows when their dependencies have ended."""
        return self._store.graph.successors(name)

    @property
    def dependency_count(self) -> int:
        """The number of dependencies submitted so far. :meth:`successors` changes only when it does."""
        return self._store.graph.dependency_count
