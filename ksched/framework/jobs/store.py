"""The jobs that a scheduler knows. Each has a slot in the columns, which is rewritten only when the job changes."""

from __future__ import annotations

from array import array
from bisect import bisect_left
from collections.abc import Callable, Hashable, Mapping
from dataclasses import dataclass, field
from math import inf
from typing import NamedTuple

import numpy as np

from ksched.framework.jobs.capacity import Capacity, Placement
from ksched.framework.jobs.completed import CompletionLog
from ksched.framework.jobs.node_limits import Labels
from ksched.framework.listers import Listers
from ksched.framework.quorum import quorum
from ksched.objects import CPU, Node
from ksched.objects.scaling import SUBMITTED_SIZE, WORKER_OF, ScalingCurve
from ksched.objects.wellknown import ESTIMATED_RUN
from ksched.tables import PodView
from ksched.tables.arrays import AnyArray, FloatArray, IntArray, grown
from ksched.units import SECOND

TEXT_COLUMNS = ("user", "tenant", "queue", "owner", "model")
_FIXED = np.dtype(
    [(name, np.int64) for name in ("id", "priority", *TEXT_COLUMNS)]
    + [(name, np.float64) for name in ("submit_s", "deadline_s", "estimate_s", "requested_s")]
)
_STATE = np.dtype(
    [(name, np.int64) for name in ("shape", "size", "min_size", "pods", "max_size", "limit", "since")]
    + [(name, np.float64) for name in ("ran_s", "service", "done_s", "ran_s_rate", "service_rate", "done_s_rate")]
    + [(name, np.int64) for name in ("admitted", "needed")]
    + [(name, np.bool_) for name in ("waits", "stalled", "elastic")],
    align=True,
)
_BLANK = np.zeros(1, _STATE).item(0)
_MAX_ABSENT = 10_000
"""Interrupted jobs without pods whose age and service are kept for their replacements."""


class Successor(NamedTuple):
    """A submitted job that waits for others to end. ``estimate_s`` is infinite if unknown."""

    name: str
    estimate_s: float
    pods: int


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


@dataclass(slots=True, eq=False)
class Job:
    """A gang, or one replica of another workload. Pods are by uid and exclude those that are being deleted."""

    key: Hashable
    id: int
    slot: int
    template: PodView
    curve: ScalingCurve | None
    pods: dict[str, PodView] = field(default_factory=dict)
    workers: set[str] = field(default_factory=set)
    """The pods that were added to grow an elastic job."""
    nodes: dict[str, str] = field(default_factory=dict)
    queued: dict[str, None] = field(default_factory=dict)
    """The pods that the scheduling queue has received, until they are bound."""
    shapes: list[int] = field(default_factory=list)
    """The shapes of its own pods, placed ones first."""
    own: int = 0
    """The number of its own pods, including those that a start waits for."""
    submitted: int = 0
    """The submitted size of an elastic job that may run below it, else 0. ``shapes`` keeps that length."""
    vacated: list[str] = field(default_factory=list)
    """The nodes on which pods of such a job have done their work, and others are to take over."""
    start: Start | None = None
    placed: tuple[int, Placement] | None = None
    """The result of :meth:`JobStore.placement`, with the version of the node table's structure."""
    min_size: int = 1
    saved_s: float = 0
    """Its ``done_s`` when a job policy last stopped it."""
    is_listed: bool = False
    was_interrupted: bool = False
    has_stalled: bool = False
    """Whether admitted pods of it have found no node, so that free capacity may not be all that it needs."""
    unfinished: frozenset[int] = frozenset()
    """The indexes of its pods that left without having done their work, until a replacement has. Like ``most_pods``,
    it is kept only for the log of completed jobs."""
    most_pods: int = 0
    required_labels: Labels = ()
    """The node labels last required of its pods. They also apply to new pods, such as those of a migration."""

    def shapes_at(self, size: int) -> list[int]:
        """Return the shapes of its pods at a size."""
        return self.shapes[:size] + self.shapes[:1] * (size - len(self.shapes))

    def held_back(self) -> list[PodView]:
        """List the pods that have not been admitted."""
        return [pod for uid, pod in self.pods.items() if uid not in self.nodes and uid not in self.queued]


