"""Find the new pods that Kueue admits, by running their controllers and the plugin Kueue as ``ksched play`` does.

The cluster has no nodes, so no pod ends and frees quota.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from ksched.framework.configure.profile import load_configuration
from ksched.framework.jobs.node_limits import Labels
from ksched.objects import Deployment, Job, KubeObject, Namespace, ObjectMeta, Pod, PodSpec, ReplicaSet, StatefulSet
from ksched.objects.kueue_labels import QUEUE_NAME
from ksched.objects.machinery.meta import condition_of
from ksched.objects.wellknown import DEFAULT_NAMESPACE
from ksched.runs.builder import AssembledCluster, build_cluster
from ksched.runs.cluster_options import ClusterOptions
from ksched.runs.policies.recorded_queues import KUEUE
from ksched.traces.kubernetes.reduction import at, namespace_of
from ksched.units import MINUTE

Queues = Sequence[Mapping[str, Any]]
"""The manifests of Kueue's configuration."""
_POSITION = "ksched.dev/submission"
"""The annotation that leads from a pod of the model to its submission."""
_SETTLING_TIME = MINUTE
"""Enough for suspended Jobs to be resumed, and for preempted ones to stop."""


@dataclass
class Submission:
    """A workload or bare Pod, the pods that it gets, and why it lacks others."""

    source: Any
    pods: list[Pod] = field(default_factory=list)
    refusal: str | None = None
    """The reason of the api-server or the controller."""
    hold: str | None = None
    """The reason of Kueue."""

    @property
    def title(self) -> str:
        """Its kind, namespace and name."""
        return f"{self.source.KIND} {self.source.key}"


def names_queue(obj: KubeObject, queues: Queues) -> bool:
    """Return whether an object belongs to a LocalQueue, by its label or as the default of its namespace."""
    if not queues:
        return False
    if obj.metadata.labels.get(QUEUE_NAME):
        return True
    for queue in queues:
        is_default = queue["kind"] == "LocalQueue" and at(queue, "metadata.name") == "default"
        if is_default and namespace_of(queue) == (obj.namespace or DEFAULT_NAMESPACE):
            return True
    return False


def apply_queues(submissions: Sequence[Submission], queues: Queues, namespaces: Sequence[Namespace]) -> list[str]:
    """Remove the pods that get no quota, and keep the others on the nodes of their flavors.

    Returns:
        Kueue's warnings.

    Raises:
        InputError: A queue is invalid or uses a field that is not modelled. No submission has changed then.
    """
    with_pods = [one for one in submissions if one.pods]
    queued = [one for one in with_pods if names_queue(one.source, queues) or names_queue(one.pods[0], queues)]
    if not queued:
        return []
    profile = {
        "plugins": {"multiPoint": {"enabled": [{"name": KUEUE}]}},
        "pluginConfig": [{"name": KUEUE, "args": {"manifests": list(queues)}}],
    }
    cluster = build_cluster(ClusterOptions(), load_configuration({"profiles": [profile]}))
    cluster.submit_all(namespaces)
    for position, submission in enumerate(queued):
        cluster.submit_all(_stand_ins(submission, position))
    cluster.run(_SETTLING_TIME)
    return _read_outcome(cluster, queued)


def _stand_ins(submission: Submission, position: int) -> list[KubeObject]:
    """Return the objects to submit, whose pods have passed the api-server's admission already."""
    source = submission.source
    if not isinstance(source, Job | StatefulSet | Deployment | ReplicaSet):
        return [Pod(metadata=_marked(pod.metadata, position), spec=_for_quota(pod.spec)) for pod in submission.pods]
    template = source.spec.template
    metadata = template.metadata.replaced(annotations={**template.metadata.annotations, _POSITION: str(position)})
    spec = source.spec.replaced(template=template.replaced(metadata=metadata, spec=_for_quota(submission.pods[0].spec)))
    if isinstance(source, Deployment | ReplicaSet):  # each pod asks for quota by itself
        spec = spec.replaced(replicas=len(submission.pods))
    return [source.replaced(spec=spec)]


def _marked(meta: ObjectMeta, position: int) -> ObjectMeta:
    annotations = {**meta.annotations, _POSITION: str(position)}
    return ObjectMeta(name=meta.name, namespace=meta.namespace, labels=meta.labels, annotations=annotations)


def _for_quota(spec: PodSpec) -> PodSpec:
    """Drop the references to objects that the model lacks, and what would hide a pod from its scheduler."""
    return spec.replaced(
        scheduler_name=None, node_name=None, priority_class_name=None, runtime_class_name=None, scheduling_gates=()
    )


def _read_outcome(cluster: AssembledCluster, queued: Sequence[Submission]) -> list[str]:
    assert cluster.scheduler.jobs is not None
    planner = cluster.scheduler.jobs.planner
    admitted_uids = {uid for job in planner.store.by_key.values() for uid in job.queued}
    flavors: list[list[Labels]] = [[] for _ in queued]
    reasons: dict[int, str] = {}
    for pod in cluster.pods().values():
        position = int(pod.metadata.annotations[_POSITION])
        uid = pod.metadata.uid or ""
        if uid in admitted_uids:
            flavors[position].append(planner.capacity.required_labels.get(uid, ()))
        elif (condition := condition_of(pod.status.conditions, "PodScheduled")) and condition.message:
            reasons[position] = condition.message.removeprefix(f"{KUEUE}: ")
    for position, submission in enumerate(queued):
        labels = flavors[position]
        if isinstance(submission.source, StatefulSet):  # its first pod has quota for those that wait their turn
            labels = labels[:1] * len(submission.pods)
        if len(labels) < len(submission.pods):
            submission.hold = reasons.get(position, "its queue has too little free quota")
        submission.pods = list(map(_on_flavor, submission.pods, labels))
    return [warning.text for warning in planner.warnings]


def _on_flavor(pod: Pod, labels: Labels) -> Pod:
    if not labels:
        return pod
    return pod.replaced(spec=pod.spec.replaced(node_selector={**pod.spec.node_selector, **dict(labels)}))
