"""Rebuild the controllers of a snapshot's pods, for :class:`~ksched.runs.restored.RestoredCluster`.

A snapshot may lack UIDs, owner references, selectors and ReplicaSets, without which no controller accepts its pods.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, TypeVar
from uuid import NAMESPACE_URL, uuid5

from ksched.cluster.controllers.apps import rollout, stateful_pods
from ksched.cluster.controllers.common.pods import controller_reference
from ksched.objects import Job, KubeObject, ObjectMeta, Pod, PodSpec, PriorityClass, default
from ksched.objects.apis.apps import Deployment, ReplicaSet, ReplicaSetSpec, StatefulSet
from ksched.objects.core.pod import PodTemplateSpec
from ksched.objects.machinery.meta import LabelSelector
from ksched.objects.wellknown import TEMPLATE_HASH_LABEL

K = TypeVar("K", bound=KubeObject)

CONTROLLER_LABEL = "ksched.dev/controller"
"""The label by which a rebuilt controller selects its pods. Its value is the controller's number."""


def with_uid(obj: K) -> K:
    """Give an object a UID if it has none."""
    if obj.metadata.uid:
        return obj
    uid = uuid5(NAMESPACE_URL, f"{obj.KIND}/{obj.key}")
    return obj.replaced(metadata=obj.metadata.replaced(uid=str(uid)))


def with_labels(obj: Any, labels: Mapping[str, str]) -> Any:
    """Add labels to an object or a template."""
    return obj.replaced(metadata=obj.metadata.replaced(labels={**obj.metadata.labels, **labels}))


def owned_by(owner: KubeObject, obj: K) -> K:
    """Make ``owner`` the controller of an object."""
    return with_uid(obj.replaced(metadata=obj.metadata.replaced(owner_references=(controller_reference(owner),))))


def rebuilt_controller(recorded: Any, number: int, template: PodTemplateSpec, **spec: Any) -> Any:
    """Return a controller that selects only the pods given to :func:`member_of`, with these fields of its ``spec``.

    It does not wait for minReadySeconds, and creates no volume claims, since its pods bring theirs.
    """
    selected = {CONTROLLER_LABEL: str(number)}
    spec["selector"] = LabelSelector(match_labels=selected)
    spec["template"] = with_labels(template, selected)
    if not isinstance(recorded, Job):
        spec["min_ready_seconds"] = 0
    if isinstance(recorded, StatefulSet):
        spec["volume_claim_templates"] = ()
    metadata = ObjectMeta(name=recorded.name, namespace=recorded.namespace, generation=1)
    return with_uid(default(recorded.replaced(metadata=metadata, spec=recorded.spec.replaced(**spec))))


def member_of(controller: Any, pod: Pod) -> Pod:
    """Give a pod to a rebuilt controller or ReplicaSet, with the labels that this expects."""
    pod = with_labels(owned_by(controller, pod), controller.spec.selector.match_labels)
    return stateful_pods.corrected(controller, pod) if isinstance(controller, StatefulSet) else pod


def replica_set_of(deployment: Deployment, name: str, template: PodTemplateSpec, replicas: int) -> ReplicaSet:
    """Return a Deployment's ReplicaSet for a ``template``. Its labels should include its hash."""
    selector = deployment.spec.selector
    assert selector is not None
    labels = template.metadata.labels
    if TEMPLATE_HASH_LABEL in labels:
        match_labels = selector.match_labels | {TEMPLATE_HASH_LABEL: labels[TEMPLATE_HASH_LABEL]}
        selector = selector.replaced(match_labels=match_labels)
    annotations = rollout.size_annotations(deployment)
    meta = ObjectMeta(name=name, namespace=deployment.namespace, labels=labels, annotations=annotations, generation=1)
    spec = ReplicaSetSpec(replicas=replicas, selector=selector, template=template)
    return owned_by(deployment, ReplicaSet(metadata=meta, spec=spec))


def priority_class_of(spec: PodSpec) -> PriorityClass:
    """Return the class that a pod names, with the value that the pod got from it."""
    meta = ObjectMeta(name=spec.priority_class_name)
    return with_uid(PriorityClass(metadata=meta, value=spec.priority or 0, preemption_policy=spec.preemption_policy))
