"""Create the pods that the workloads in manifests would have on an empty cluster, all pending."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import Any, NamedTuple

from ksched.cluster.apiserver.admission.dry_run import with_status
from ksched.cluster.controllers.apps import daemon_pods, stateful_pods
from ksched.cluster.controllers.apps.revisions import template_hash
from ksched.cluster.quota import total_usage
from ksched.common import limits
from ksched.experiments.inspection.manifests.admission import admit, settle, settle_ephemeral
from ksched.experiments.inspection.manifests.objects import Manifests
from ksched.experiments.inspection.manifests.target import WORKLOADS, PodToExplain, next_pod, stateful_pod, wanted_pods
from ksched.objects import KubeObject, LabelSelectorMatcher, Node, Pod, PriorityClass, default
from ksched.objects.apis.apps import DaemonSet, StatefulSet
from ksched.objects.apis.batch import CronJob, Job
from ksched.objects.apis.scheduling import with_priority
from ksched.objects.core.limits import ResourceQuota
from ksched.objects.daemons import DaemonNodes


class Applied(NamedTuple):
    """The objects with those that their controllers create, and by workload the reason for which it lacks pods."""

    objects: list[KubeObject]
    refusals: dict[str, str]


def with_first_pods(objects: Sequence[KubeObject], where: str) -> Applied | None:
    """Apply manifests to an empty cluster; None if each workload selects some of the given pods already.

    Raises:
        InputError: An object is invalid, or there are too many replicas.
    """
    pods = [obj for obj in objects if isinstance(obj, Pod)]
    workloads = list(_without_pods(objects, pods))
    if not workloads:
        return None
    limits.PODS.check(sum(wanted_pods(workload) or 0 for workload in workloads), where)
    # Pods stay outside the index, since each admission would go through all of them.
    given = Manifests(obj for obj in objects if not isinstance(obj, Pod))
    for quota in given.every(ResourceQuota):
        unused = quota.replaced(status=quota.status.replaced(used={}))  # an exported one counts the former pods
        given.put([with_status(unused, map(default, pods))])
    settle(given)

    refusals = {}
    taken = {default(pod).key for pod in pods}
    # A StatefulSet's pods have fixed names, and the others make way for them.
    for written in sorted(workloads, key=lambda workload: not isinstance(workload, StatefulSet)):
        workload = given.get(type(written), default(written).key)
        assert workload is not None
        title = f"{workload.KIND} {workload.key}"
        if isinstance(workload, CronJob):
            refusals[title] = "it starts them later; `ksched play` runs its schedule"
            continue
        limits.REPLICAS.check(wanted_pods(workload) or 0, f"{where}: {title}")
        for target in _replicas(given, workload):
            pod, refusal = admit(given, _with_free_name(target.pod, taken))
            if refusal is not None:
                refusals[title] = refusal
                break
            given.put(target.beside)
            settle_ephemeral(given, pod)
            _charge_quotas(given, pod)
            taken.add(pod.key)
            pods.append(with_priority(pod, given.every(PriorityClass)))
    return Applied([*given, *pods], refusals)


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
    if isinstance(workload, Job) and workload.spec.suspend:
        return
    if isinstance(workload, StatefulSet):
        for number in stateful_pods.ordinals(workload):
            yield stateful_pod(given, workload, number)
    elif isinstance(workload, DaemonSet):
        digest = template_hash(workload.spec.template, None)
        eligible = DaemonNodes(workload.spec.template.spec)
        for node in given.every(Node):
            if eligible.on(node)[0]:
                pod = default(daemon_pods.new_pod(workload, digest, node.name))
                yield PodToExplain(_named(pod, f"{workload.name}-{node.name}"))
    else:
        target = next_pod(given, workload)
        for number in range(wanted_pods(workload) or 0):
            yield replace(target, pod=_named(target.pod, f"{workload.name}-{number}"))


def _named(pod: Pod, name: str) -> Pod:
    return pod.replaced(metadata=pod.metadata.replaced(name=name))


def _with_free_name(pod: Pod, taken: set[str]) -> Pod:
    while pod.key in taken:
        pod = _named(pod, f"{pod.name}x")
    return pod


def _charge_quotas(given: Manifests, pod: Pod) -> None:
    for quota in given.every(ResourceQuota):
        if quota.namespace == pod.namespace:
            used = {name: quota.status.used[name] + amount for name, amount in total_usage(quota, [pod]).items()}
            given.put([quota.replaced(status=quota.status.replaced(used=used))])
