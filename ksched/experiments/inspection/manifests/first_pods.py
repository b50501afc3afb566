"""Admit the bare Pods in manifests, and those that their workloads would have on an empty cluster, all pending."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import replace
from itertools import islice
from typing import Any, NamedTuple

from ksched.cluster.apiserver.admission.dry_run import with_status
from ksched.cluster.controllers.apps import daemon_pods, stateful_pods
from ksched.cluster.controllers.apps.revisions import template_hash
from ksched.cluster.quota import total_usage
from ksched.common import limits
from ksched.errors import InputError
from ksched.experiments.inspection.manifests.admission import admit, settle, settle_ephemeral
from ksched.experiments.inspection.manifests.objects import Manifests
from ksched.experiments.inspection.manifests.queues import Queues, Submission, apply_queues, names_queue
from ksched.experiments.inspection.manifests.target import WORKLOADS, PodToExplain, next_pod, stateful_pod, wanted_pods
from ksched.objects import KubeObject, LabelSelectorMatcher, Namespace, Node, Pod, PriorityClass, default
from ksched.objects.apis.apps import DaemonSet, StatefulSet
from ksched.objects.apis.batch import CronJob, Job
from ksched.objects.apis.scheduling import with_priority
from ksched.objects.core.limits import OF_ADMISSION, ResourceQuota
from ksched.objects.daemons import DaemonNodes
from ksched.objects.wellknown import FINISHED

READ_BY_ADMISSION: tuple[type[KubeObject], ...] = (*OF_ADMISSION, PriorityClass, Namespace)


class Applied(NamedTuple):
    """The objects with the pods that are admitted, the outcome for each workload and bare Pod, and Kueue's warnings."""

    objects: list[KubeObject]
    submissions: list[Submission]
    warnings: list[str]


def with_first_pods(objects: Sequence[KubeObject], where: str, queues: Queues = ()) -> Applied | None:
    """Apply manifests to an empty cluster; None if there is neither a pod to create nor a rule to check.

    Bare Pods get quota first, since they wait for no controller. Within both groups, the order of ``objects`` decides.

    Raises:
        InputError: An object is invalid, or there are too many replicas.
    """
    pods = [obj for obj in objects if isinstance(obj, Pod)]
    workloads = list(_without_pods(objects, pods))
    if not (workloads or queues or any(isinstance(obj, READ_BY_ADMISSION) for obj in objects)):
        return None
    limits.PODS.check(sum(wanted_pods(workload) or 0 for workload in workloads), where)
    # Pods stay outside the index, since each admission would go through all of them.
    given = Manifests(sorted((obj for obj in objects if not isinstance(obj, Pod)), key=lambda obj: obj.key))
    for quota in given.every(ResourceQuota):
        unused = quota.replaced(status=quota.status.replaced(used={}))  # an exported one counts the former pods
        given.put([with_status(unused, ())])
    settle(given)

    # A Job that Kueue holds has no pods, and so takes nothing of a ResourceQuota.
    held = _held_jobs(objects, where, queues)
    unlimited = Manifests([obj for obj in given if not isinstance(obj, ResourceQuota)]) if held else given
    submissions = [_submit_pod(given, pod) for pod in pods if pod.status.phase not in FINISHED]
    taken = {default(pod).key for pod in pods}
    reserved = _stateful_keys(workloads)
    for written in workloads:
        workload = given.get(type(written), default(written).key)
        assert workload is not None
        limits.REPLICAS.check(wanted_pods(workload) or 0, f"{where}: {workload.KIND} {workload.key}")
        holding = held.get(workload.key) if isinstance(workload, Job) else None
        if holding is None:
            submissions.append(_submit_workload(given, workload, taken, reserved, queues))
        elif holding.pods:  # it is admitted in part
            submissions.append(_submit_workload(given, workload, taken, reserved, queues, len(holding.pods)))
        else:  # it keeps its place in Kueue's queue
            submissions.append(_submit_workload(unlimited, workload, taken, reserved, queues))
    try:
        warnings = apply_queues(submissions, queues, given.every(Namespace))
    except InputError as error:
        warnings = [f"Kueue's quotas are left out: {error.message}"]
    for submission in submissions:
        if isinstance(submission.source, Job) and (holding := held.get(submission.source.key)):
            submission.pods = submission.pods[: len(holding.pods)]
            submission.hold = holding.hold
    admitted = [pod for submission in submissions for pod in submission.pods]
    finished = [pod for pod in pods if pod.status.phase in FINISHED]
    return Applied([*given, *admitted, *finished], submissions, warnings)


