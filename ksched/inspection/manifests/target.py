"""Resolve the pod to explain: an existing one, or a workload's next pod.

Upstream: pkg/controller/{deployment,statefulset,daemon,job}.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any, Final

from ksched.cluster.apiserver.admission.defaults import default_storage_class
from ksched.errors import InputError, nearest
from ksched.inspection.manifests.objects import Manifests
from ksched.objects import KubeObject, ObjectMeta, OwnerReference, Pod, PodTemplateSpec, Toleration, default
from ksched.objects.apis.apps import (
    DaemonSet,
    Deployment,
    ReplicaSet,
    ReplicationController,
    StatefulSet,
    with_claims,
)
from ksched.objects.apis.batch import JOB_NAME_LABEL, CronJob, Job
from ksched.objects.core.storage import PersistentVolumeClaim, StorageClass
from ksched.objects.core.volume_claims import WAIT_FOR_FIRST_CONSUMER
from ksched.objects.wellknown import DEFAULT_NAMESPACE, REVISION_ANNOTATION, TEMPLATE_HASH_LABEL

_NEW_HASH: Final = "new"

WORKLOADS: Final[tuple[type[KubeObject], ...]] = (
    Deployment,
    StatefulSet,
    DaemonSet,
    ReplicaSet,
    ReplicationController,
    CronJob,
    Job,
)
_NODE_PROBLEMS: Final = ("disk-pressure", "memory-pressure", "pid-pressure", "unschedulable")


@dataclass(frozen=True, slots=True)
class Target:
    """An unbound ``pod``, its ``workload``, objects created ``beside`` it, and keys of pods to exclude."""

    pod: Pod
    workload: KubeObject | None = None
    beside: tuple[KubeObject, ...] = ()
    instead_of: frozenset[str] = field(default_factory=frozenset)

    @property
    def title(self) -> str:
        """The pod's name in the answer."""
        if self.workload is None:
            return self.pod.key
        kind = self.workload.KIND
        return f"{'a pod' if kind == 'DaemonSet' else 'the next pod'} of {kind} {self.workload.key}"


def find(given: Manifests, name: str) -> Target:
    """Resolve "web-0", "shop/web-0", "web", "deployment/web" or "shop/deploy/web", or raise InputError.

    A name without a namespace is looked up in "default", or else in the only namespace that has it.
    """
    pod = given.get(Pod, name if "/" in name else f"{DEFAULT_NAMESPACE}/{name}")
    if pod is not None:
        return _of_pod(pod)
    space, kinds, plain = _parts(name)
    found = [obj for kind in kinds for obj in given.every(kind) if obj.name == plain and space in (None, obj.namespace)]
    at_home = [obj for obj in found if obj.namespace == DEFAULT_NAMESPACE]
    found = found if len(found) == 1 else at_home if space is None else found
    if not found:
        raise _unknown(given, name)
    if isinstance(found[0], Pod):
        return _of_pod(found[0])
    return next_pod(given, found[0])


def _parts(name: str) -> tuple[str | None, tuple[type[KubeObject], ...], str]:
    """Parse a reference into namespace, kinds and name."""
    *before, plain = name.split("/")
    kinds = _kinds(before[-1]) if before else ()
    if kinds:
        before.pop()
    return (before[0] if before else None), kinds or (Pod, *WORKLOADS), plain


def _kinds(text: str) -> tuple[type[KubeObject], ...]:
    """Resolve kubectl's spellings of a kind: deployment, deployments, deploy, deployments.apps."""
    wanted = text.lower().partition(".")[0]
    known: tuple[type[KubeObject], ...] = (Pod, *WORKLOADS)
    return tuple(kind for kind in known if wanted in (kind.KIND.lower(), kind.PLURAL, *kind.SHORT_NAMES))


def _unknown(given: Manifests, name: str) -> InputError:
    pods = [pod.key for pod in given.every(Pod)]
    workloads = [f"{obj.KIND.lower()}/{obj.name}" for kind in WORKLOADS for obj in given.every(kind)]
    wanted = name if "/" in name else f"{DEFAULT_NAMESPACE}/{name}"
    guess = nearest(wanted, pods) or nearest(name, workloads)
    hint = f"did you mean {guess!r}?" if guess else "pods there: " + (", ".join(sorted(pods)[:10]) or "none")
    return InputError(f"there is no pod {wanted!r} in the manifests", hint=hint)


def _of_pod(pod: Pod) -> Target:
    unbound = pod.replaced(spec=pod.spec.replaced(node_name=None)) if pod.spec.node_name else pod
    return Target(unbound, instead_of=frozenset({pod.key}))


def next_pod(given: Manifests, workload: KubeObject) -> Target:
    """Return the next pod that ``workload`` would make."""
    if isinstance(workload, Deployment):
        replica_set = _newest(given, workload) or _new_set(workload)
        pod = _new_pod(replica_set.spec.template, workload, replica_set)
        return Target(pod, workload, (replica_set,))
    if isinstance(workload, StatefulSet):
        return _of_stateful_set(given, workload)
    if isinstance(workload, DaemonSet):
        pod = _new_pod(workload.spec.template, workload, workload)
        pod = pod.replaced(spec=pod.spec.replaced(tolerations=(*pod.spec.tolerations, *_daemon_tolerations(pod))))
        own = (other for other in given.every(Pod) if _is_owned(other, workload))
        return Target(pod, workload, instead_of=frozenset(other.key for other in own))
    if isinstance(workload, CronJob):
        return Target(_new_pod(workload.spec.job_template.spec.template, workload, None), workload)
    if isinstance(workload, Job):
        names = {JOB_NAME_LABEL: workload.name, "job-name": workload.name}
        return Target(_new_pod(workload.spec.template, workload, workload, names), workload)
    assert isinstance(workload, ReplicaSet | ReplicationController)
    if workload.spec.template is None:
        raise InputError(f"{workload.KIND} {workload.key} has no pod template")
    return Target(_new_pod(workload.spec.template, workload, workload), workload)


