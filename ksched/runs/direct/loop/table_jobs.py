"""The jobs of a plain table as columns, and the view of one that plugins get.

Jobs whose specs differ only in their amounts share a *template*, which is admitted once. A job's own spec, labels,
annotations and objects are built only if a plugin reads them.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING, Any, NamedTuple

import numpy as np

from ksched.framework import Framework
from ksched.framework.cycle import first_tie_breaks
from ksched.framework.decide.plain import PlainEvaluation
from ksched.framework.decide.verdicts import PASSES
from ksched.framework.plugin_record import PluginRecord
from ksched.objects import CPU, EPHEMERAL_STORAGE, MEMORY, PODS, PodSpec
from ksched.objects.spec_templates import with_amounts
from ksched.objects.wellknown import DEFAULT_NAMESPACE
from ksched.runs.direct.jobs import TraceJob
from ksched.runs.direct.omitted import LeavesTableLoop
from ksched.runs.direct.pod_row import Admitted, OnFirstUse, PodRow, Submission
from ksched.runs.recording.columns import NEVER
from ksched.runs.recording.pod_log import CompletedPods
from ksched.tables import Memo, PodView, SpecInfo
from ksched.tables.arrays import BoolArray, Int64Array, IntArray
from ksched.tables.pod_view import LazySpecInfo
from ksched.traces.replaying.replay import Arrival, PlainJobs, Replay
from ksched.traces.replaying.specs import shapes_of

if TYPE_CHECKING:
    from ksched.runs.direct.cluster import DirectCluster

_PODS_AT_ONCE = 512
_BLOCK = 64
"""Arrivals that are built at once if plugins read those of most jobs."""


class Template(NamedTuple):
    """What the jobs of a template share. ``example`` is the first one's pod, for questions about all of them."""

    admitted: Admitted
    example: PodView
    has_shapes: bool
    """Whether their amounts differ."""
    resources: frozenset[str]
    """Those that a node must have free."""
    plugins_of_shortage: frozenset[str]
    """The filters that reject nodes if none has them."""


