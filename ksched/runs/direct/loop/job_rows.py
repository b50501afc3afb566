"""The rows of a job policy's table, from the columns of a trace: one for each gang, and for each other pod.

A row gets its pods, and these get their place in the node table, only when something reads them.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from math import inf
from operator import attrgetter

import numpy as np
import pyarrow as pa

from ksched.framework.jobs.capacity import Placement
from ksched.framework.jobs.columns import NEVER, Row
from ksched.framework.jobs.planner import JobPlanner
from ksched.framework.jobs.progress import service_rate
from ksched.framework.jobs.room import Kind
from ksched.framework.jobs.states import RUNNING
from ksched.framework.jobs.store import Job
from ksched.objects.wellknown import DEADLINE, ESTIMATED_RUN, REQUESTED_RUN
from ksched.runs.direct.loop.placement import add_to_table
from ksched.runs.direct.loop.table_jobs import TableJobs, TablePod
from ksched.tables import Memo
from ksched.tables.arrays import Int64Array
from ksched.tables.unknown_names import note_run_time
from ksched.units import SECOND

_ESTIMATE_SOURCES = (ESTIMATED_RUN, REQUESTED_RUN, None)


class TraceRow(Row):
    """A row whose values are in the columns of its ``source``.

    Attributes:
        views: Its pods that have not ended, once something has asked for them.
        numbers: Their numbers, once some have ended.
        exits: If its pods end at different times, the numbers of those that are known to end at each.
        is_shown: Whether they are in the node table.
    """

    __slots__ = ("_job", "exits", "group", "is_shown", "numbers", "started_ns", "views")

    group: _Group
    started_ns: int
    exits: dict[int, list[int]] | None
    numbers: list[int] | None
    views: list[TablePod] | None
    is_shown: bool
    _job: Job | None
    is_daemon = False

    @property
    def job(self) -> Job:
        if self._job is None:
            self._job = self.group.source.build_job(self)
        return self._job

    @property
    def template(self) -> TablePod:
        source = self.group.source
        return source.jobs.pod(source.first[self.id]) if self._job is None else self._job.template  # type: ignore[return-value]

    @property
    def submit_s(self) -> float:
        return self.group.source.submit_ns[self.id] / SECOND

    @property
    def deadline_s(self) -> float:
        return self.group.source.deadline_s[self.id]

    @property
    def requested_s(self) -> float:
        seconds: float = self.group.source.requested_s[self.id]
        if seconds < inf:
            note_run_time(REQUESTED_RUN)
        return seconds

    @property
    def preempts(self) -> bool:
        return self.group.preempts


@dataclass(slots=True)
class _Group:
    """What rows share if they differ only in their times. ``service`` is what one pod adds to that per second."""

    source: LoopJobs
    priority: int
    preempts: bool
    shape: int
    pods: int
    service: float
    texts: list[int]
    kind: Kind


class LoopJobs:
    """Makes the rows, and keeps the planner's jobs and the node table in step with them.

    Attributes:
        first: The number of each row's first pod, and then the number of all pods.
        submit_ns: When each row arrives, and then NEVER.
        run_ns: How long all its pods run; -1 if that differs, or depends on their speeds.
    """

    def __init__(self, jobs: TableJobs, planner: JobPlanner) -> None:
        plain = jobs.plain
        self.jobs = jobs
        self._planner = planner
        self._store = planner.store
        self._table = jobs.framework.table
        is_first = ~plain.is_gang[plain.job] | (np.diff(plain.job, prepend=-1) > 0)
        first = is_first.nonzero()[0]
        job = plain.job[first]
        self.first_array: Int64Array = np.append(first, jobs.pod_count)
        self.first = self.first_array.data
        self.submit_ns = np.append(plain.submit_ns[job], NEVER).data
        self.shortest_ns: Int64Array = np.minimum.reduceat(plain.run_ns, first)
        is_uniform = self.shortest_ns == np.maximum.reduceat(plain.run_ns, first)
        self.run_ns = np.where(is_uniform & (not jobs.has_speeds), self.shortest_ns, -1).data

        workloads = plain.workloads[job]
        estimate_s = jobs.estimates_s()[first]
        requested_s = plain.metadata.seconds(REQUESTED_RUN, workloads)
        has_estimate = estimate_s < inf
        self._expected_s = np.where(has_estimate, estimate_s, requested_s).data
        self._estimate_source = np.where(has_estimate, 0, 1 + np.isinf(requested_s))
        """A position in ``_ESTIMATE_SOURCES``."""
        self.requested_s = requested_s.data
        self.deadline_s = plain.metadata.seconds(DEADLINE, workloads).data

        self._labelled = plain.labels[job] + plain.metadata.models(workloads).astype(np.int64) * len(plain.label_sets)
        group = self._estimate_source
        for column in (jobs.shape[first], np.diff(self.first_array), self._labelled):
            group = (
                pa.array(group * (column.max() + 1) + column).dictionary_encode().indices.to_numpy().astype(np.int64)
            )
        self._group = group.data
        self._groups: Memo[int, _Group] = Memo()
        self._texts: dict[int, list[int]] = {}
        self.started: list[TraceRow] = []
        """The jobs that have started without their pods' being put into the node table."""
        self.repaced: dict[TraceRow, None] = {}
        """The jobs whose speeds vary, and may have changed since :meth:`follow_speeds`."""
        planner.capacity.show_pods = self.show_pods
        planner.store.row_of = attrgetter("row")

    def submit(self, number: int) -> None:
        """Add a waiting job to the table."""
        store = self._store
        group = self._groups.get(self._group[number])
        if group is None or not group.kind.bit:
            group = self._read_group(number)
        row = TraceRow(number, group.priority, group.shape, group.pods, self._expected_s[number])
        row.group = group
        row.texts = group.texts
        row.exits = row.numbers = row.views = row._job = None
        row.is_shown = False
        store.queue.add(row, group.kind)
        store.columns.insert(row, len(store.rows))
        store.changed[row] = None
        if store.graph.is_active:
            store.graph.enter(row.job)

    def _read_group(self, number: int) -> _Group:
        store = self._store
        pod = self.jobs.pod(self.first[number])
        pods = self.first[number + 1] - pod.number
        labelled = self._labelled.item(number)
        if labelled not in self._texts:
            self._texts[labelled] = store.text_codes(pod)
        preempts = pod.template.example.info.spec.preemption_policy != "Never"
        store.note_priority(pod.priority, preempts)
        store.note_estimate(_ESTIMATE_SOURCES[self._estimate_source.item(number)])
        shape = self._planner.capacity.shape_of(pod)
        if store.room.needs_restart(len(store.rows)):
            self._planner.reset_room()
        kind = store.room.kind(shape, pods)
        group = _Group(self, pod.priority, preempts, shape, pods, service_rate(pod), self._texts[labelled], kind)
        self._groups[self._group[number]] = group
        return group

    def start(self, row: TraceRow, placement: Placement, now: int, speed: float) -> None:
        """Let a job run on capacity that it has taken from the room."""
        store = self._store
        store.queue.remove(row)
        row.placement = placement
        row.size = row.admitted = row.pods
        row.waits = False
        row.needed = 0
        row.since = row.works_since = row.started_ns = now
        row.ran_s_rate = 1.0
        row.service_rate = row.pods * row.group.service
        row.done_s_rate = speed
        store.columns.update(row)
        store.changed[row] = None
        if store.ends is not None:
            store.ends.add(row)
        if row.views is not None:
            self._bind(row)

    def finish(self, row: TraceRow) -> None:
        """End the rest of a job's pods."""
        store = self._store
        assert row.placement is not None
        store.room.shift(row.placement.rows, row.group.kind.step)
        store.columns.remove(row)
        store.changed.pop(row, None)
        if store.ends is not None:
            store.ends.remove(row)
        if row.views is not None:
            if row.is_shown:
                self._table.remove_pods(row.views)
            row.views = row._job = None  # which refer to the row

    def shrink(self, row: TraceRow, ended: set[int], now: int, slowest_speed: Callable[[list[int]], float]) -> None:
        """End some pods of a gang, given their numbers."""
        store = self._store
        assert row.placement is not None
        pods = list(zip(self.numbers(row), row.placement.rows, strict=True))
        store.room.shift([node for number, node in pods if number in ended], row.group.kind.step)
        row.numbers = [number for number, _ in pods if number not in ended]
        size = len(row.numbers)
        row.placement = Placement([node for number, node in pods if number not in ended], [row.shape] * size)
        row.add_progress(now)
        row.since = row.works_since = now
        row.size = row.admitted = row.pods = row.min_size = row.max_size = row.limit = size
        row.service_rate = size * row.group.service
        row.done_s_rate = slowest_speed(row.numbers)
        self._show_progress(row)
        if row.views is not None:
            if row.is_shown:
                self._table.remove_pods([pod for pod in row.views if pod.number in ended])
            row.views = [pod for pod in row.views if pod.number not in ended]
            row._job = None

    def follow_speeds(self, now: int) -> None:
        """Let the ``repaced`` jobs that still run progress as their pods do."""
        for row in self.repaced:
            if row.is_listed:
                self._store.progress.write(row.job, now)
                self._show_progress(row)
        self.repaced.clear()

    def _show_progress(self, row: TraceRow) -> None:
        store = self._store
        store.columns.update(row)
        store.changed[row] = None
        if store.ends is not None:
            store.ends.remove(row)
            store.ends.add(row)

    # -- pods -----------------------------------------------------------------------------------------------

    def numbers(self, row: TraceRow) -> range | list[int]:
        """Return the numbers of a job's pods that have not ended."""
        return row.numbers or range(self.first[row.id], self.first[row.id + 1])

    def views(self, row: TraceRow) -> list[TablePod]:
        """Return these pods."""
        if row.views is None:
            row.views = list(map(self.jobs.pod, self.numbers(row)))
            for pod in row.views:
                pod.row = row
            if row.size:
                self._bind(row)
        return row.views

    def build_job(self, row: TraceRow) -> Job:
        """Build the record of a job with its pods."""
        pods = self.views(row)
        first = self.first[row.id]
        job = Job(row.id, row, pods[0] if pods[0].number == first else self.jobs.pod(first))
        job.pods = {pod.uid: pod for pod in pods}
        job.shapes = [row.shape] * row.pods
        job.min_size = job.own = row.pods
        if row.size:
            job.nodes = {pod.uid: pod.node_name for pod in pods}
            job.state = RUNNING
        return job

    def _bind(self, row: TraceRow) -> None:
        assert row.placement is not None and row.views is not None
        names = self._table.node_names
        for pod, node in zip(row.views, row.placement.rows):  # noqa: B905  # the keyword doubles the cost
            if not pod.node_name:
                pod.bind(names[node], {}, row.started_ns)
        if row._job is not None:
            row._job.nodes = {pod.uid: pod.node_name for pod in row.views}
            self._store.states.move(row._job, RUNNING)

    def show_pods(self) -> None:
        """Put the pods of the jobs that have started since the last call into the node table."""
        if not self.started:
            return
        rows = [row for row in self.started if row.is_listed]
        self.started.clear()
        for row in rows:
            assert row.placement is not None
            pods = self.views(row)
            row.is_shown = True
            if len(pods) > 1 and pods[0].gpu is None:
                self._table.add_pods(pods, row.placement.rows)
                continue
            for pod, node in zip(pods, row.placement.rows):  # noqa: B905
                add_to_table(self._table, pod, node)
