"""Link a workload to its pods, so that its controller can continue from the state in the manifests.

Written manifests have no UIDs, exports may lack ReplicaSets, and snapshots have no ControllerRevisions.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Sequence
from typing import Any

from ksched.cluster.controllers.apps import rollout, stateful_pods
from ksched.cluster.controllers.apps.revisions import REVISION_LABEL, data_of, template_hash
from ksched.cluster.controllers.common.pods import is_active
from ksched.experiments.inspection.manifests.target import is_owned
from ksched.objects import KubeObject, LabelSelectorMatcher, ObjectMeta, Pod, default
from ksched.objects.apis.apps import ControllerRevision, DaemonSet, Deployment, ReplicaSet, StatefulSet
from ksched.objects.apis.batch import Job, generate_selector
from ksched.objects.core.pod import PodTemplateSpec
from ksched.objects.wellknown import TEMPLATE_HASH_LABEL
from ksched.runs.restored_controllers import (
    owned_by,
    replica_set_of,
    with_labels,
)

_OUTDATED = {"ksched.dev/outdated": "true"}
"""Distinguishes an earlier template from the present one, since a snapshot may omit the fields that differ."""


def with_dependents(workload: Any, previous: Any, objects: Sequence[KubeObject]) -> list[Any]:
    """Return the workload as applied over its ``previous`` state, followed by its pods and their revisions."""
    meta = workload.metadata.replaced(uid=previous.metadata.uid or "new", generation=previous.metadata.generation or 1)
    workload = default(workload.replaced(metadata=meta, status=previous.status))
    previous = default(previous)
    neighbours = [obj for obj in objects if obj.namespace == workload.namespace]
    pods = [obj for obj in neighbours if isinstance(obj, Pod)]
    if isinstance(workload, Job):
        return list(_of_job(workload, pods))
    selector = LabelSelectorMatcher(workload.spec.selector)
    pods = [pod for pod in pods if selector.matches(pod.metadata.labels)]
    if isinstance(workload, Deployment):
        sets = {obj.name: obj for obj in neighbours if isinstance(obj, ReplicaSet)}
        return [workload, *_of_deployment(workload, previous, sets, pods)]
    pods = [owned_by(workload, pod) for pod in pods if pod.metadata.controller is None or is_owned(pod, workload)]
    if isinstance(workload, StatefulSet):
        return _of_stateful_set(workload, previous, pods)
    if isinstance(workload, DaemonSet):
        return [workload, *_with_revisions(workload, previous.spec.template, None, pods)]
    return [workload, *pods]


def _of_job(job: Job, pods: list[Pod]) -> Iterator[KubeObject]:
    # Pods never end during the count, so a deadline would always fail the Job.
    job = generate_selector(job.replaced(spec=job.spec.replaced(active_deadline_seconds=None)))
    yield job
    for pod in pods:
        if is_owned(pod, job):
            yield with_labels(owned_by(job, pod), job.spec.template.metadata.labels)


# -- templates of existing pods ---------------------------------------------------------------------------------------


def _template_of(pod: Pod, known: PodTemplateSpec) -> PodTemplateSpec:
    """Return ``known`` if the pod has its images and requests, and otherwise a template made from the pod."""
    containers = {container.name: container for container in pod.spec.containers}
    for wanted in known.spec.containers:
        actual = containers.get(wanted.name)
        requests = wanted.resources.limits | wanted.resources.requests
        if actual is None or actual.image != wanted.image or not requests.items() <= actual.resources.requests.items():
            return _outdated(known.replaced(spec=pod.spec.replaced(node_name=None)))
    return known


def _outdated(template: PodTemplateSpec) -> PodTemplateSpec:
    meta = template.metadata
    return template.replaced(metadata=meta.replaced(annotations=meta.annotations | _OUTDATED))


# -- ReplicaSets ------------------------------------------------------------------------------------------------------


def _of_deployment(
    deployment: Deployment, previous: Deployment, sets: dict[str, ReplicaSet], pods: list[Pod]
) -> Iterator[KubeObject]:
    members: defaultdict[str, list[Pod]] = defaultdict(list)
    for pod in pods:
        owner = pod.metadata.controller
        if owner is not None and owner.kind == ReplicaSet.KIND:
            members[owner.name or ""].append(pod)
    own = [default(replica_set) for replica_set in sets.values() if is_owned(replica_set, deployment)]
    missing = [name for name in members if name not in sets and name.rpartition("-")[0] == deployment.name]
    own += [_missing_set(name, previous, members[name]) for name in missing]
    templates: list[PodTemplateSpec] = []
    for replica_set in sorted(own, key=rollout.revision, reverse=True):
        template = replica_set.spec.template
        if any(rollout.same_template(template, later) for later in templates):
            replica_set = replica_set.replaced(spec=replica_set.spec.replaced(template=_outdated(template)))
        templates.append(template)
        replica_set = owned_by(deployment, replica_set)
        yield replica_set
        yield from (owned_by(replica_set, pod) for pod in members[replica_set.name])


def _missing_set(name: str, deployment: Deployment, pods: list[Pod]) -> ReplicaSet:
    """Reconstruct the ReplicaSet of some pods."""
    labels = {key: value for key, value in pods[0].metadata.labels.items() if key == TEMPLATE_HASH_LABEL}
    template = with_labels(_template_of(pods[0], deployment.spec.template), labels)
    return replica_set_of(deployment, name, template, sum(map(is_active, pods)))


# -- ControllerRevisions ----------------------------------------------------------------------------------------------


def _of_stateful_set(workload: StatefulSet, previous: StatefulSet, pods: list[Pod]) -> list[KubeObject]:
    members = [stateful_pods.corrected(workload, pod) for pod in pods if stateful_pods.is_member(workload, pod)]
    dependents = _with_revisions(workload, previous.spec.template, previous.status.update_revision, members)
    return [workload, *dependents]


def _with_revisions(
    workload: StatefulSet | DaemonSet, known: PodTemplateSpec, known_revision: str | None, pods: list[Pod]
) -> Iterator[KubeObject]:
    """Yield pods and their revisions. ``known_revision`` names that of the template ``known``, if the status says."""
    templates: dict[str, PodTemplateSpec] = {}
    for pod in sorted(pods, key=lambda pod: pod.metadata.creation_timestamp or ""):
        name = pod.metadata.labels.get(REVISION_LABEL)
        template = _template_of(pod, known)
        if name is None:
            name = template_hash(template, None)
        elif name == known_revision:
            template = known
        elif known_revision:
            template = _outdated(template)
        templates.setdefault(name, template)
        yield with_labels(pod, {REVISION_LABEL: name})
    for number, (name, template) in enumerate(templates.items(), start=1):
        labels = template.metadata.labels | {REVISION_LABEL: name}
        meta = ObjectMeta(name=name, namespace=workload.namespace, labels=labels)
        yield owned_by(workload, ControllerRevision(metadata=meta, data=data_of(template), revision=number))
