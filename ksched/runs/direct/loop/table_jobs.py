"""The pods of a plain table as columns, and the view of one that plugins get.

Pods whose specs differ only in their amounts share a *template*, which is admitted once. A pod's own spec, labels,
annotations and objects are built only if a plugin reads them.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from functools import partial
from itertools import islice, pairwise
from typing import TYPE_CHECKING, Any, NamedTuple

import numpy as np

from ksched.common.accounting.arrays import Groups
from ksched.framework import Framework
from ksched.framework.cycle import first_tie_breaks
from ksched.framework.decide.plain import PlainEvaluation
from ksched.framework.decide.uncached import UncachedCalls
from ksched.framework.plugin_record import PluginRecord
from ksched.objects import CPU, EPHEMERAL_STORAGE, MEMORY, PODS, PodSpec
from ksched.objects.spec_templates import with_amounts
from ksched.objects.wellknown import DEFAULT_NAMESPACE
from ksched.runs.direct.bypass import route_through
from ksched.runs.direct.jobs import TraceJob
from ksched.runs.direct.omitted import LeavesTableLoop
from ksched.runs.direct.pod_row import Admitted, OnFirstUse, PodRow, Submission
from ksched.runs.recording.columns import NEVER
from ksched.runs.recording.pod_log import FinalPods
from ksched.tables import USAGE, Memo, PodView, SpecInfo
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
    """What the pods of a template share. ``example`` is the first one's pod, for questions about all of them."""

    admitted: Admitted
    example: PodView
    resources: frozenset[str]
    """Those that a node must have free."""
    needs_pre_filter: bool
    """Whether PreFilter has a say in every attempt, even if no node has the resources."""
    reserves: bool


