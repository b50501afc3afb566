"""Kueue's topology assignments: in a flavor with a topologyName, a workload gets quota only together with nodes.

The profile's topology policy chooses the nodes. Upstream: pkg/scheduler/flavorassigner/tas_flavorassigner.go and
pkg/cache/scheduler/tas_flavor_snapshot.go of kubernetes-sigs/kueue.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Callable, Hashable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from itertools import product
from typing import NamedTuple

import numpy as np

from ksched.framework import JobPlan, JobTable, NodeRequest
from ksched.objects import Node, ObjectMeta, Pod
from ksched.objects.kueue_labels import UNCONSTRAINED_TOPOLOGY
from ksched.tables import NodeView, PodView
from ksched.tables.arrays import BoolArray, Int64Array
from ksched_plugins.shares.kueue_job import KueueJob
from ksched_plugins.shares.quota import ClusterQueue, Flavor, PodSet, Workload

_Chooser = Callable[[NodeRequest], list[int]]
_Labels = tuple[tuple[str, str], ...]


class Seat(NamedTuple):
    """The capacity for one pod: the name of a node, and the pod's shape in the job plan."""

    node: str
    shape: int


class _Kind(NamedTuple):
    """What decides where a pod may run."""

    pod_set: PodSet
    choose: _Chooser
    shape: int


class _Demand(NamedTuple):
    """The pods of a workload that have no node."""

    pods: tuple[_Kind, ...]
    optional: int
    """How many of them a gang can start without."""
    near: tuple[str, ...]
    """The nodes of the pods that they join."""


class _Part(NamedTuple):
    """Pods that are placed together, on nodes with the ``labels`` of their flavors."""

    labels: _Labels
    choose: _Chooser
    shapes: list[int]


@dataclass
class _Assignment:
    """The nodes of an admitted workload."""

    seats: list[Seat] = field(default_factory=list)
    """For all its pods, so that a pod that replaces another takes its place."""
    reserved: list[Seat] = field(default_factory=list)
    """Those that no pod is bound to."""


def topology_flavors(workload: Workload) -> set[Flavor]:
    """Return those of the flavors chosen for a workload that have a topology."""
    return {flavor for flavors in workload.flavors.values() for flavor in flavors if flavor.has_topology}


