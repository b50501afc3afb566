"""Cluster invariants: safety under any fault, and convergence once faults have ended.

Each invariant takes a record and yields a message per violation. Its docstring states the property.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterator
from itertools import combinations, pairwise
from typing import Any

from ksched.cluster.apiserver.registry import RESOURCES
from ksched.cluster.controllers.apps.daemon_pods import target
from ksched.cluster.controllers.common.pods import ready_since
from ksched.cluster.controllers.jobs.tracking import finished_condition, is_tracked
from ksched.framework import SchedulerCache
from ksched.objects.apis.apps import DaemonSet, Deployment, ReplicaSet, StatefulSet
from ksched.objects.apis.batch import Job
from ksched.objects.core.node import Node
from ksched.objects.core.pod import Pod
from ksched.objects.core.tolerations import NO_EXECUTE, NO_SCHEDULE, find_untolerated
from ksched.objects.daemons import DaemonNodes
from ksched.objects.machinery.meta import KubeObject
from ksched.objects.resources import allocatable_amounts, pod_requests
from ksched.objects.wellknown import FAILED, FINISHED, RUNNING, SUCCEEDED
from ksched.tables import NodeTable
from ksched.testing.verify.cluster_record import Record
from ksched.testing.verify.swarm import Violation

Broken = Iterator[str]
Invariant = Callable[[Record], Broken]


def check(record: Record) -> None:
    """Raise Violation for the first invariant that does not hold."""
    for invariant in INVARIANTS:
        broken = list(invariant(record))
        if broken:
            raise Violation(name_of(invariant), "; ".join(broken[:3]))


def name_of(invariant: Invariant) -> str:
    """Return the invariant's name in reports."""
    return invariant.__name__.replace("_", " ")


# -- safety -------------------------------------------------------------------------------------------------


def bound_once(record: Record) -> Broken:
    """Check that a pod that has a node keeps it."""
    for history in record.lives(Pod):
        for before, after in pairwise(version.value for version in history if version.value is not None):
            if before.spec.node_name and after.spec.node_name != before.spec.node_name:
                yield f"{after.key} was bound to {before.spec.node_name} and then to {after.spec.node_name}"


def ended_for_good(record: Record) -> Broken:
    """Check that a terminal pod phase never changes."""
    for history in record.lives(Pod):
        for before, after in pairwise(version.value for version in history if version.value is not None):
            if before.status.phase in FINISHED and after.status.phase != before.status.phase:
                yield f"{after.key} was {before.status.phase} and then {after.status.phase}"


def within_capacity(record: Record) -> Broken:
    """Check that the requests of running pods never exceed their node's allocatable."""
    nodes = {history[0].value.name: allocatable_amounts(history[0].value.status) for history in record.lives(Node)}
    for ran in record.ran:
        peers = [other for other in record.ran if other.node == ran.node and other.first <= ran.first <= other.last]
        used = sum((Counter(pod_requests(other.pod.spec)) for other in peers), Counter[str]())
        for resource, amount in used.items():
            if amount > nodes[ran.node].get(resource, 0):
                pods = ", ".join(other.pod.key for other in peers)
                yield f"{pods} ran together on {ran.node} and ask for {amount} {resource}"


def one_pod_an_identity(record: Record) -> Broken:
    """Check that two StatefulSet pods with the same name never run at once."""
    for one, other in combinations(record.ran, 2):
        owner = one.pod.metadata.controller
        is_stateful = owner is not None and owner.kind == StatefulSet.KIND
        if is_stateful and one.pod.key == other.pod.key and one.overlaps(other):
            yield f"{one.pod.key} ran on {one.node} and on {other.node} at once"


def acknowledged_writes_are_there(record: Record) -> Broken:
    """Check that every acknowledged write was stored in etcd as acknowledged."""
    for ack in record.acknowledgements:
        meta = ack.result.metadata
        versions = record.versions.get(RESOURCES[type(ack.result)].key(meta.namespace, meta.name), [])
        if ack.verb == "delete":  # the response is the last state, so check only the deletion
            gone = [v.time for v in versions if v.value is None or v.value.metadata.deletion_timestamp]
            found = any(time <= ack.time for time in gone)
        else:
            found = any(v.revision == int(meta.resource_version or 0) and v.value == ack.result for v in versions)
        if not found:
            yield f"a client was told of {ack.verb} {type(ack.result).KIND} {ack.result.key}, which etcd never had"


def nobody_goes_back_in_time(record: Record) -> Broken:
    """Check that each component sees an object's versions in order, and none twice."""
    yield from record.spy.steps_back


# -- convergence after faults have ended --------------------------------------------------------------------


