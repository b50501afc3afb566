"""The jobs that a scheduler knows. A job's row of the table is rewritten only when the job changes."""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterable, Mapping, Sequence
from math import inf
from operator import attrgetter
from typing import Any, NamedTuple

import numpy as np

from ksched.framework.groups.quorum import quorum
from ksched.framework.jobs.capacity import CapacityModel, Placement
from ksched.framework.jobs.columns import FIXED, TEXT_COLUMNS, Columns, PodsRow, Row, expected_run
from ksched.framework.jobs.completed import CompletionLog
from ksched.framework.jobs.graph import GraphStore
from ksched.framework.jobs.node_limits import Labels
from ksched.framework.jobs.packing import Devices
from ksched.framework.jobs.progress import JobProgress
from ksched.framework.jobs.queue import ExpectedEnds, JobQueue
from ksched.framework.jobs.room import Room
from ksched.framework.jobs.speeds import JobSpeeds
from ksched.framework.jobs.states import GONE, WAITING, JobStates
from ksched.framework.listers import Listers
from ksched.objects.gpu import GPU_INDEX_ANNOTATION
from ksched.objects.scaling import SCALING, SUBMITTED_SIZE, WORKER_OF, ScalingCurve
from ksched.objects.wellknown import MODEL, QUEUE_LABEL, TENANT_LABEL, USER_LABEL, WORKLOAD_ANNOTATION
from ksched.tables import NODE, PodView
from ksched.tables.arrays import BoolArray, IntArray
from ksched.tables.run_times import Executor
from ksched.tables.unknown_names import note, note_run_time
from ksched.units import SECOND

_MAX_ABSENT = 10_000
"""Interrupted jobs without pods whose age and service are kept for their replacements."""


class Start(NamedTuple):
    """Pods that a plan has admitted and the scheduling queue has yet to receive."""

    nodes: list[str]
    """Where the plan found capacity. The profile's scores may choose other nodes."""
    shapes: list[int]
    limits: dict[str, int] | None
    """The most pods of the job on each node."""
    is_reserved: bool
    """Whether other jobs have to keep off that capacity."""
    expires: int
    devices: Sequence[Devices] = ()
    """The GPU devices on which the plan found capacity, if pods share GPUs."""
    device_choices: dict[str, list[Devices]] | None = None
    """The devices that its pods must take on each node."""
    is_pinned: bool = False
    """Whether later decisions of the plan rely on ``nodes`` and ``devices``."""
    renews_until: int = 0
    """Until when it is renewed if a controller has yet to replace the job's stopped pods; 0 if it waits for none."""

    @property
    def is_moving_pod(self) -> bool:
        """Whether it names the nodes for a single pod that a controller creates in place of a stopped one."""
        return self.renews_until > 0 and self.limits is not None and len(self.nodes) == 1


