"""Count how many of a workload's missing replicas fit, and show gang plugins the other members of a pod's gang."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator

from ksched.common.nouns import count
from ksched.framework.explain.obstacles import first
from ksched.framework.framework import Framework
from ksched.framework.gangs import tracked_gang
from ksched.inspection.manifests.objects import Manifests
from ksched.inspection.manifests.target import Target
from ksched.objects import KubeObject, LabelSelectorMatcher, Pod
from ksched.objects.apis.apps import Deployment, ReplicaSet, ReplicationController, StatefulSet
from ksched.objects.apis.batch import JOB_NAME_LABEL, CronJob, Job
from ksched.objects.wellknown import FINISHED
from ksched.tables import PodView

_MOST = 500
"""Maximum number of replicas to try."""


def find_replicas(given: Manifests, framework: Framework, pod: PodView, workload: KubeObject) -> Iterator[str]:
    """Describe a workload that lacks several replicas or creates none. The table is left unchanged."""
    if isinstance(workload, Job | CronJob) and workload.spec.suspend:
        yield f"{workload.KIND} {workload.name} is suspended (spec.suspend): it creates no pods until that is false"
        return
    wanted = _wanted(workload)
    if wanted == 0:
        yield f"{workload.KIND} {workload.name} requests no pods: spec.replicas or spec.parallelism is 0"
    if not wanted:
        return
    running = sum(bool(other.spec.node_name) for other in _own(given, workload))
    lacking = min(wanted - running, _MOST)
    have = f"{running} of {count(wanted, 'pod')} have a node"
    if lacking < 2:
        if lacking == 1 < wanted:
            yield have
        return
    nodes, message = _fill(framework, pod, lacking)
    if len(nodes) == lacking:
        yield f"{have}; there is capacity for the other {lacking}"
    else:
        where = ", ".join(f"{number} on {node}" for node, number in Counter(nodes).items())
        places = f" ({first(where.split(', '))})" if nodes else ""
        yield f"{have}; there is capacity for {len(nodes)} more{places}, then {message}"


def missing_replicas(given: Manifests, workload: KubeObject) -> int:
    """Return how many pods a workload has yet to create."""
    wanted = _wanted(workload)
    return wanted - sum(1 for _ in _own(given, workload)) if wanted else 0


def _wanted(workload: KubeObject) -> int | None:
    if isinstance(workload, Job):
        left = (workload.spec.completions or _MOST) - (workload.status.succeeded or 0)
        parallelism = workload.spec.parallelism
        return min(1 if parallelism is None else parallelism, left)
    if isinstance(workload, Deployment | StatefulSet | ReplicaSet | ReplicationController):
        return 1 if workload.spec.replicas is None else workload.spec.replicas
    return None


def _own(given: Manifests, workload: KubeObject) -> Iterator[Pod]:
    """Return the pods that the workload selects."""
    if isinstance(workload, Job):
        matcher = LabelSelectorMatcher({JOB_NAME_LABEL: workload.name})
    else:
        assert isinstance(workload, Deployment | StatefulSet | ReplicaSet | ReplicationController)
        matcher = LabelSelectorMatcher(workload.spec.selector)
    for pod in given.every(Pod):
        mine = pod.namespace == workload.namespace and matcher.matches(pod.metadata.labels)
        if mine and pod.status.phase not in FINISHED:
            yield pod


def _fill(framework: Framework, pod: PodView, number: int) -> tuple[list[str], str]:
    """Place replicas until one fails; return their nodes and the failure."""
    placed: list[tuple[PodView, str]] = []
    message = ""
    try:
        for index in range(number):
            meta = pod.pod.metadata.replaced(name=f"{pod.name}-{index}", uid=None)
            copy = PodView(pod.pod.replaced(metadata=meta))
            decision = framework.schedule(copy)
            if decision.node is None:
                message = decision.message()
                break
            framework.table.add_pod(copy, decision.node)
            placed.append((copy, decision.node))
    finally:
        for copy, _ in placed:
            framework.table.remove_pod(copy.uid)
    return [node for _, node in placed], message


def add_gang(given: Manifests, framework: Framework, target: Target, pod: PodView) -> tuple[str, ...]:
    """Enqueue the pod with its gang, including pods that its workload has yet to create. Return any warning."""
    name = tracked_gang(pod.pod)
    if name is None:
        return ()
    if not framework.permits:
        return (f"the gang {name} is ignored: pass a --profile that enables Coscheduling",)
    for member in (pod, *_others(given, target, pod)):
        framework.objects.gangs.put(member)
        if not member.spec.node_name:
            framework.pre_enqueue(member)
    return ()


def _others(given: Manifests, target: Target, pod: PodView) -> Iterator[PodView]:
    for other in given.every(Pod):
        is_member = other.namespace == pod.pod.namespace and tracked_gang(other) == tracked_gang(pod.pod)
        if is_member and other.status.phase not in FINISHED and other.key not in (pod.key, *target.instead_of):
            is_alike = other.spec.containers == pod.spec.containers and not other.spec.node_name
            yield PodView(other.replaced(spec=pod.spec) if is_alike else other)
    for index in range(1, 0 if target.workload is None else missing_replicas(given, target.workload)):
        yield PodView(pod.pod.replaced(metadata=pod.pod.metadata.replaced(name=f"{pod.name}+{index}", uid=None)))