def everybody_knows_what_there_is(record: Record) -> Broken:
    """Check that every informer cache matches etcd."""
    for informer in record.spy.informers.values():
        if informer.stopped:
            continue
        existing = {(obj.namespace, obj.name): obj for obj in record.now(informer.cls)}
        wanted = {key: _version(obj) for key, obj in existing.items() if informer._selection.matches(obj)}
        known = {key: _version(obj) for key, obj in informer.store.items()}
        if known != wanted:
            differing = sorted(key for key, _ in known.items() ^ wanted.items())
            yield f"{informer._client.user} is wrong about {informer.cls.KIND} {differing[0]}"


def _version(obj: KubeObject) -> tuple[str | None, str | None]:
    return obj.metadata.uid, obj.metadata.resource_version


def schedulers_count_right(record: Record) -> Broken:
    """Check that every scheduler cache matches one rebuilt from etcd."""
    for number, scheduler in enumerate(record.cluster.schedulers):
        fresh = SchedulerCache()
        for node in record.now(Node):
            fresh.add_node(node)
        for pod in _held(record):
            if pod.spec.node_name:
                fresh.add_pod(pod)
        cached, actual = _counted(scheduler.cache.table), _counted(fresh.table)
        for name in cached.keys() | actual.keys():
            if cached.get(name) != actual.get(name):
                yield f"scheduler {number} believes {cached.get(name)} of {name}, not {actual.get(name)}"


def _counted(table: NodeTable) -> dict[str, tuple[dict[str, int], list[str]]]:
    """Return requested resources and pod uids by node."""
    found = {}
    for name, row in table.index.items():
        amounts = {resource: int(table.requested[table.resource_row(resource), row]) for resource in ("cpu", "memory")}
        found[name] = amounts, sorted(placed.pod.uid for placed in table.pods_on(name))
    return found


def _held(record: Record) -> list[Pod]:
    """Return the pods that have not ended."""
    return [pod for pod in record.now(Pod) if pod.status.phase not in FINISHED]


def no_pod_is_forgotten(record: Record) -> Broken:
    """Check that every unassigned pod is in a scheduler's queue and fits no node."""
    for pod in _held(record):
        if pod.spec.node_name:
            continue
        if all(scheduler.queue.find(pod.metadata.uid) is None for scheduler in record.cluster.schedulers):
            yield f"{pod.key} is in no queue"
        for node in record.now(Node):
            if _fits(record, node, pod):
                yield f"{pod.key} waits although there is room on {node.name}"


def _fits(record: Record, node: Node, pod: Pod) -> bool:
    if target(pod) not in (None, node.name) or node.spec.unschedulable:
        return False
    if find_untolerated(node.spec.taints, pod.spec.tolerations, (NO_SCHEDULE, NO_EXECUTE)) is not None:
        return False
    existing = [p for p in _held(record) if p.spec.node_name == node.name]
    used = sum((Counter(pod_requests(p.spec)) for p in (*existing, pod)), Counter[str]())
    capacity = allocatable_amounts(node.status)
    return all(amount <= capacity.get(resource, 0) for resource, amount in used.items())


def what_runs_is_known(record: Record) -> Broken:
    """Check that containers run for the pods that etcd says are running, and for no others."""
    reported = {pod.metadata.uid or "": pod for pod in record.now(Pod) if pod.status.phase == RUNNING}
    real = {pod.metadata.uid or "": pod for pod in record.spy.running()}
    for uid in sorted(real.keys() - reported.keys()):
        yield f"{real[uid].key} runs on {real[uid].spec.node_name}, and nobody knows"
    for uid in sorted(reported.keys() - real.keys()):
        yield f"{reported[uid].key} is said to run on {reported[uid].spec.node_name}, and does not"


def nodes_get_back_what_pods_held(record: Record) -> Broken:
    """Check that a kubelet's allocated resources equal the requests of its pods."""
    for name, kubelet in record.cluster.kubelets.by_node.items():
        existing = [pod for pod in _held(record) if pod.spec.node_name == name]
        used = sum((Counter(pod_requests(pod.spec)) for pod in existing), Counter[str]())
        held = {resource: amount for resource, amount in kubelet.capacity.used.items() if amount}
        if held != dict(+used):
            yield f"the kubelet of {name} counts {held}, and its pods ask for {dict(+used)}"