class Job:
    """A gang, or one replica of another workload. Pods are by uid and exclude those that are being deleted."""

    state = WAITING
    curve: ScalingCurve | None = None
    own = 0
    """The number of its own pods, including those that a start waits for."""
    submitted = 0
    """The submitted size of an elastic job that may run below it, else 0. ``shapes`` keeps that length."""
    worker_shape: int | None = None
    """That of the pods that are added to an elastic job, which copy its ``template``."""
    min_size = 1
    saved_s = 0.0
    """Its ``done_s`` when a job policy last stopped it."""
    was_interrupted = False
    is_charged = False
    """Whether ``done_s`` accounts for its last interruption. It does at once if a job policy stops it by a rule."""
    has_stalled = False
    """Whether admitted pods of it have found no node, so that free capacity may not be all that it needs."""
    preempted_in_vain_at = -1
    """When it last stalled on the nodes of its victims (ns). It preempts nobody else at that instant."""
    awaits_retry = False
    """Whether it is stalled, and its next attempt is up to a plan instead of the scheduling queue."""
    unfinished: frozenset[int] = frozenset()
    """The indexes of its pods that left without having done their work, until a replacement has. Like ``most_pods``,
    it is kept only for the log of completed jobs."""
    most_pods = 0
    required_labels: Labels = ()
    """The node labels last required of its pods. They also apply to new pods, such as those of a migration."""
    replacement_key: Hashable = None
    """What identifies its next pod, while it expects one that :func:`job_key` would not recognize."""
    spared_for = ""
    """The last reported reason for which it could not be moved."""
    eviction_pause = 0
    """How long it was left alone after its last refused eviction (ns). That pause ends at ``stays_until``."""
    stays_until = 0

    def __init__(self, key: Hashable, row: Row, template: PodView) -> None:
        self.key = key
        self.id = row.id
        self.row = row
        self.template = template
        self.pods: dict[str, PodView] = {}
        self.workers: set[str] = set()
        """The pods that were added to grow an elastic job."""
        self.nodes: dict[str, str] = {}
        self.queued: dict[str, None] = {}
        """The pods that the scheduling queue has received, until they are bound."""
        self.shapes: list[int] = []
        """The shapes of its own pods, placed ones first."""
        self.vacated: list[str] = []
        """The nodes on which pods of an elastic job have done their work, and others are to take over."""
        self.start: Start | None = None
        self.placed: tuple[int, Placement] | None = None
        """The result of :meth:`JobStore.placement`, with the version of the node table's structure."""

    @property
    def is_protected(self) -> bool:
        """Whether it runs and is not preemptible, so that no plan may stop it."""
        return len(self.nodes) >= self.min_size and not self.template.preemptible

    def shapes_at(self, size: int) -> list[int]:
        """Return the shapes of its pods at a size."""
        added = self.shapes[:1] if self.worker_shape is None else [self.worker_shape]
        return self.shapes[:size] + added * (size - len(self.shapes))

    def missing_shapes(self) -> list[int]:
        """Return the shapes of the fewest pods with which it can start or grow."""
        placed = len(self.nodes)
        return self.shapes_at(max(self.min_size, placed + 1))[placed:]

    def held_back(self) -> list[PodView]:
        """List the pods that have not been admitted."""
        if not (self.nodes or self.queued):
            return list(self.pods.values())
        return [pod for uid, pod in self.pods.items() if uid not in self.nodes and uid not in self.queued]