class TableJobs:
    """The jobs of a replay and their pods, numbered in order. Raise LeavesTableLoop if a pod cannot be a row."""

    def __init__(self, cluster: DirectCluster, replay: Replay, plain: PlainJobs) -> None:
        self.framework: Framework = next(iter(cluster.scheduler.frameworks.values()))
        self.pod_count = len(plain.rows)
        self.submit_ns = plain.submit_ns
        """By job. The other columns are by pod."""
        self.run_ns = plain.run_ns
        self._cluster = cluster
        self._table = self.framework.table
        self._replay = replay
        self._plain = plain
        self._shapes = shapes_of(cluster.setup.trace())
        self._shape = self._shapes.code[plain.rows]
        self._infos: Memo[int, SpecInfo] = Memo()
        self._keys: list[str] = []
        self._arrivals: dict[int, Arrival] = {}
        self._arrivals_read = 0
        self._arrivals_built = 0

        used, firsts = np.unique(self._shapes.template[self._shape], return_index=True)
        self._template_of_shape = used.searchsorted(self._shapes.template)
        self._template = self._template_of_shape[self._shape]
        self._allowed = np.zeros((len(firsts), self._table.n), dtype=np.bool_)
        """By template and node: whether selectors and taints allow it."""
        self.templates = [self._read_template(number, job) for number, job in enumerate(plain.job[firsts].tolist())]
        self.priorities = np.array([template.example.priority for template in self.templates])[self._template]

        requested = {name for template in self.templates for name in template.admitted.info.requests}
        names = {CPU, MEMORY, EPHEMERAL_STORAGE, *requested}
        self._shape_requests = {name: self._shapes.requests(name) for name in sorted(names)}
        self._requests = {name: amounts[self._shape] for name, amounts in self._shape_requests.items()}
        resources = (PODS, *sorted(requested & set().union(*(one.resources for one in self.templates))))
        self._needs = np.stack([self._needed(name) for name in resources])
        """By resource and pod."""
        self._needs_by_pod = self._needs.T[:, :, np.newaxis]
        for name in resources:  # no node may have it
            self._table.resource_row(name)
        self._part = self._table.resource_rows(resources), slice(self._table.n)
        self._allocatable = self._table.allocatable[self._part].copy()
        self._usage = self._table.logs[USAGE]
        self._known_free: tuple[int, Int64Array] = -1, self._allocatable
        """With the position of the table's log at which it was computed."""

    def _read_template(self, number: int, job: int) -> Template:
        arrival = self._replay.part(slice(job, job + 1))[0]
        admitted = self._cluster.row_objects.admitted(arrival.objects[0], arrival)
        has_shapes = admitted is not None and admitted.submitted.template is not None
        if admitted is None or (has_shapes and admitted.info.template is None):
            raise LeavesTableLoop("admission depends on more than the pods' templates")
        example = PodView(admitted.pod.replaced(spec=admitted.info.spec))
        route = route_through(self.framework, example)
        if route is None:
            raise LeavesTableLoop("a plugin takes part in queueing, permitting or binding pods")

        fit, earlier = resource_filter(self.framework)
        plugins = replace(self.framework.deciding, pre_filters=[], filters=list(enumerate(earlier)))
        self._allowed[number] = PlainEvaluation(plugins, example, self.framework.new_cycle(example)).filter().feasible
        resources = frozenset(fit.call("required_resources", example))
        return Template(admitted, example, resources, self._needs_pre_filter(example), route.reserves)

    def _needs_pre_filter(self, example: PodView) -> bool:
        framework = self.framework
        for plugin in UncachedCalls(framework.deciding, example, {}, (framework.objects.kinds_seen, False)).pre_filters:
            if not (plugin.is_shipped and (plugin.node_local or plugin.only_gangs or plugin.skips_unconcerned_pods)):
                return True
        known = replace(framework.deciding, pre_filters=[one for one in framework.at["preFilter"] if one.is_shipped])
        outcome = PlainEvaluation(known, example, framework.new_cycle(example)).pre_filter()
        return outcome.status is not None or outcome.node_names is not None

    def _needed(self, resource: str) -> Int64Array:
        if resource == PODS:
            return np.ones(self.pod_count, dtype=np.int64)
        is_checked = np.array([resource in template.resources for template in self.templates])
        return np.where(is_checked[self._template], self._requests[resource], 0)

    # -- resources ------------------------------------------------------------------------------------------

    def _free(self) -> Int64Array:
        """Return the free amounts, by resource and node."""
        if self._known_free[0] != self._usage.position:
            self._known_free = self._usage.position, self._allocatable - self._table.requested[self._part]
        return self._known_free[1]

    def nodes_with_room(self, pod: TablePod) -> BoolArray:
        """Mark the nodes that have a pod's resources free."""
        has_room: BoolArray = np.logical_and.reduce(self._free() >= self._needs_by_pod[pod.number])
        return has_room

    def fits_somewhere(self, pod: TablePod) -> bool:
        """Return whether a pod may use one of those."""
        return bool(np.count_nonzero(self.nodes_with_room(pod) & self._allowed[self._template.item(pod.number)]))

    def fit_on(self, pods: IntArray, row: int) -> BoolArray:
        """Mark those of some pods that may use a node, and for which it has the resources free."""
        fits: BoolArray = np.logical_and.reduce(self._needs.take(pods, axis=1) <= self._free()[:, row : row + 1])
        allowed = self._allowed[:, row]
        fits &= allowed if len(allowed) == 1 else allowed[self._template[pods]]
        return fits

    # -- the pods' views ------------------------------------------------------------------------------------

    def pods_by_job(self) -> Iterator[list[TablePod]]:
        """Yield the views of each job's pods, named as the api-server would."""
        plain = self._plain
        names = self._cluster.api.names
        columns = self._pod_columns()
        for job, (workload, size) in enumerate(zip(plain.names, plain.sizes.tolist(), strict=True)):
            owner_uid = None if plain.is_bare else names.uid()
            created_ns = self.submit_ns.item(job)
            pods = []
            for number, template, info, index, tie_break in islice(columns, size):
                name = f"{workload}-{index}" if size > 1 else workload
                if not plain.is_bare:
                    name = names.generate(f"{name}-")
                pod = TablePod(self, number, info, workload, name, names.uid())
                pod.template = self.templates[template]
                pod.owner_uid = owner_uid
                pod.index = index
                pod.created_ns = created_ns
                pod.first_tie_break = tie_break
                self._keys.append(pod.key)
                pods.append(pod)
            yield pods

    def _pod_columns(self) -> Iterator[tuple[int, int, SpecInfo, int, int]]:
        """Yield each pod's number, template, spec, index and first tie-break. They are read in blocks."""
        plain = self._plain
        for first, end in pairwise([*range(0, self.pod_count, _PODS_AT_ONCE), self.pod_count]):
            block = slice(first, end)
            indexes = plain.indexes[block].tolist()
            workloads = [plain.names[job] for job in plain.job[block].tolist()]
            tie_breaks = first_tie_breaks(self._cluster.seed, workloads, list(zip(indexes)))
            templates = self._template[block].tolist()
            yield from zip(range(first, end), templates, self._read_infos(block), indexes, tie_breaks, strict=True)

    def _read_infos(self, block: slice) -> list[SpecInfo]:
        """Return the compiled spec of each pod of a block. Pods with equal amounts share theirs."""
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
        if template.admitted.submitted.template is None:  # their amounts are equal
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
        job = self._plain.job.item(pod.number)
        self._arrivals_read += 1
        if job not in self._arrivals:
            is_usual = 8 * self._arrivals_read > job >= self._arrivals_built
            part = slice(job, min(job + (_BLOCK if is_usual else 1), len(self.submit_ns)))
            self._arrivals.update(enumerate(self._replay.part(part), start=job))
            self._arrivals_built = max(self._arrivals_built, part.stop)
        is_last = pod.number + 1 == self.pod_count or self._plain.job.item(pod.number + 1) != job
        arrival = self._arrivals.pop(job) if is_last else self._arrivals[job]
        template = arrival.objects[0]
        admitted = pod.template.admitted._replace(info=pod.info)
        submission = Submission(arrival, template, admitted, self._cluster.row_objects.build, None)
        if pod.owner_uid is not None:
            submission.job = TraceJob(self._cluster.jobs, pod.workload, pod.owner_uid, template, arrival.run_ns)
            submission.indexed = len(arrival.run_ns) > 1
        return submission

    # -- results --------------------------------------------------------------------------------------------

    def results(self, start_ns: Int64Array, end_ns: Int64Array, nodes: Int64Array, attempts: Int64Array) -> FinalPods:
        """Collect the columns of a run in which every pod has either completed or never started."""
        plain = self._plain
        deleted_us = np.full(self.pod_count, NEVER)
        if not plain.is_bare:
            period = self._cluster.config.controllers.job_sync_batch
            deleted_ns = _last_syncs(self.submit_ns, np.tile(plain.job, 2), np.concatenate([start_ns, end_ns]), period)
            is_complete = np.bincount(plain.job, start_ns == NEVER) == 0
            is_deleted = is_complete & (deleted_ns <= self._cluster.kernel.now)
            deleted_us = np.where(is_deleted, deleted_ns // 1000, NEVER)[plain.job]
        return FinalPods(
            keys=self._keys,
            workloads=[plain.names[job] for job in plain.job.tolist()],
            indexes=plain.indexes,
            label_sets=plain.label_sets,
            labels=plain.labels[plain.job],
            templates=[template.admitted.info for template in self.templates],
            template=self._template,
            requests=self._requests,
            node_names=self._table.node_names,
            node=nodes,
            attempts=attempts,
            run_ns=self.run_ns,
            created_us=self.submit_ns[plain.job] // 1000,
            started_us=start_ns // 1000,  # NEVER stays NEVER
            ended_us=end_ns // 1000,
            deleted_us=deleted_us,
        )


def resource_filter(framework: Framework) -> tuple[PluginRecord, list[PluginRecord]]:
    """Return the filter that compares requests with free resources, and those that come before it."""
    fit = framework.deciding.resource_filter
    assert fit is not None  # or kubelets would have to check the pods
    filters = [plugin for _, plugin in framework.deciding.filters]
    return fit, filters[: filters.index(fit)]


def _last_syncs(submit_ns: Int64Array, jobs: Int64Array, events_ns: Int64Array, period: int) -> Int64Array:
    """Return when the Job controller deletes each Job and its pods: at its first sync after their last event.

    An event is followed by a sync within one period, and a sync that changes the status by another one.
    """
    by_time = events_ns.argsort(kind="stable")
    ranks = Groups(jobs[by_time], len(submit_ns)).ranks()
    rounds = np.split(by_time[ranks.argsort(kind="stable")], np.bincount(ranks).cumsum()[:-1])
    due = submit_ns + period
    for rank, events in enumerate(rounds):
        sync = due[jobs[events]]
        if rank:  # the sync of the previous event may have written the status
            sync = np.where(sync <= events_ns[events], sync + period, sync)
        due[jobs[events]] = np.where(sync <= events_ns[events], events_ns[events] + period, sync)
    return due


class TablePod(PodRow):
    """The pod of this ``number``. It gets its ``submission`` when something other than its requests is read."""

    submission: Any = OnFirstUse(lambda pod: pod.jobs.submission(pod))
    template: Template
    owner_uid: str | None
    exit = None
    _pod = None

    def __init__(self, jobs: TableJobs, number: int, info: SpecInfo, workload: str, name: str, uid: str) -> None:
        self.jobs = jobs
        self.number = number
        self.info = info
        self.gpu = info.gpu
        self.workload = self.job = workload
        self.name = name
        self.key = f"{DEFAULT_NAMESPACE}/{name}"
        self.uid = uid

    def _note_binding(self) -> None:
        """Do nothing: :func:`_last_syncs` stands for the Job controller."""