def _held_jobs(objects: Sequence[KubeObject], where: str, queues: Queues) -> dict[str, Submission]:
    """Find the Jobs that Kueue holds back, by key. It decides before their pods meet any ResourceQuota."""
    others = [obj for obj in objects if not isinstance(obj, ResourceQuota)]
    if not queues or len(others) == len(objects):
        return {}
    applied = with_first_pods(others, where, queues)
    assert applied is not None
    return {one.source.key: one for one in applied.submissions if isinstance(one.source, Job) and one.hold}


def _submit_pod(given: Manifests, written: Pod) -> Submission:
    pod, refusal = admit(given, default(written))
    if refusal is not None:
        return Submission(pod, refusal=refusal)
    _charge_quotas(given, pod)
    return Submission(pod, [pod])


def _submit_workload(
    given: Manifests, workload: KubeObject, taken: set[str], reserved: set[str], queues: Queues, most: int | None = None
) -> Submission:
    """Create a workload's pods, or the ``most`` that it may have, until one is refused. Their keys join ``taken``."""
    submission = Submission(workload)
    if isinstance(workload, CronJob):
        submission.refusal = "it starts them later; `ksched play` runs its schedule"
        return submission
    if isinstance(workload, Job) and workload.spec.suspend:
        if not names_queue(workload, queues):
            return submission
        given.put([workload.replaced(spec=workload.spec.replaced(suspend=False))])  # Kueue decides instead
    for target in islice(_replicas(given, workload), most):
        pod = target.pod
        while pod.key in taken or (pod.key in reserved and not isinstance(workload, StatefulSet)):
            pod = _named(pod, f"{pod.name}x")
        pod, submission.refusal = admit(given, pod)
        if submission.refusal is not None:
            break
        given.put(target.beside)
        settle_ephemeral(given, pod)
        _charge_quotas(given, pod)
        taken.add(pod.key)
        submission.pods.append(with_priority(pod, given.every(PriorityClass)))
    return submission


def _stateful_keys(workloads: Sequence[KubeObject]) -> set[str]:
    """Return the keys of the StatefulSets' pods. These are fixed, so other pods make way for them."""
    keys = set()
    for workload in map(default, workloads):
        if isinstance(workload, StatefulSet):
            keys |= {f"{workload.key}-{number}" for number in stateful_pods.ordinals(workload)}
    return keys


def _without_pods(objects: Sequence[Any], pods: Sequence[Pod]) -> Iterator[KubeObject]:
    """Yield the workloads that no other one owns, and that select none of the pods."""
    labels = defaultdict(list)
    for pod in map(default, pods):
        labels[pod.namespace].append(pod.metadata.labels)
    names = {(obj.KIND, obj.namespace, obj.name) for obj in objects}
    for obj in objects:
        if type(obj) not in WORKLOADS:
            continue
        owner = obj.metadata.controller
        if owner is not None and (owner.kind, obj.namespace, owner.name) in names:
            continue
        selector = getattr(obj.spec, "selector", None)
        if selector is None or not any(map(LabelSelectorMatcher(selector).matches, labels[default(obj).namespace])):
            yield obj


def _replicas(given: Manifests, workload: KubeObject) -> Iterator[PodToExplain]:
    if isinstance(workload, StatefulSet):
        for number in stateful_pods.ordinals(workload):
            yield stateful_pod(given, workload, number)
    elif isinstance(workload, DaemonSet):
        digest = template_hash(workload.spec.template, None)
        eligible = DaemonNodes(workload.spec.template.spec)
        nodes = given.every(Node)
        names = [node.name for node in nodes if eligible.on(node)[0]]
        if not nodes:  # one pod keeps its template for the nodes that a study adds
            names = ["node"]
        for name in names:
            pod = default(daemon_pods.new_pod(workload, digest, name))
            yield PodToExplain(_named(pod, f"{workload.name}-{name}"))
    else:
        target = next_pod(given, workload)
        for number in range(wanted_pods(workload) or 0):
            yield replace(target, pod=_named(target.pod, f"{workload.name}-{number}"))


def _named(pod: Pod, name: str) -> Pod:
    return pod.replaced(metadata=pod.metadata.replaced(name=name))


def _charge_quotas(given: Manifests, pod: Pod) -> None:
    for quota in given.every(ResourceQuota):
        if quota.namespace == pod.namespace:
            used = {name: quota.status.used[name] + amount for name, amount in total_usage(quota, [pod]).items()}
            given.put([quota.replaced(status=quota.status.replaced(used=used))])
