"""The objects with which the cluster model continues from a snapshot.

Each controller wants exactly the pods that it has, so that nothing happens but for the drain: no scaling, rollout or
deadline. A ReplicaSet acts for a controller that the snapshot or the model lacks.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Sequence
from typing import Any

from ksched.cluster.controllers.apps import stateful_pods
from ksched.cluster.controllers.config import TRACKING_FINALIZER
from ksched.objects import Job, KubeObject, Node, ObjectMeta, Pod, StatefulSet, Taint
from ksched.objects.apis.apps import ReplicaSet, UpdateStrategy
from ksched.objects.apis.batch import JobStatus
from ksched.objects.apis.devices import ResourceClaim, ResourceClaimConsumerReference
from ksched.objects.core.pod import PodTemplateSpec
from ksched.objects.core.tolerations import NO_SCHEDULE
from ksched.objects.wellknown import COMPLETION_INDEX
from ksched.runs.restored import as_running
from ksched.runs.restored_controllers import (
    member_of,
    rebuilt_controller,
    with_uid,
)
from ksched.sizing.pools.budgets import is_ready
from ksched.sizing.pools.cluster import Replica, SizedCluster
from ksched.traces.kubernetes.controllers import recorded_controllers
from ksched.traces.replaying.nodes import CORDON_TAINT
from ksched.traces.replaying.specs import priority_classes

REPLICA = "ksched.dev/replica"
"""The annotation of a pod and of its replacements that has the key of their replica."""


def model_objects(cluster: SizedCluster, kept: Sequence[Node]) -> list[KubeObject]:
    """List a cluster's objects as they are once the new nodes have joined, and all but the ``kept`` are cordoned."""
    nodes = [*kept, *map(_cordoned, cluster.removal_order(kept))]
    daemon_pods = [pod.pod for node in nodes for pod in cluster.daemon_pods[node.name]]
    pods = {replica.pod.key: recorded_pod(replica) for replica in cluster.replicas}
    claims = reserved_claims(cluster.replicas, pods)
    workloads = _with_controllers(list(pods.values()), recorded_controllers(cluster.trace))
    # Claims and controllers come first, because the other objects include idle ones of the same names.
    objects = [*claims, *workloads, *cluster.objects, *priority_classes(cluster.trace), *nodes, *daemon_pods]
    return sorted(map(with_uid, objects), key=lambda obj: isinstance(obj, Pod))


def _cordoned(node: Node) -> Node:
    taints = (*node.spec.taints, Taint(key=CORDON_TAINT, effect=NO_SCHEDULE))
    return node.replaced(spec=node.spec.replaced(unschedulable=True, taints=taints))


def recorded_pod(replica: Replica) -> Pod:
    """Return a replica's pod, on its node."""
    pod = with_uid(replica.pod.pod)
    metadata = pod.metadata.replaced(annotations=pod.metadata.annotations | {REPLICA: replica.pod.key})
    pod = pod.replaced(metadata=metadata, spec=pod.spec.replaced(node_name=replica.node))
    if replica.node is None or is_ready(replica.pod):
        return as_running(pod)
    return pod


def reserved_claims(replicas: Sequence[Replica], pods: dict[str, Pod]) -> list[ResourceClaim]:
    """List the device claims, reserved for their running pods, so that they are freed with the last of these."""
    claims: dict[str, ResourceClaim] = {}
    for replica in sorted(replicas, key=lambda replica: replica.node is None):
        pod = pods[replica.pod.key]
        for recorded in replica.claims:
            claim = claims.setdefault(recorded.key, recorded)
            if replica.node is not None:
                consumer = ResourceClaimConsumerReference(resource=Pod.PLURAL, name=pod.name, uid=pod.metadata.uid)
                status = claim.status.replaced(reserved_for=(*claim.status.reserved_for, consumer))
                claims[claim.key] = claim.replaced(status=status)
    return list(claims.values())


def _with_controllers(pods: Sequence[Pod], controllers: Sequence[KubeObject]) -> Iterator[KubeObject]:
    recorded = {(obj.KIND, obj.namespace, obj.name): obj for obj in controllers}
    members: defaultdict[tuple[Any, ...], list[Pod]] = defaultdict(list)
    for pod in pods:
        if owner := pod.metadata.controller:
            members[owner.kind, pod.namespace, owner.name].append(pod)
        else:
            yield pod
    for number, (key, own) in enumerate(members.items()):
        controller = recorded.get(key)
        template = PodTemplateSpec(spec=own[0].spec)
        if isinstance(controller, Job):
            controller = _job(controller, number, template, len(own))
            own = [_tracked(pod, index) for index, pod in enumerate(own)]
        elif isinstance(controller, StatefulSet) and _are_consecutive(controller, own):
            # It keeps the order in which it creates pods, but must not replace any for being outdated.
            strategy = UpdateStrategy(type="OnDelete")
            controller = rebuilt_controller(controller, number, template, replicas=len(own), update_strategy=strategy)
        else:
            stand_in = ReplicaSet(metadata=ObjectMeta(name=f"workload-{number}", namespace=own[0].namespace))
            controller = rebuilt_controller(stand_in, number, template, replicas=len(own))
        yield controller
        yield from (member_of(controller, pod) for pod in own)


def _tracked(pod: Pod, index: int) -> Pod:
    annotations = pod.metadata.annotations | {COMPLETION_INDEX: str(index)}
    return pod.replaced(metadata=pod.metadata.replaced(annotations=annotations, finalizers=(TRACKING_FINALIZER,)))


def _job(job: Job, number: int, template: PodTemplateSpec, pods: int) -> Any:
    """Keep a Job's failures and its rules for them. Its remaining work is that of its present ``pods``."""
    status = JobStatus(failed=job.status.failed)
    spec: dict[str, Any] = dict.fromkeys(("active_deadline_seconds", "success_policy", "managed_by", "suspend"))
    if job.spec.completions is None:  # a work queue, whose first success matters
        status = status.replaced(succeeded=job.status.succeeded)
    else:
        spec["completions"] = pods
    job = job.replaced(status=status)
    return rebuilt_controller(job, number, template, parallelism=pods, manual_selector=True, **spec)


def _are_consecutive(stateful_set: StatefulSet, pods: Sequence[Pod]) -> bool:
    first = stateful_pods.ordinals(stateful_set).start
    return {pod.name for pod in pods} == {f"{stateful_set.name}-{first + offset}" for offset in range(len(pods))}