def nothing_is_left_behind(record: Record) -> Broken:
    """Check that deletions complete, and dependents of deleted owners are garbage collected."""
    kinds = (Node, Pod, ReplicaSet, Deployment, StatefulSet, DaemonSet, Job)
    existing: list[Any] = [obj for kind in kinds for obj in record.now(kind)]
    uids = {obj.metadata.uid for obj in existing}
    for obj in existing:
        if obj.metadata.deletion_timestamp is not None:
            yield f"{obj.KIND} {obj.key} is being deleted for ever"
        if obj.metadata.owner_references and not any(owner.uid in uids for owner in obj.metadata.owner_references):
            yield f"{obj.KIND} {obj.key} has outlived its owner"


def workloads_are_what_they_should_be(record: Record) -> Broken:
    """Check that Deployments, StatefulSets and DaemonSets have and report all pods updated and available.

    Workloads with an unscheduled pod are exempt.

    """
    kinds: tuple[type[Any], ...] = (Deployment, StatefulSet, DaemonSet)
    for kind in kinds:
        for obj in record.now(kind):
            selected = obj.spec.selector.match_labels.items()
            pods = [pod for pod in _held(record) if selected <= pod.metadata.labels.items()]
            if any(not pod.spec.node_name for pod in pods):
                continue
            wanted = _wanted(record, obj)
            images = [pod.spec.containers[0].image for pod in pods]
            image = obj.spec.template.spec.containers[0].image
            if images != [image] * wanted or any(ready_since(pod) is None for pod in pods):
                yield f"{obj.KIND} {obj.key} wants {wanted} pods of {image} and has {images}"
            if _reported_replicas(obj.status) != (wanted, wanted, wanted):
                yield f"{obj.KIND} {obj.key} wants {wanted} pods and says {_reported_replicas(obj.status)}"


def _wanted(record: Record, obj: Any) -> int:
    if isinstance(obj, DaemonSet):
        return sum(DaemonNodes(obj.spec.template.spec).on(node)[0] for node in record.now(Node))
    return 1 if obj.spec.replicas is None else obj.spec.replicas


def _reported_replicas(status: Any) -> tuple[int, int, int]:
    """Return the total, updated and available replica counts."""
    if hasattr(status, "current_number_scheduled"):
        found = status.current_number_scheduled, status.updated_number_scheduled, status.number_available
    else:
        found = status.replicas, status.updated_replicas, status.available_replicas
    return found[0] or 0, found[1] or 0, found[2] or 0


def jobs_end(record: Record) -> Broken:
    """Check that every Job is complete, unless one of its pods is unscheduled."""
    for job in record.now(Job):
        waiting = [pod for pod in record.now(Pod) if _is_of(job, pod) and not pod.spec.node_name]
        if finished_condition(job) is None and not waiting:
            yield f"Job {job.key} has not ended: {job.status.to_dict()}"


def pods_of_jobs_are_counted_once(record: Record) -> Broken:
    """Check that a finished Job has counted each pod that ended before it exactly once, under its final phase."""
    for history in record.lives(Job):
        job = history[-1].value
        if job is None or finished_condition(job) is None:
            continue
        end = next(version.revision for version in history if version.value.status.conditions)
        released = list(_released(record, job))
        for phase, counted in ((SUCCEEDED, job.status.succeeded or 0), (FAILED, job.status.failed or 0)):
            least = sum(was == phase and at < end for at, was in released)
            # A terminating pod counts as failed immediately, unless the Job deletes it as surplus.
            most = sum(was in (phase, None) for _, was in released)
            if not least <= counted <= most:
                yield f"Job {job.key} has counted {counted} pods as {phase}, not {least} to {most}"


def _released(record: Record, job: Job) -> Iterator[tuple[int, str | None]]:
    """Yield, for each pod of a Job, the revision at which tracking ended and its phase at that time.

    None: it still ran, or was being deleted.
    """
    for history in record.lives(Pod):
        if _is_of(job, history[0].value):
            for before, after in pairwise(history):
                pod = before.value
                if is_tracked(pod) and (after.value is None or not is_tracked(after.value)):
                    has_ended = pod.status.phase in FINISHED and pod.metadata.deletion_timestamp is None
                    yield after.revision, pod.status.phase if has_ended else None


def _is_of(job: Job, pod: Pod) -> bool:
    return pod.metadata.controller is not None and pod.metadata.controller.uid == job.metadata.uid


INVARIANTS: tuple[Invariant, ...] = (
    bound_once,
    ended_for_good,
    within_capacity,
    one_pod_an_identity,
    acknowledged_writes_are_there,
    nobody_goes_back_in_time,
    everybody_knows_what_there_is,
    schedulers_count_right,
    no_pod_is_forgotten,
    what_runs_is_known,
    nodes_get_back_what_pods_held,
    nothing_is_left_behind,
    workloads_are_what_they_should_be,
    jobs_end,
    pods_of_jobs_are_counted_once,
)