def _new_pod(
    template: PodTemplateSpec,
    workload: KubeObject,
    owner: KubeObject | None,
    labels: Mapping[str, str] | None = None,
    name: str | None = None,
) -> Pod:
    meta = ObjectMeta(
        name=name or workload.name,
        namespace=workload.namespace,
        labels={**template.metadata.labels, **(labels or {})},
        annotations=template.metadata.annotations,
        owner_references=() if owner is None else (_reference(owner),),
    )
    return default(Pod(metadata=meta, spec=template.spec))


def _reference(owner: KubeObject) -> OwnerReference:
    uid = owner.metadata.uid
    return OwnerReference(api_version=owner.API_VERSION, kind=owner.KIND, name=owner.name, uid=uid, controller=True)


def _is_owned(obj: KubeObject, owner: KubeObject) -> bool:
    reference = obj.metadata.controller
    return (
        reference is not None
        and (reference.kind, reference.name) == (owner.KIND, owner.name)
        and obj.namespace == owner.namespace
    )


def _newest(given: Manifests, deployment: Deployment) -> ReplicaSet | None:
    """Return the ReplicaSet whose pods are those of the Deployment's present template."""
    sets = [one for one in given.every(ReplicaSet) if _is_owned(one, deployment)]
    sets = [one for one in sets if one.spec.template.spec == deployment.spec.template.spec]
    return max(sets, key=lambda one: int(one.metadata.annotations.get(REVISION_ANNOTATION, "0")), default=None)


def _new_set(deployment: Deployment) -> ReplicaSet:
    """Build the ReplicaSet of a new template."""
    template, selector = deployment.spec.template, deployment.spec.selector
    hashed = {TEMPLATE_HASH_LABEL: _NEW_HASH}
    labels = template.metadata.labels | hashed
    template = template.replaced(metadata=template.metadata.replaced(labels=labels))
    if selector is not None:
        selector = selector.replaced(match_labels=selector.match_labels | hashed)
    created = ReplicaSet(
        metadata=ObjectMeta(name=f"{deployment.name}-{_NEW_HASH}", namespace=deployment.namespace, labels=labels)
    )
    return created.replaced(spec=created.spec.replaced(template=template, selector=selector))


def _of_stateful_set(given: Manifests, workload: StatefulSet) -> Target:
    """Return the pod with the first ordinal that runs nowhere, and its claims."""
    spec = workload.spec
    number = (spec.ordinals.start if spec.ordinals else None) or 0
    while (pod := given.get(Pod, f"{workload.key}-{number}")) is not None and pod.spec.node_name:
        number += 1
    if pod is not None:
        return _of_pod(pod)
    name = f"{workload.name}-{number}"
    labels = {"statefulset.kubernetes.io/pod-name": name, "apps.kubernetes.io/pod-index": str(number)}
    pod = _new_pod(spec.template, workload, workload, labels, name)
    claims = list(_claims(given, workload, name))
    pod = pod.replaced(spec=with_claims(pod.spec, {template: claim.name for template, claim in claims}))
    new = tuple(claim for _, claim in claims if given.get(PersistentVolumeClaim, claim.key) is None)
    return Target(pod, workload, new)


def _claims(given: Manifests, workload: StatefulSet, pod: str) -> Iterator[tuple[str, PersistentVolumeClaim]]:
    """Yield the claims that a pod waits for, by the names of their templates.

    A new claim whose class does not wait for the pod has its volume before the pod is scheduled, anywhere.
    """
    for template in workload.spec.volume_claim_templates:
        meta = template.metadata.replaced(name=f"{template.name}-{pod}", namespace=workload.namespace)
        claim = given.get(PersistentVolumeClaim, f"{workload.namespace}/{meta.name}")
        if claim is None:
            storage_class = _class(given, template)
            if storage_class is None or storage_class.volume_binding_mode != WAIT_FOR_FIRST_CONSUMER:
                continue
            spec = template.spec.replaced(storage_class_name=storage_class.name)
            claim = default(template.replaced(metadata=meta, spec=spec))
        yield template.name, claim


def _class(given: Manifests, claim: PersistentVolumeClaim) -> StorageClass | None:
    """Return the class of a claim, or the default one where it names none (admission plugin DefaultStorageClass)."""
    if claim.spec.storage_class_name is not None:
        return given.get(StorageClass, claim.spec.storage_class_name)
    return default_storage_class(given.every(StorageClass))


def _daemon_tolerations(pod: Pod) -> Iterator[Toleration]:
    """Return the tolerations of DaemonSet pods (util.AddOrUpdateDaemonPodTolerations)."""

    def of(problem: str, effect: str) -> Any:
        return Toleration(key=f"node.kubernetes.io/{problem}", operator="Exists", effect=effect)

    yield from (of(problem, "NoExecute") for problem in ("not-ready", "unreachable"))
    yield from (of(problem, "NoSchedule") for problem in _NODE_PROBLEMS)
    if pod.spec.host_network:
        yield of("network-unavailable", "NoSchedule")
