"""Demand that the specs in a dump do not show: resizes in progress, pods without requests, and autoscalers' growth."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence

from ksched.common import nouns
from ksched.objects import Pod, PodSpec, Quantity, default_pod_spec, pod_requests
from ksched.objects.daemons import belongs_to_node
from ksched.objects.gpu import WHOLE_GPU_RESOURCES
from ksched.objects.machinery.meta import Condition
from ksched.objects.resources import CPU, MEMORY, amount, resized_requests, shown
from ksched.traces.kubernetes.cluster_record import ClusterRecord
from ksched.traces.kubernetes.reduction import Json, at, namespace_of, reduced_metadata

_INFEASIBLE = Condition(type="PodResizePending", status="True", reason="Infeasible")


def count_resize(pod: Pod, manifest: Json) -> None:
    """Set the requests in a pod's manifest to those that the scheduler counts while the pod is being resized."""
    if pod.status.resize == _INFEASIBLE.reason:  # as it was reported before Kubernetes 1.33
        pod = pod.replaced(status=pod.status.replaced(conditions=(_INFEASIBLE,)))
    held = resized_requests(pod)
    if held is None or held[0] == pod_requests(pod.spec):
        return
    for part, written in _resizable_parts(pod.spec, manifest["spec"]):
        held = resized_requests(pod.replaced(spec=part))
        assert held is not None
        resources = written.get("resources") or {}
        requests = dict(resources.get("requests") or {})
        limits = dict(resources.get("limits") or {})
        for name in (CPU, MEMORY):
            if name not in held[0] and name not in requests:
                continue
            counted = held[0].get(name, 0)
            requests[name] = shown(name, counted)
            if name in limits and amount(name, Quantity.parse(limits[name])) < counted:
                limits[name] = requests[name]
        written["resources"] = {"requests": requests, "limits": limits}


def _resizable_parts(spec: PodSpec, written: Json) -> Iterator[tuple[PodSpec, Json]]:
    """Yield a spec with each container alone, and one with the pod's own resources, each with its JSON."""
    for position, container in enumerate(spec.containers):
        yield PodSpec(containers=(container,)), written["containers"][position]
    for position, container in enumerate(spec.init_containers):
        yield PodSpec(init_containers=(container,)), written["initContainers"][position]
    if spec.resources is not None:
        yield PodSpec(resources=spec.resources), written


def warn_of_missing_requests(record: ClusterRecord, pods: Sequence[Pod]) -> None:
    """Count the pods that request neither CPU nor memory. Those that go with their node never crowd another."""
    movable = [pod for pod in pods if not belongs_to_node(pod)]
    # Defaulting, which turns limits into requests, is slow and rarely needed.
    lacking = [pod for pod in movable if not (_has_requests(pod.spec) or _has_requests(default_pod_spec(pod.spec)))]
    if names := sorted(pod.key for pod in lacking):
        text = (
            f"pods without requests for CPU or memory ({len(names):,} of {len(movable):,}, such as {names[0]}) "
            "count as using none"
        )
        record.warn("no-requests", text, count=len(names), names=names)


def _has_requests(spec: PodSpec) -> bool:
    requests = pod_requests(spec)
    return bool(requests.get(CPU) or requests.get(MEMORY))


def warn_of_autoscalers(record: ClusterRecord, pods: Sequence[Pod]) -> None:
    """Sum what the HorizontalPodAutoscalers would add at their maximum, in copies of each target's newest pod."""
    maximum: dict[tuple[str, str, str], int] = {}
    for autoscaler in record.objects.every("HorizontalPodAutoscaler"):
        reference = at(autoscaler, "spec.scaleTargetRef") or {}
        target = namespace_of(autoscaler), reference.get("kind", ""), reference.get("name", "")
        maximum[target] = max(maximum.get(target, 0), at(autoscaler, "spec.maxReplicas") or 0)
    if not maximum:
        return
    replicas = defaultdict(list)
    for pod in pods:
        metadata = reduced_metadata({"metadata": pod.metadata.to_dict()})
        if owner := metadata.get("owner"):
            for kind, name in {(owner.get("kind"), owner.get("name")), record.objects.workload_of(metadata, pod.name)}:
                replicas[metadata["namespace"], kind, name].append(pod)
    added: Counter[str] = Counter()
    requests: Counter[str] = Counter()
    for target, most in sorted(maximum.items()):
        more = most - len(replicas[target])
        if replicas[target] and more > 0:  # an autoscaler leaves a workload without replicas alone
            newest = max(replicas[target], key=lambda pod: (pod.metadata.creation_timestamp or "", pod.name))
            added[f"{target[0]}/{target[2]}"] += more
            requests.update({name: more * value for name, value in pod_requests(default_pod_spec(newest.spec)).items()})
    if not added:
        return
    sizes = f"{round(requests[CPU] / 1000, 2):,g} CPU, {round(requests[MEMORY] / 2**30, 2):,g} GiB"
    if gpus := sum(requests[name] for name in WHOLE_GPU_RESOURCES):
        sizes += f", {nouns.count(gpus, 'GPU')}"
    names = [name for name, _ in added.most_common()]
    text = (
        f"HorizontalPodAutoscalers at their maximum would add {nouns.count(added.total(), 'pod', ',')} "
        f"({sizes}; most to {names[0]}), for which no capacity is kept"
    )
    record.warn("autoscaler-maximum", text, count=added.total(), names=names)