class JobStore:
    """Groups pods into jobs. After a change to a job, add it to ``dirty``."""

    def __init__(self, capacity: Capacity, objects: Listers, *, logs_completions: bool = False) -> None:
        self.capacity = capacity
        self.completions = CompletionLog(_FIXED) if logs_completions else None
        self._succeeded: set[str] = set()
        self.fixed, self.state = np.zeros(16, _FIXED), np.zeros(16, _STATE)
        self.columns = _columns(self.fixed, self.state)
        self.texts: dict[str, dict[str, int]] = {name: {} for name in TEXT_COLUMNS}
        self.memory: dict[Hashable, tuple[FloatArray, float]] = {}
        """The policies' own columns, with their initial values."""
        self.by_slot: dict[int, Job] = {}
        self.by_pod: dict[str, Job] = {}
        self.dirty: dict[Job, None] = {}
        self.stalled: set[Job] = set()
        self.changed: set[int] = set()
        """The ids of jobs that changed since the last plan."""
        self.hidden: set[int] = set()
        """The ids of jobs that are left out of the job table."""
        self.successors: dict[str, dict[str, Successor]] = {}
        self.dependency_count = 0
        self.speed_of: Callable[[PodView, Node], float] = lambda pod, node: 1.0
        self.priorities: set[int] = set()
        self.can_grow = False
        """Whether something creates the additional pods of elastic jobs."""
        self.can_shrink = False
        """Whether elastic jobs keep their size as pods finish, which lets them run below the submitted one."""
        self.start_overhead_s = 0.0
        self._objects = objects
        self._by_key: dict[Hashable, Job] = {}
        self._absent: dict[Job, None] = {}
        self.next_id = 0
        self.ids, self._order = array("q"), array("q")
        """The ids of the jobs in the table, ascending, and their slots."""
        self._free_slots: list[int] = []

    def add(self, pod: PodView, now: int, job: Job | None = None) -> Job:
        """Add a pod to its job, which a replacement shares with the pod it replaces."""
        if job is None:
            key: Hashable = job_key(pod)
            job = self._by_key.get(key)
            if job is not None and pod.gang is None and len(job.pods) > len(job.workers):  # replicas without an index
                key, job = pod.uid, None
            job = job or self._create(key, pod, now)
        elif not pod.is_current and WORKER_OF in pod.annotations:
            job.workers.add(pod.uid)
        job.pods[pod.uid] = pod
        self.by_pod[pod.uid] = job
        if job.required_labels:
            self.capacity.required_labels[pod.uid] = job.required_labels
        self.dirty[job] = None
        return job

    def mark_succeeded(self, uid: str) -> None:
        """Note that a pod has done its work, before it is removed. The scheduler's own watch does not tell."""
        if self.completions is not None and uid in self.by_pod:
            self._succeeded.add(uid)

    def remove(self, uid: str, *, interrupted: bool, succeeded: bool = False) -> None:
        """Remove a pod that has ended or is being deleted."""
        job = self.by_pod.pop(uid)
        if self.completions is not None:
            if uid not in job.workers:
                index, succeeded = {job.pods[uid].index}, succeeded or uid in self._succeeded
                job.unfinished = job.unfinished - index if succeeded else job.unfinished | index
                job.most_pods = max(job.most_pods, len(job.pods) - len(job.workers))
            self._succeeded.discard(uid)
        del job.pods[uid]
        job.nodes.pop(uid, None)
        job.queued.pop(uid, None)
        self.capacity.required_labels.pop(uid, None)
        if uid in job.workers:
            job.workers.remove(uid)
        else:
            job.was_interrupted = interrupted
        self.dirty[job] = None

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

    def add_successor(self, predecessors: list[str], job: Successor) -> None:
        """Record a job that waits for others. Its pods may be submitted separately."""
        for name in predecessors:
            known = self.successors.setdefault(name, {})
            before = known.get(job.name, Successor(job.name, 0, 0))
            known[job.name] = Successor(job.name, max(job.estimate_s, before.estimate_s), job.pods + before.pods)
            self.dependency_count += 1

    def gang_of(self, pod: PodView) -> Job | None:
        """Find the job of a gang's pod, which may have ended."""
        return self._by_key.get((pod.namespace, pod.job))

    def _create(self, key: Hashable, pod: PodView, now: int) -> Job:
        slot = self._free_slots.pop() if self._free_slots else len(self.by_slot)
        if slot == len(self.fixed):
            self.fixed, self.state = grown(self.fixed, 2 * slot), grown(self.state, 2 * slot)
            self.columns = _columns(self.fixed, self.state)
            self.memory = {key: (grown(values, 2 * slot), first) for key, (values, first) in self.memory.items()}
        for values, initial in self.memory.values():
            values[slot] = initial
        if pod.info.spec.node_name:
            pod = PodView(pod.pod.replaced(spec=pod.spec.replaced(node_name=None)))
        curve = ScalingCurve.of(pod.annotations) if self.can_grow else None
        job = self._by_key[key] = self.by_slot[slot] = Job(key, self.next_id, slot, pod, curve)
        if curve and self.can_shrink:
            job.submitted = int(pod.annotations.get(SUBMITTED_SIZE, 0))
        self.next_id += 1
        self.priorities.add(pod.priority)
        user, tenant, queue = pod.user, pod.tenant, pod.queue
        texts = zip(self.texts.values(), (user, tenant, queue, queue or tenant or user, pod.model), strict=True)
        times = (pod.deadline_s, pod.estimated_run_s if ESTIMATED_RUN in pod.annotations else None, pod.requested_run_s)
        self.fixed[slot] = (
            job.id,
            pod.priority,
            *[codes.setdefault(text or "", len(codes)) for codes, text in texts],
            now / SECOND,
            *[inf if time is None else time for time in times],
        )
        self.state[slot] = _BLANK
        if self.start_overhead_s:
            self.columns["done_s"][slot] = -self.start_overhead_s
        return job

    def charge_restart(self, job: Job, now: int, overhead_s: float, saves_every_s: float = 0) -> None:
        """Set back the ``done_s`` of a job that stops now, by its unsaved work and the overhead of resuming."""
        state = self.state[job.slot]
        done = state["done_s"] + state["done_s_rate"] * (now - state["since"]) / SECOND
        unsaved = max(done - job.saved_s + 1e-9, 0) % saves_every_s if saves_every_s else 0  # despite rounding
        job.saved_s = max(job.saved_s, done - unsaved)
        state["done_s"] += job.saved_s - (overhead_s if job.saved_s else self.start_overhead_s) - done

    def sync(self, now: int) -> None:
        """Write the ``dirty`` jobs to the columns."""
        dirty, self.dirty = self.dirty, {}
        for job in dirty:
            self._absent.pop(job, None)
            if job.pods or job.start or job.was_interrupted:
                self._write(job, now)
            else:
                if self.completions is not None and not job.unfinished:
                    state = self.state[job.slot]
                    ran_s = state["ran_s"] + state["ran_s_rate"] * (now - state["since"]) / SECOND
                    outcome = self.capacity.shape_of(job.template), job.most_pods, now / SECOND, ran_s
                    self.completions.append((*self.fixed.item(job.slot), *outcome))
                self._drop(job)
        while len(self._absent) > _MAX_ABSENT:
            self._drop(next(iter(self._absent)))

    def _drop(self, job: Job) -> None:
        self._absent.pop(job, None)
        self.stalled.discard(job)
        self._list(job, False)
        del self._by_key[job.key], self.by_slot[job.slot]
        self._free_slots.append(job.slot)

    def _write(self, job: Job, now: int) -> None:
        capacity, pod, job.placed = self.capacity, job.template, None
        for uid in job.queued:
            if (node := capacity.table.node_of(uid)) is not None:
                job.nodes[uid] = node
            else:
                job.nodes.pop(uid, None)
        if job.start is None and len(job.pods) > len(job.workers):
            job.shapes = capacity.shapes_of([job.pods[uid] for uid in job.nodes | job.pods if uid not in job.workers])
            job.own, job.min_size = len(job.shapes), quorum(self._objects, pod)
            if job.submitted and job.own >= job.min_size:
                job.shapes, job.min_size = job.shapes_at(max(job.submitted, job.own)), pod.gang_min
        job.shapes = job.shapes or [capacity.shape_of(pod)]
        placed, pods, is_listed = len(job.nodes), len(job.shapes), bool(job.pods or job.start)
        size = placed + (len(job.start.nodes) if job.start else 0)
        max_size = max(int(pods * job.curve.multiples[-1]), size) if job.curve else pods
        admitted = len(job.nodes | job.queued) if job.queued else placed
        limit = size if pods < job.min_size else max_size
        shape, waits = capacity.mean_shape(job.shapes), is_listed and size < limit and size < pods
        # Counts by node say nothing about pods that differ, or about a job that may stay where it is.
        needed = 0 if size or shape in capacity.means else max(job.min_size, 1)
        (self.stalled.add if admitted > placed else self.stalled.discard)(job)
        since, ran, service, done, ran_rate, service_per_s, done_rate = self.state.item(job.slot)[6:13]
        elapsed = (now - since) / SECOND
        self.state[job.slot] = (
            shape, size, job.min_size, pods, max_size, limit, now,
            ran + ran_rate * elapsed, service + service_per_s * elapsed, done + done_rate * elapsed,
            placed > 0, placed and placed * service_rate(pod), job.curve.at(placed / pods) if job.curve else placed > 0,
            admitted, needed, waits, admitted > placed, job.curve is not None,
        )  # fmt: skip
        self.changed.add(job.id)
        self._list(job, is_listed)
        if not is_listed:
            self._absent[job] = None

    def _list(self, job: Job, is_listed: bool) -> None:
        """Give a job its row in the table, or take that away."""
        if is_listed != job.is_listed:
            job.is_listed, row = is_listed, bisect_left(self.ids, job.id)
            if is_listed:
                self.ids.insert(row, job.id)
                self._order.insert(row, job.slot)
            else:
                del self.ids[row], self._order[row]

    def slots(self) -> IntArray:
        """Return the slots of the present jobs in order of submission."""
        slots = np.array(self._order, dtype=np.intp)
        return slots[np.isin(self.ids, list(self.hidden), invert=True)] if self.hidden else slots

    def placement(self, job: Job) -> Placement:
        """Return where a job's pods are or are about to be."""
        if job.placed is None or job.placed[0] != self.capacity.table.structure:
            nodes = [*job.nodes.values(), *(job.start.nodes if job.start else ())]
            job.placed = self.capacity.table.structure, self.capacity.placement(nodes, job.shapes_at(len(nodes)))
        return job.placed[1]


def job_key(pod: PodView) -> tuple[str | int, ...]:
    """Identify the gang or replica that a pod belongs to. A replacement has the same key."""
    return (pod.namespace, pod.job) if pod.gang else (pod.namespace, pod.job, pod.workload, pod.index)


def service_rate(pod: PodView) -> float:
    """Return a pod's GPUs, or its cores if it requests no GPU."""
    return (pod.gpu.total_milli if pod.gpu is not None else pod.requests.get(CPU, 0)) / 1000


def _columns(*tables: AnyArray) -> dict[str, AnyArray]:
    return {name: table[name] for table in tables for name in table.dtype.names or ()}