class TableJobs:
    """The jobs of a replay, numbered in the order of submission. Raise LeavesTableLoop if one cannot be a row."""

    def __init__(self, cluster: DirectCluster, replay: Replay, plain: PlainJobs) -> None:
        (self.framework,) = cluster.scheduler.frameworks.values()
        self.submit_ns = plain.submit_ns
        self.run_ns = plain.run_ns
        self._cluster = cluster
        self._table = self.framework.table
        self._replay = replay
        self._plain = plain
        self._shapes = shapes_of(cluster.setup.trace())
        self._shape = self._shapes.code[plain.rows]
        self._infos: Memo[int, SpecInfo] = Memo()
        self.tie_breaks = np.array(first_tie_breaks(cluster.seed, plain.names, [(0,)] * len(self)), dtype=np.uint64)
        self._keys: list[str] = []
        self._arrivals: dict[int, Arrival] = {}
        self._arrivals_read = 0

        used, firsts = np.unique(self._shapes.template[self._shape], return_index=True)
        self._template_of_shape = used.searchsorted(self._shapes.template)
        self._template = self._template_of_shape[self._shape]
        self._allowed = np.zeros((len(firsts), self._table.n), dtype=np.bool_)
        """By template and node: whether selectors and taints allow it."""
        self.templates = [self._read_template(number, job) for number, job in enumerate(firsts.tolist())]

        requested = {name for template in self.templates for name in template.admitted.info.requests}
        names = {CPU, MEMORY, EPHEMERAL_STORAGE, *requested}
        self._shape_requests = {name: self._shapes.requests(name) for name in sorted(names)}
        self._requests = {name: amounts[self._shape] for name, amounts in self._shape_requests.items()}
        self._resources = (PODS, *sorted(requested & set().union(*(one.resources for one in self.templates))))
        self._needs = np.stack([self._needed(name) for name in self._resources])
        """By resource and job."""
        self._needs_by_job = self._needs.T[:, :, np.newaxis]
        self._rows = self._table.resource_rows(self._resources)
        self._allocatable = self._table.allocatable[self._rows, : self._table.n]

    def __len__(self) -> int:
        return len(self.submit_ns)

    def _read_template(self, number: int, job: int) -> Template:
        arrival = self._replay.part(slice(job, job + 1))[0]
        admitted = self._cluster.row_objects.admitted(arrival.objects[0], arrival)
        if admitted is None:
            raise LeavesTableLoop("pods need objects")
        has_shapes = admitted.submitted.template is not None
        if has_shapes and admitted.info.template is None:
            raise LeavesTableLoop("admission depends on the pods' amounts")
        example = PodView(admitted.pod.replaced(spec=admitted.info.spec))
        fit, earlier = resource_filter(self.framework)
        plugins = replace(self.framework.deciding, pre_filters=[], filters=list(enumerate(earlier)))
        verdicts = PlainEvaluation(plugins, example, self.framework.new_cycle(example)).filter().first
        self._allowed[number] = verdicts == PASSES
        rejecting = {plugins.verdicts[verdict].plugin for verdict in set(verdicts.tolist()) - {PASSES}}
        resources = frozenset(fit.call("required_resources", example))
        return Template(admitted, example, has_shapes, resources, frozenset({*rejecting, fit.name}))

    def _needed(self, resource: str) -> Int64Array:
        if resource == PODS:
            return np.ones(len(self), dtype=np.int64)
        is_checked = np.array([resource in template.resources for template in self.templates])
        return np.where(is_checked[self._template], self._requests[resource], 0)

    # -- resources ------------------------------------------------------------------------------------------

    def _free(self, nodes: slice) -> Int64Array:
        free: Int64Array = self._allocatable[:, nodes] - self._table.requested[self._rows, nodes]
        return free

    def nodes_with_room(self, pod: TablePod) -> BoolArray:
        """Mark the nodes that have a pod's resources free."""
        free = self._allocatable - self._table.requested[self._rows, : self._table.n]
        has_room: BoolArray = np.logical_and.reduce(free >= self._needs_by_job[pod.number])
        return has_room

    def fits_somewhere(self, pod: TablePod) -> bool:
        """Return whether a pod may use one of those."""
        return bool(np.count_nonzero(self.nodes_with_room(pod) & self._allowed[self._template.item(pod.number)]))

    def fit_on(self, jobs: IntArray, row: int) -> BoolArray:
        """Mark those of some jobs that may use a node, and for which it has the resources free."""
        fits: BoolArray = np.logical_and.reduce(self._needs.take(jobs, axis=1) <= self._free(slice(row, row + 1)))
        allowed = self._allowed[:, row]
        fits &= allowed if len(allowed) == 1 else allowed[self._template[jobs]]
        return fits

    def fit_empty_nodes(self) -> bool:
        """Return whether every job fits on some node. Ask before any is placed."""
        if self._rows is None:
            return False
        _, unfit = np.unique(self._shape, return_index=True)
        kinds = np.vstack([self._free(slice(self._table.n)), self._allowed])
        _, examples = np.unique(kinds, axis=1, return_index=True)
        for row in reversed(examples.tolist()):  # the largest first
            unfit = unfit[~self.fit_on(unfit, row)]
        return not len(unfit)

    def plugins_of_shortage(self, job: int) -> frozenset[str]:
        """Name the filters that reject a job for which no node has the resources."""
        return self.templates[self._template.item(job)].plugins_of_shortage

    # -- one job's pod --------------------------------------------------------------------------------------

    def pods(self) -> Iterator[TablePod]:
        """Yield the view of each job's pod, named as the api-server would. Their amounts are read in blocks."""
        names = self._cluster.api.names
        is_bare = self._plain.is_bare
        for first in range(0, len(self), _PODS_AT_ONCE):
            block = slice(first, first + _PODS_AT_ONCE)
            pods = []
            for job, info in enumerate(self._read_infos(block), start=first):
                workload = self._plain.names[job]
                owner_uid = None if is_bare else names.uid()
                name = workload if is_bare else names.generate(f"{workload}-")
                pods.append(TablePod(self, job, info, workload, name, names.uid(), owner_uid))
            for pod in pods:
                self._keys.append(pod.key)
                yield pod

    def _read_infos(self, block: slice) -> list[SpecInfo]:
        """Return the compiled spec of each job of a block. Jobs with equal amounts share theirs."""
        shapes = self._shape[block].tolist()
        infos = {shape: self._infos[shape] for shape in shapes if shape in self._infos}
        new = np.array(sorted(set(shapes) - infos.keys()), dtype=np.intp)
        of_new = self._template_of_shape[new]
        for number in np.unique(of_new).tolist():
            members = new[of_new == number]
            infos.update(zip(members.tolist(), self._new_infos(self.templates[number], members), strict=True))
        self._infos.store(list(infos), infos.values())
        return [infos[shape] for shape in shapes]

    def _new_infos(self, template: Template, shapes: IntArray) -> list[SpecInfo]:
        example = template.admitted.info
        if not template.has_shapes:
            return [example] * len(shapes)
        assert example.template is not None
        requests = {name: self._shape_requests[name][shapes] for name in example.requests}
        amounts = zip(shapes.tolist(), *(column.tolist() for column in requests.values()), strict=True)
        infos: list[SpecInfo] = []
        for shape, *own in amounts:
            build = partial(self._spec, example.template, shape)
            infos.append(LazySpecInfo(example.template, dict(zip(requests, own)), build))  # noqa: B905
        self._table.prepare(example.template, infos, requests)
        return infos

    def _spec(self, template: SpecInfo, shape: int) -> PodSpec:
        return with_amounts(template.spec, self._shapes.spec(shape, "Never").containers[0].resources)

    def submission(self, pod: TablePod) -> Submission:
        """Build the rest of what the direct path knows of a pod that is a row."""
        job = pod.number
        self._arrivals_read += 1
        if job not in self._arrivals:
            is_usual = 8 * self._arrivals_read > job and job == len(self._keys) - 1
            part = slice(job, min(job + (_BLOCK if is_usual else 1), len(self)))
            self._arrivals.update(enumerate(self._replay.part(part), start=job))
        arrival = self._arrivals.pop(job)
        template = arrival.objects[0]
        admitted = self.templates[self._template.item(job)].admitted._replace(info=pod.info)
        submission = Submission(arrival, template, admitted, self._cluster.row_objects.build, None)
        if pod.owner_uid is not None:
            submission.job = TraceJob(self._cluster.jobs, pod.workload, pod.owner_uid, template, arrival.run_ns)
        return submission

    # -- results --------------------------------------------------------------------------------------------

    def completed(self, start_ns: Int64Array, end_ns: Int64Array, nodes: Any, attempts: Int64Array) -> CompletedPods:
        """Collect the columns of a run in which every job has completed."""
        deleted_us = np.full(len(self), NEVER)
        if not self._plain.is_bare:
            deleted_ns = _last_syncs(self.submit_ns, start_ns, end_ns, self._cluster.config.controllers.job_sync_batch)
            deleted_us = np.where(deleted_ns <= self._cluster.kernel.now, deleted_ns // 1000, NEVER)
        return CompletedPods(
            keys=self._keys,
            workloads=self._plain.names,
            label_sets=self._plain.label_sets,
            labels=self._plain.labels,
            templates=[template.admitted.info for template in self.templates],
            template=self._template,
            requests=self._requests,
            node_names=self._table.node_names,
            node=nodes,
            attempts=attempts,
            run_ns=self.run_ns,
            created_us=self.submit_ns // 1000,
            started_us=start_ns // 1000,
            ended_us=end_ns // 1000,
            deleted_us=deleted_us,
        )


def resource_filter(framework: Framework) -> tuple[PluginRecord, list[PluginRecord]]:
    """Return the filter that compares requests with free resources, and those that come before it."""
    filters = [plugin for _, plugin in framework.deciding.filters]
    position = [plugin.filters_only_by_resources for plugin in filters].index(True)
    return filters[position], filters[:position]


def _last_syncs(submit_ns: Int64Array, start_ns: Int64Array, end_ns: Int64Array, period: int) -> Int64Array:
    """Return when the Job controller deletes each Job and its pod: at its first sync after the pod's end.

    An event is followed by a sync within one period, and a sync that changes the status by another one.
    """
    after_start = np.where(start_ns < submit_ns + period, submit_ns, start_ns) + period
    following = np.where(end_ns < after_start + period, after_start, end_ns) + period
    return np.where(end_ns < after_start, after_start, following)


class TablePod(PodRow):
    """The pod of job ``number``. It gets its ``submission`` when something other than its requests is read."""

    submission: Any = OnFirstUse(lambda pod: pod.jobs.submission(pod))
    plain_labels: Any = OnFirstUse(lambda pod: (pod.submission.job or pod.submission).labels)
    plain_annotations: Any = OnFirstUse(lambda pod: pod.submission.annotations)
    position = 0
    exit = None
    _pod = None

    def __init__(
        self, jobs: TableJobs, number: int, info: SpecInfo, workload: str, name: str, uid: str, owner_uid: str | None
    ) -> None:
        self.jobs = jobs
        self.number = number
        self.info = info
        self.gpu = info.gpu
        self.workload = self.job = workload
        self.name = name
        self.key = f"{DEFAULT_NAMESPACE}/{name}"
        self.uid = uid
        self.owner_uid = owner_uid
        self.created_ns = jobs.submit_ns.item(number)
        self.first_tie_break = jobs.tie_breaks.item(number)

    def _note_binding(self) -> None:
        """Do nothing: :func:`_last_syncs` stands for the Job controller."""