class TopologyAssignments:
    """Finds nodes for workloads, and keeps them reserved from the admission until the pods are bound.

    Args:
        plan: The present plan.
        implied: Chooses the nodes of pods that ask for no topology.
        jobs: The workloads by name, which the caller keeps up to date.
        queues: Their queues.
    """

    def __init__(
        self, plan: JobPlan, implied: _Chooser, jobs: Mapping[str, KueueJob], queues: Iterable[ClusterQueue]
    ) -> None:
        self._plan, self._capacity, self._implied = plan, plan.capacity, implied
        self._by_name, self._queues = jobs, list(queues)
        self._jobs: JobTable
        self._assignments: dict[KueueJob, _Assignment] = {}
        self._touched: dict[KueueJob, None] = {}
        self._unbound: dict[KueueJob, None] = {}
        """The admitted workloads with pods that have no node, or do not exist yet."""
        self._pending: dict[KueueJob, None] = {}
        """The workloads without quota that have changed in this plan."""
        self._demands: dict[KueueJob, _Demand] = {}
        self._owned: dict[KueueJob, _Kind] = {}
        """The kind of a Job's pods, which is still needed while it has none."""
        self._free: Int64Array = np.zeros((0, 0), dtype=np.int64)
        """Less the reserved seats, int64[resources, nodes]."""
        self._present = self._offered = self._free
        """``_free`` outside of dry runs, and when the pending workloads were last known not to fit."""
        self._nodes: list[Node] = []
        self._nodes_changed = self._may_explain_again = False
        self._labelled: dict[_Labels, BoolArray] = {}
        self._occupied: dict[Workload, Sequence[Seat]] = {}
        self._obstacles: dict[Hashable, str | None] = {}
        """Valid until the next update."""
        self._lasting: dict[_Demand, str | None] = {}
        """Valid until the nodes change."""
        self._seatless: set[str] = set()

    @classmethod
    def of(
        cls, plan: JobPlan, jobs: Mapping[str, KueueJob], queues: Iterable[ClusterQueue]
    ) -> TopologyAssignments | None:
        """Return None if the profile has no topology policy."""
        pod = PodView(Pod(metadata=ObjectMeta(name="implied", annotations={UNCONSTRAINED_TOPOLOGY: "true"})))
        implied = plan.node_chooser([pod], 1)
        return None if implied is None else cls(plan, implied, jobs, queues)

    # -- following the cluster ------------------------------------------------------------------------------

    def touch(self, job: KueueJob) -> None:
        """Note that a workload's pods have changed, or that it is gone."""
        self._touched[job] = None

    def update(self, plan: JobPlan, jobs: JobTable) -> list[KueueJob]:
        """Count the free capacity, and return the workloads that have not started and no longer have nodes."""
        self._plan, self._jobs = plan, jobs
        if (nodes := NodeView(self._capacity.table).objects) != self._nodes:
            self._nodes, self._nodes_changed, self._may_explain_again = nodes, True, True
            self._labelled.clear()
            self._lasting.clear()
        self._obstacles.clear()
        touched, self._touched, self._unbound = self._unbound | self._touched, {}, {}
        for job in touched:
            self._demands.pop(job, None)
            if self._by_name.get(job.workload.name) is not job:
                self._assignments.pop(job, None)
                self._owned.pop(job, None)
            elif job.has_quota and topology_flavors(job.workload):
                self._unbound[job] = None
            elif not job.is_admitted:
                self._pending[job] = None
            elif job in self._assignments:
                self._assignments[job].reserved = []
        self._free = self._capacity.free()
        displaced = [job for job in self._unbound if not self._keep_seats(job)]
        lost = [job for job in displaced if not self._find_seats(job) and not self._has_started(job)]
        self._present = self._free.copy()
        return lost

    def _keep_seats(self, job: KueueJob) -> bool:
        """Reserve a workload's earlier seats for its unbound pods, and return whether they are all still free."""
        assignment, bound = self._assignments.setdefault(job, _Assignment()), self._bound(job)
        wanted = Counter(shape for part in _parts(self._demand(job), job.workload.flavors) for shape in part.shapes)
        kept = []
        for seat in (Counter(assignment.seats) - Counter(bound)).elements():
            if wanted[seat.shape]:
                wanted[seat.shape] -= 1
                kept.append(seat)
        is_kept = not wanted.total() and (not kept or self.are_free(kept))
        assignment.reserved = kept if is_kept else []
        assignment.seats = bound + assignment.reserved
        self.occupy(assignment.reserved)
        return is_kept

    def _find_seats(self, job: KueueJob) -> bool:
        assignment, seats = self._assignments[job], self.find(job.workload)
        assignment.reserved = seats or []
        assignment.seats += assignment.reserved
        self.occupy(assignment.reserved)
        return seats is not None

    def _has_started(self, job: KueueJob) -> bool:
        rows, jobs = job.rows(self._jobs), self._jobs
        return bool(self._assignments[job].seats or (jobs.running[rows] | jobs.stalled[rows]).any())

    def has_more_capacity(self) -> bool:
        """Return whether the nodes have changed, or some have more free, since the last call."""
        before, self._offered = self._offered, self._present
        has_changed, self._nodes_changed = self._nodes_changed, False
        return has_changed or before.shape != self._present.shape or bool((self._present > before).any())

    def apply(self) -> list[int]:
        """Pass the reserved nodes on to the plan, and return the rows whose reason for waiting may have changed."""
        jobs, index, affected = self._jobs, self._capacity.table.index, list[int]()
        for job in self._by_name.values() if self._may_explain_again else self._pending:
            if not job.is_admitted and topology_flavors(job.workload):
                affected += job.rows(jobs)
        for row in affected:
            self._plan.assign_nodes(row, ())
        self._may_explain_again, self._pending = False, {}
        self._seatless.clear()
        for job in self._unbound:
            nodes: dict[int, list[int]] = defaultdict(list)
            for seat in reversed(self._assignments[job].reserved):
                nodes[seat.shape].append(index[seat.node])
            for row, pods in self._unbound_pods(job):
                seated = {pod.uid: left.pop() for pod in pods if (left := nodes[self._shape(pod)])}
                self._seatless.update(pod.uid for pod in pods if pod.uid not in seated)
                assigned = [*jobs.nodes(row).tolist(), *seated.values()]
                is_usable = seated and jobs.min_size[row] <= len(assigned) <= jobs.pods[row]
                self._plan.assign_nodes(row, assigned if is_usable else ())
                affected.append(row)
        self._unbound = {job: None for job in self._unbound if self._demand(job).pods or self._unbound_pods(job)}
        return affected

    # -- admission ------------------------------------------------------------------------------------------

    @contextmanager
    def following_quota(self) -> Iterator[None]:
        """Let workloads take and free their nodes whenever their queues charge and release them."""
        for queue in self._queues:
            queue.on_charge = self._charge
        try:
            yield
        finally:
            self._occupied.clear()
            for queue in self._queues:
                queue.on_charge = None

    def _charge(self, workload: Workload, sign: int) -> None:
        if workload not in self._occupied:
            job = self._by_name[workload.name]
            self._occupied[workload] = self._bound(job) + self._assignments.get(job, _Assignment()).reserved
        self.occupy(self._occupied[workload], sign)

    def assign(self, workload: Workload, seats: Sequence[Seat]) -> None:
        """Give seats to a workload that is about to be admitted."""
        job = self._by_name[workload.name]
        self._assignments[job] = _Assignment(list(seats), list(seats))
        self.touch(job)

    def occupy(self, seats: Sequence[Seat], sign: int = 1) -> None:
        """Take seats from the free capacity, or return them with ``sign`` -1."""
        placement = self._capacity.placement([seat.node for seat in seats], [seat.shape for seat in seats])
        self._capacity.add(self._free, placement, -sign)

    def are_free(self, seats: Sequence[Seat]) -> bool:
        """Return whether the nodes of some seats exist, admit their pods and have the capacity."""
        capacity = self._capacity
        rows, shapes = placement = capacity.placement([seat.node for seat in seats], [seat.shape for seat in seats])
        if -1 in rows or not all(capacity.eligible(shape)[row] for row, shape in set(zip(rows, shapes, strict=True))):
            return False
        left = self._free.copy()
        capacity.add(left, placement, -1)
        return bool(((left >= 0) | (left == self._free)).all())

    def demand(self, workload: Workload) -> Hashable:
        """Return a value that workloads share if they need the same nodes."""
        return self._demand(self._by_name[workload.name])

    def find(self, workload: Workload, *, empty: bool = False) -> list[Seat] | None:
        """Return seats for a workload's unbound pods in its flavors, now or in an ``empty`` cluster; else None."""
        demand = self._demand(self._by_name[workload.name])
        free = self._capacity.free_with_devices(empty=True) if empty else self._free_with_devices()
        seats: list[Seat] = []
        for part in _parts(demand, workload.flavors):
            if not (rows := self._place(part, demand, free)):
                return None
            names = [self._capacity.table.node_names[row] for row in rows]
            self._capacity.add(free, self._capacity.place_in(free, rows, part.shapes[: len(rows)]), -1)
            seats += map(Seat, names, part.shapes)
        return seats

    def _free_with_devices(self) -> Int64Array:
        """Return the free capacity. Seats name no devices, so those of a node that victims leave count as free."""
        capacity = self._capacity
        if not capacity.shares_gpus:
            return self._free.copy()
        vacated = self._present.shape == self._free.shape and self._free[0] > self._present[0]
        amounts = np.where(vacated, capacity.free_with_devices(empty=True), capacity.free_with_devices())
        amounts[: len(self._free)] = self._free
        return amounts

    def _place(self, part: _Part, demand: _Demand, free: Int64Array) -> list[int]:
        capacity, least, limits = self._capacity, max(len(part.shapes) - demand.optional, 1), self._limits(part)
        if not capacity.table.n or len(capacity.fit(part.shapes, free, limits, least)) < least:
            return []
        near = [capacity.table.index.get(name, -1) for name in demand.near]
        rows = part.choose(NodeRequest(capacity, least, near, part.shapes, free, limits))
        return rows if len(rows) >= least else []

    def _limits(self, part: _Part) -> Int64Array:
        if part.labels not in self._labelled:
            wanted = set(part.labels)
            self._labelled[part.labels] = np.array([wanted <= one.metadata.labels.items() for one in self._nodes], bool)
        return self._labelled[part.labels].astype(np.int64) * len(part.shapes)

    # -- pods -----------------------------------------------------------------------------------------------

    def _shape(self, pod: PodView) -> int:
        return self._capacity.shape_of(pod, with_labels=False)

    def _bound(self, job: KueueJob) -> list[Seat]:
        node_of = self._capacity.table.node_of
        return [Seat(node, self._shape(pod)) for uid, pod in job.views.items() if (node := node_of(uid)) is not None]

    def _unbound_pods(self, job: KueueJob) -> list[tuple[int, list[PodView]]]:
        """List the rows in which a workload has pods without a node, each with those pods."""
        jobs, node_of = self._jobs, self._capacity.table.node_of
        found = (
            (row, [pod for pod in jobs.members(row) if pod.uid in job.pods and node_of(pod.uid) is None])
            for row in job.rows(jobs)
        )
        return [(row, pods) for row, pods in found if pods]

    def _demand(self, job: KueueJob) -> _Demand:
        if job not in self._demands:
            jobs, bound, kinds, optional = self._jobs, self._bound(job), list[_Kind](), 0
            near = [seat.node for seat in bound]
            for row, pods in self._unbound_pods(job):
                members = jobs.members(row)
                choose = self._plan.node_chooser([jobs.pod(row), *members], jobs.pods.item(row)) or self._implied
                kinds += [_Kind(job.pod_sets.get(pod.uid, job.owned), choose, self._shape(pod)) for pod in pods]
                others = [self._capacity.table.node_of(pod.uid) for pod in members if pod.uid not in job.pods]
                near += filter(None, others)
                optional += max(min(len(members) - jobs.min_size.item(row), len(pods) - 1), 0)
            if job.owner is not None:
                if kinds:
                    self._owned[job] = kinds[0]
                kinds = [self._owned[job]] * (job.size - len(bound)) if job in self._owned else []
            self._demands[job] = _Demand(tuple(kinds), optional, tuple(near))
        return self._demands[job]

    # -- reasons --------------------------------------------------------------------------------------------

    def pod_obstacle(self, job: KueueJob, pod: PodView) -> str | None:
        """Return why a pod of an admitted workload waits. A gang needs no seats to stay in its domain."""
        if pod.uid not in self._seatless or pod.gang is not None:
            return None
        flavors = job.workload.flavors[job.pod_sets.get(pod.uid, job.owned)]
        needs_seat = any(flavor.has_topology for flavor in flavors)
        return "waiting for free capacity in the topology domain of its workload" if needs_seat else None

    def lasting_obstacle(self, job: KueueJob) -> str | None:
        """Return why a pending workload has no nodes in any of its flavors, even in an empty cluster."""
        if ("lasting", job) not in self._obstacles:
            if (demand := self._demand(job)) not in self._lasting:
                self._lasting[demand] = next(filter(None, self._lasting_obstacles(demand)), None)
            self._obstacles["lasting", job] = self._lasting[demand]
        return self._obstacles["lasting", job]

    def _lasting_obstacles(self, demand: _Demand) -> Iterator[str | None]:
        for pod_set in dict.fromkeys(kind.pod_set for kind in demand.pods):
            texts = [
                next(filter(None, (self._misfit(part, demand) for part in _parts(demand, {pod_set: flavors}))), "")
                for flavors in product(*pod_set.flavors)
            ]
            yield "; ".join(dict.fromkeys(texts)) if all(texts) else None

    def _misfit(self, part: _Part, demand: _Demand) -> str | None:
        capacity, limits = self._capacity, self._limits(part)
        empty = capacity.free_with_devices(empty=True)
        shapes = part.shapes[: max(len(part.shapes) - demand.optional, 1)]
        if self._place(part, demand, empty):
            return None
        if len(capacity.fit(shapes, empty, limits)) < len(shapes):
            return f"even in an empty cluster, {capacity.shortage(shapes, empty, limits, part.labels)}"
        if self._place(part._replace(choose=self._implied), demand._replace(near=()), empty):
            return self._with_exclusions("no topology domain could hold all its pods, even if it were empty", part)
        return self._with_exclusions("too few of its nodes have the labels of all levels of the Topology", part)

    def present_obstacle(self, job: KueueJob) -> str | None:
        """Return a reason if the free capacity does not suffice for a pending workload."""
        if ("present", job) not in self._obstacles:
            parts, text = _parts(self._demand(job), job.workload.flavors), None
            if parts and self.find(job.workload) is None:
                text = self._with_exclusions("no topology domain has enough free capacity", parts[0])
            self._obstacles["present", job] = text
        return self._obstacles["present", job]

    def _with_exclusions(self, text: str, part: _Part) -> str:
        excluded = self._capacity.exclusions(part.shapes[0], part.labels)
        return f"{text}; {excluded}" if excluded else text


def _parts(demand: _Demand, flavors: Mapping[PodSet, Sequence[Flavor]]) -> list[_Part]:
    """Group the pods that have a flavor with a topology by their flavors and what they ask of the topology."""
    shapes: dict[tuple[_Labels, _Chooser], list[int]] = defaultdict(list)
    for (pod_set, choose, shape), count in Counter(demand.pods).items():
        if any(flavor.has_topology for flavor in flavors.get(pod_set, ())):
            labels = tuple(sorted({label for flavor in flavors[pod_set] for label in flavor.labels.items()}))
            shapes[labels, choose] += [shape] * count
    return [_Part(labels, choose, own) for (labels, choose), own in shapes.items()]