class JobStore:
    """Groups pods into jobs. After a change to a job, add it to ``dirty``."""

    def __init__(self, capacity: CapacityModel, objects: Listers, *, logs_completions: bool = False) -> None:
        self.capacity = capacity
        self.completions = CompletionLog(np.dtype(list(FIXED.items()))) if logs_completions else None
        self.domains: Callable[[Job], Sequence[BoolArray | None]] = lambda job: (None,)
        """Returns the sets of nodes within one of which a job has to run; None stands for all nodes."""
        self._succeeded: set[str] = set()
        self.columns = Columns()
        self.rows = self.columns.rows
        """Those of the job table."""
        self.room = Room(capacity)
        self.queue = JobQueue(self.room, self.rows)
        self.ends: ExpectedEnds | None = None
        """Kept from the first call of :meth:`expected_ends`."""
        self._estimate_sources: set[str | None] = set()
        self.unread_estimates: list[str | None] = []
        """The annotations from which jobs have their expected run times, or None, since a policy last read those."""
        self.row_of: Callable[[Any], Row | None] = self._row_of
        """Returns the row of a pod in the node table."""
        self.texts: dict[str, dict[str, int]] = {name: {} for name in TEXT_COLUMNS}
        self.by_pod: dict[str, Job] = {}
        self.dirty: dict[Job, None] = {}
        self.stalled: set[Job] = set()
        """The jobs with admitted pods that have no node, which the table's column ``stalled`` marks."""
        self.changed: dict[Row, None] = {}
        """The jobs that changed since the last plan."""
        self.unseen: dict[Job, None] | None = None
        """The jobs that changed since ``cycle.queue`` last listed their pods; None for all."""
        self._hidden: set[Job] = set()
        """The jobs that are left out of the job table."""
        self._choosing: dict[Job, None] = {}
        """The gangs without a node whose first pods were chosen as a quorum that fits the nodes."""
        self._chosen_for = (-1, -1)
        """The version of those nodes."""
        self.graph = GraphStore(capacity, self._jobs_with_pods)
        self.speeds = JobSpeeds(capacity.table)
        self.priorities: set[int] = set()
        self.has_preemption = False
        self.preempts_by_priority = False
        """Whether the profile ``has_preemption``, and a job has had a higher priority and the right to use it."""
        self._highest_preempting = -inf
        self.can_grow = False
        """Whether something creates the additional pods of elastic jobs."""
        self.has_workers = False
        self.can_shrink = False
        """Whether elastic jobs keep their size as pods finish, which lets them run below the submitted one."""
        self.start_overhead_s = 0.0
        self.suspend_overhead_s = 0.0
        self.progress = JobProgress(capacity.table, self.speeds)
        self._synced_ns = 0
        self._objects = objects
        self.by_key: dict[Hashable, Job] = {}
        self._expecting: dict[Hashable, list[Job]] = {}
        """Jobs by their ``replacement_key``, in the order in which they were stopped."""
        self.states = JobStates()
        self.next_id = 0
        self.daemon_ids: list[int] = []
        """The ids that pods of DaemonSets and static pods have had, ascending."""
        self._blank_is_zero = False
        """Whether "" has the code 0 in every text column, so that a new row is right for a job without labels."""

    def add(self, pod: PodView, now: int, job: Job | None = None) -> Job:
        """Add a pod to its job, which a replacement shares with the pod it replaces."""
        if job is None and self._expecting:
            job = self._replaced_by(pod)
        if job is None:
            key: Hashable = job_key(pod)
            job = self.by_key.get(key)
            if job is not None and pod.gang is None and len(job.pods) > len(job.workers):  # replicas without an index
                key = pod.uid
                job = None
            job = job or self._create(key, pod, now)
        elif WORKER_OF in pod.plain_annotations:
            job.workers.add(pod.uid)
            self.has_workers = True
        if job.replacement_key is not None:
            self._stop_expecting(job)
        job.pods[pod.uid] = pod
        self.by_pod[pod.uid] = job
        if job.required_labels:
            self.capacity.required_labels[pod.uid] = job.required_labels
        job.row.reported = -1
        self.dirty[job] = None
        return job

    def expect_replacement(self, job: Job, pod: PodView) -> None:
        """Let the next pod of a stopped pod's controller join the same job, whatever its name."""
        key = _replacement_key(pod)
        if key is not None and job.replacement_key is None:
            job.replacement_key = key
            self._expecting.setdefault(key, []).append(job)

    def _replaced_by(self, pod: PodView) -> Job | None:
        jobs = self._expecting.get(_replacement_key(pod))
        if jobs is None or pod.node_name:
            return None
        # Replicas are interchangeable, so those for which capacity is reserved go first.
        return next((job for job in jobs if job.start is not None), jobs[0])

    def _stop_expecting(self, job: Job) -> None:
        jobs = self._expecting[job.replacement_key]
        jobs.remove(job)
        if not jobs:
            del self._expecting[job.replacement_key]
        job.replacement_key = None

    def restore(self, job: Job, pod: PodView, node: str, now: int) -> Job:
        """Return a pod to its job after all. It gets a new job if another replica has taken its place."""
        if job.state is GONE or (job.pods and pod.gang is None):
            job = self._create((pod.uid, self.next_id), pod, now)
        self.add(pod, now, job)
        job.nodes[pod.uid] = node
        if not pod.node_name:  # its binding is still under way
            job.queued[pod.uid] = None
        return job

    def mark_succeeded(self, uid: str) -> None:
        """Note that a pod has done its work, before it is removed. The scheduler's own watch does not tell."""
        if self.completions is not None and uid in self.by_pod:
            self._succeeded.add(uid)

    def remove(self, uid: str, *, interrupted: bool) -> None:
        """Remove a pod that has ended or is being deleted."""
        job = self.by_pod.pop(uid)
        if self.completions is not None:
            self._note_outcome(job, uid)
        del job.pods[uid]
        job.nodes.pop(uid, None)
        job.queued.pop(uid, None)
        self.capacity.required_labels.pop(uid, None)
        if uid in job.workers:
            job.workers.remove(uid)
        else:
            job.was_interrupted = interrupted
        self.dirty[job] = None

    def _note_outcome(self, job: Job, uid: str) -> None:
        """Note for the log of completed jobs whether a pod that leaves has done its work."""
        if uid not in job.workers:
            if uid in self._succeeded:
                job.unfinished -= {job.pods[uid].index}
            else:
                job.unfinished |= {job.pods[uid].index}
            job.most_pods = max(job.most_pods, len(job.pods) - len(job.workers))
        self._succeeded.discard(uid)
        self.dirty.pop(job, None)  # it is added again, so that the log has the order of the ends

    def require_labels(self, job: Job, by_pod: Mapping[str, Labels], now: int) -> None:
        """Set the node labels that some pods of a job need, by uid, and update its shapes at once."""
        required = self.capacity.required_labels
        changed = {uid: labels for uid, labels in by_pod.items() if required.get(uid, ()) != labels}
        for uid, labels in changed.items():
            job.required_labels = required[uid] = labels
            if not labels:
                del required[uid]
        if changed:
            self._write(job, now)

    def _jobs_with_pods(self) -> list[Job]:
        jobs = {row.job for row in self.rows}.union(self.by_pod.values())
        return sorted(jobs, key=attrgetter("id"))

    def gang_of(self, pod: PodView) -> Job | None:
        """Find the job of a gang's pod, which may have ended."""
        return self.by_key.get((pod.namespace, pod.job))

    def _create(self, key: Hashable, pod: PodView, now: int) -> Job:
        if pod.info.spec.node_name:
            pod = unplaced(pod)
        expected_s, source = expected_run(pod)
        self.note_estimate(source)
        row = PodsRow(self.next_id, pod.info.priority, 0, 0, expected_s)
        row.template = pod
        row.submit_s = now / SECOND
        annotations = pod.plain_annotations
        job = row.job = self.by_key[key] = Job(key, row, pod)
        self.next_id += 1
        if self.graph.is_active:
            self.graph.enter(job)
        if row.is_daemon:
            self.daemon_ids.append(row.id)
        self.note_priority(row.priority, row.preempts)
        if self.can_grow and SCALING in annotations:
            job.curve = ScalingCurve.of(annotations)
            if job.curve and self.can_shrink:
                job.submitted = int(annotations.get(SUBMITTED_SIZE, 0))
        if pod.plain_labels or MODEL in annotations or not self._blank_is_zero:
            row.texts = self.text_codes(pod)
            self._blank_is_zero |= row.id == 0 and all("" in known for known in self.texts.values())
        if self.start_overhead_s:
            row.done_s = -self.start_overhead_s
        return job

    def note_priority(self, priority: int, preempts: bool) -> None:
        """Note the priority of a new job, and whether it may preempt others."""
        self.priorities.add(priority)
        if preempts:
            self._highest_preempting = max(self._highest_preempting, priority)
        self.preempts_by_priority = self.has_preemption and self._highest_preempting > min(self.priorities)

    def note_estimate(self, source: str | None) -> None:
        """Note the annotation that has a new job's expected run time, if any."""
        if source not in self._estimate_sources:
            self._estimate_sources.add(source)
            self.unread_estimates.append(source)

    def read_estimates(self) -> None:
        """Note that a policy uses the expected run times, which the run then discloses, or warns that they lack."""
        while self.unread_estimates:
            source = self.unread_estimates.pop()
            if source is None:
                note("estimate", "estimated_run_s")
            else:
                note_run_time(source)

    def _row_of(self, pod: PodView) -> Row | None:
        job = self.by_pod.get(pod.uid)
        return None if job is None else job.row

    def text_codes(self, pod: PodView) -> list[int]:
        """Return the codes of a job's values in the ``TEXT_COLUMNS``."""
        user = pod.origin(USER_LABEL)
        tenant = pod.origin(TENANT_LABEL)
        queue = pod.origin(QUEUE_LABEL)
        texts = (user, tenant, queue, queue or tenant or user, pod.plain_annotations.get(MODEL))
        return [
            known.setdefault(text or "", len(known)) for known, text in zip(self.texts.values(), texts, strict=True)
        ]

    def standing_order(self) -> IntArray:
        """Return the rows of all jobs by priority, rank and submission."""
        ranks = np.array([row.rank for row in self.rows])
        return np.lexsort((ranks, -self.columns.read("priority")))

    def expected_ends(self) -> ExpectedEnds:
        """Return the running jobs by their expected ends."""
        if self.ends is None:
            self.ends = ExpectedEnds(self.rows)
        return self.ends

    def charge_restart(self, job: Job, now: int, overhead_s: float, saves_every_s: float = 0) -> None:
        """Set back the ``done_s`` of a job that stops now, by its unsaved work and the overhead of resuming."""
        job.is_charged = True
        row = job.row
        done = row.done_s + row.done_s_rate * max(now - row.works_since, 0) / SECOND
        unsaved = 0.0
        if saves_every_s:
            unsaved = max(done - job.saved_s + 1e-9, 0) % saves_every_s  # despite rounding
        job.saved_s = max(job.saved_s, done - unsaved)
        if not job.saved_s:  # it starts over
            overhead_s = self.start_overhead_s
        row.done_s += job.saved_s - overhead_s - done

    def sync(self, now: int) -> None:
        """Write the ``dirty`` jobs to the columns."""
        if now != self._synced_ns:
            self._synced_ns = now
            self.dirty |= self.progress.unstarted
        if not self.dirty:
            return
        dirty = self.dirty
        self.dirty = {}
        if self.unseen is not None:
            self.mark_unseen(dirty)
        for job in dirty:
            self.states.pods_changed(job)
            if job.state is not GONE:
                self._write(job, now)
                continue
            if self.completions is not None and not job.unfinished:
                row = job.row
                ran_s = row.ran_s + row.ran_s_rate * (now - row.since) / SECOND
                outcome = self.capacity.shape_of(job.template), job.most_pods, now / SECOND, ran_s
                self.completions.append((*[getattr(row, name) for name in FIXED], *outcome))
            self._drop(job)
        while len(self.states.absent) > _MAX_ABSENT:
            job = next(iter(self.states.absent))
            self.states.move(job, GONE)
            self._drop(job)

    def mark_unseen(self, jobs: Iterable[Job]) -> None:
        """Note that the pods which some jobs hold back may have changed."""
        if self.unseen is not None:
            self.unseen |= dict.fromkeys(jobs)
            if len(self.unseen) > 2 * len(self.by_key):  # do not keep ended jobs for a reader that never returns
                self.unseen = None

    def _drop(self, job: Job) -> None:
        if job.replacement_key is not None:
            self._stop_expecting(job)
        self.stalled.discard(job)
        self.progress.unstarted.pop(job, None)
        self._choosing.pop(job, None)
        self.changed.pop(job.row, None)
        self._unlist(job.row)
        del self.by_key[job.key]
        assert isinstance(job.row, PodsRow)
        job.row.job = None  # a run rarely collects reference cycles

    def _write(self, job: Job, now: int) -> None:
        """Bring a job's row up to date with its pods."""
        job.placed = None
        for uid in job.queued:
            node = self.capacity.table.node_of(uid)
            if node is None:
                job.nodes.pop(uid, None)
            else:
                job.nodes[uid] = node
        if job.start is None and len(job.pods) > len(job.workers):
            self._read_shapes(job)
        elif not job.shapes:
            job.shapes = [self.capacity.shape_of(job.template)]
        exists = bool(job.pods or job.start)
        row = job.row
        self._take_out(row)
        self._write_sizes(job, exists)
        self.progress.write(job, now)
        self.changed[row] = None
        if not exists or job in self._hidden:
            self._unlist(row)
            return
        self._put_in(job)
        if row.is_listed:
            self.columns.update(row)
        else:
            self.columns.insert(row, self.columns.position(row))

    def _take_out(self, row: Row) -> None:
        """Remove a job from the queue and the expected ends, whose order depends on its values."""
        if row.kind is not None:
            self.queue.remove(row)
        if self.ends is not None and row.end_us is not None:
            self.ends.remove(row)

    def _put_in(self, job: Job) -> None:
        row = job.row
        row.is_regular = row.waits and row.needed == row.pods and not job.has_stalled
        if row.waits:
            starts_over = row.size or row.done_s >= row.expected_s
            row.work_s = row.expected_s if starts_over else row.expected_s - row.done_s
            self.queue.add(row, self.room.kind(row.shape, row.needed) if row.needed else self.room.uncounted)
        if self.ends is not None and row.size:
            self.ends.add(row)

    def _unlist(self, row: Row) -> None:
        if row.is_listed:
            self._take_out(row)
            self.columns.remove(row)

    def _read_shapes(self, job: Job) -> None:
        own_pods = list(job.pods.values())
        if job.workers:
            own_pods = [pod for pod in own_pods if pod.uid not in job.workers]
        job.shapes = self.capacity.shapes_of(own_pods)
        job.own = len(own_pods)
        job.min_size = quorum(self._objects, job.template)
        is_uniform = job.shapes.count(job.shapes[0]) == job.own
        self._choosing.pop(job, None)
        if not (is_uniform or job.nodes) and job.min_size < job.own:
            self._choosing[job] = None
            # Plans start the first pods of a job, so those have to be a quorum that can run.
            order = self.capacity.quorum_first(job.shapes, job.min_size, self.domains(job))
            job.pods = {own_pods[at].uid: own_pods[at] for at in order} | job.pods
            job.shapes = [job.shapes[at] for at in order]
        if job.nodes and not is_uniform:
            placed_first = [job.pods[uid] for uid in job.nodes | job.pods if uid not in job.workers]
            job.shapes = self.capacity.shapes_of(placed_first)
        if job.curve and not is_uniform and job.worker_shape is None:
            job.worker_shape = self.capacity.shape_of(job.template)
        if job.submitted and job.own >= job.min_size:
            job.shapes = job.shapes_at(max(job.submitted, job.own))
            if job.worker_shape is None:  # a worker may find no room beside a larger pod that has yet to run
                job.min_size = job.template.gang_min

    def _write_sizes(self, job: Job, exists: bool) -> None:
        row = job.row
        placed = len(job.nodes)
        pods = len(job.shapes)
        size = placed
        if job.start:
            size += len(job.start.nodes)
        row.size = size
        row.pods = pods
        row.min_size = job.min_size
        row.max_size = pods
        row.elastic = job.curve is not None
        if job.curve:
            row.max_size = max(int(pods * job.curve.multiples[-1]), size)
        row.limit = size if pods < job.min_size else row.max_size
        row.shape = job.shapes[0] if pods == 1 else self.capacity.mean_shape(job.shapes)
        row.waits = exists and size < row.limit and size < pods
        # Counts by node say nothing about pods that differ, or about a job that may stay where it is.
        row.needed = 0 if size or row.shape in self.capacity.means else job.min_size
        row.admitted = len(job.nodes | job.queued) if job.queued else placed
        row.stalled = row.admitted > placed
        if row.stalled:
            self.stalled.add(job)
        elif self.stalled:
            self.stalled.discard(job)

    def renew_quorums(self) -> None:
        """Let the next :meth:`sync` choose the quorums of waiting gangs again, if the nodes have changed."""
        if not self._choosing:
            return
        table = self.capacity.table
        version = (table.structure, table.logs[NODE].position)
        if version != self._chosen_for:
            self._chosen_for = version
            self.dirty |= self._choosing

    def follow(self, executor: Executor, clock: Callable[[], int]) -> None:
        """Take the progress of running jobs from what executes their pods."""

        def changed(uid: str) -> None:
            if (job := self.by_pod.get(uid)) is None:
                return
            self.dirty[job] = None
            if job.submitted:  # its progress is summed in its row, which needs the time of each change
                self.sync(clock())

        self.progress.executor = executor
        executor.follow(changed)

    def hide(self, jobs: Iterable[Job], *, undo: bool = False) -> None:
        """Leave jobs out of the table, or ``undo`` that from the next :meth:`sync` on."""
        for job in jobs:
            if undo:
                self._hidden.discard(job)
            else:
                self._hidden.add(job)
            self._unlist(job.row)
            if undo and self.by_key.get(job.key) is job:
                self.dirty[job] = None

    def placement(self, row: Row) -> Placement:
        """Return where a job's pods are or are about to be."""
        if row.placement is not None:
            return row.placement
        job: Job = row.job
        capacity = self.capacity
        version = 2 * capacity.table.structure + capacity.shares_gpus
        if job.placed is None or job.placed[0] != version:
            nodes = list(job.nodes.values())
            devices = list(map(capacity.table.devices_of, job.nodes)) if capacity.shares_gpus else []
            if job.start is not None:
                nodes += job.start.nodes
                devices += job.start.devices
            job.placed = version, capacity.placement(nodes, job.shapes_at(len(nodes)), devices)
        return job.placed[1]


def unplaced(pod: PodView) -> PodView:
    """Return a pod as it would be without its node and its devices."""
    annotations = {key: value for key, value in pod.pod.metadata.annotations.items() if key != GPU_INDEX_ANNOTATION}
    metadata = pod.pod.metadata.replaced(annotations=annotations)
    view = PodView(pod.pod.replaced(metadata=metadata, spec=pod.spec.replaced(node_name=None)))
    view.show_claimed_gpus(pod.gpu)
    return view


def job_key(pod: PodView) -> tuple[str | int, ...]:
    """Identify the gang or replica that a pod belongs to. A replacement of that name or index shares the key."""
    return (pod.namespace, pod.job) if pod.gang else (pod.namespace, pod.job, pod.workload, pod.index)


def _replacement_key(pod: PodView) -> Hashable:
    """Identify the pods that can replace each other under new names; None where :func:`job_key` is enough."""
    if pod.gang is not None:
        return None
    owner = pod.pod.metadata.controller
    if owner is None or owner.kind == "StatefulSet":
        return None
    return pod.namespace, owner.name, owner.uid, pod.plain_annotations.get(WORKLOAD_ANNOTATION), pod.index
