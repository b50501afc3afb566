"""The pod to explain (an existing one, or a workload's next pod), and the gang members that come with it.

Upstream: pkg/controller/{deployment,statefulset,daemon,job}.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Final

from ksched.cluster.apiserver.admission.defaults import default_storage_class
from ksched.cluster.controllers.apps import daemon_pods, stateful_pods
from ksched.cluster.controllers.apps.deployment import new_replica_set
from ksched.cluster.controllers.apps.revisions import template_hash
from ksched.cluster.controllers.common.pods import controller_reference, pod_from_template
from ksched.errors import InputError, nearest
from ksched.experiments.inspection.manifests.objects import Manifests
from ksched.framework.framework import Framework
from ksched.framework.groups.gangs import tracked_gang
from ksched.framework.groups.quorum import group_policy
from ksched.framework.pod_groups import GroupName
from ksched.objects import KubeObject, LabelSelectorMatcher, ObjectMeta, Pod, default
from ksched.objects.apis.apps import (
    DaemonSet,
    Deployment,
    ReplicaSet,
    ReplicationController,
    StatefulSet,
)
from ksched.objects.apis.batch import JOB_NAME_LABEL, CronJob, Job, generate_selector
from ksched.objects.core.storage import PersistentVolumeClaim, StorageClass
from ksched.objects.core.volume_claims import WAIT_FOR_FIRST_CONSUMER
from ksched.objects.wellknown import DEFAULT_NAMESPACE, FINISHED, REVISION_ANNOTATION
from ksched.tables import PodView

WORKLOADS: Final[tuple[type[KubeObject], ...]] = (
    Deployment,
    StatefulSet,
    DaemonSet,
    ReplicaSet,
    ReplicationController,
    CronJob,
    Job,
)


@dataclass(frozen=True, slots=True)
class PodToExplain:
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


def find(given: Manifests, name: str) -> KubeObject:
    """Resolve "web-0", "shop/web-0", "web", "deployment/web" or "shop/deploy/web", or raise InputError.

    A name without a namespace is looked up in "default", or else in the only namespace that has it.
    """
    pod = given.get(Pod, name if "/" in name else f"{DEFAULT_NAMESPACE}/{name}")
    if pod is not None:
        return pod
    space, kinds, plain = _parts(name)
    found = [obj for kind in kinds for obj in given.every(kind) if obj.name == plain and space in (None, obj.namespace)]
    at_home = [obj for obj in found if obj.namespace == DEFAULT_NAMESPACE]
    found = found if len(found) == 1 else at_home if space is None else found
    if not found:
        raise _unknown(given, name)
    return found[0]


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


def _of_pod(pod: Pod) -> PodToExplain:
    unbound = pod.replaced(spec=pod.spec.replaced(node_name=None)) if pod.spec.node_name else pod
    return PodToExplain(unbound, instead_of=frozenset({pod.key}))


def next_pod(given: Manifests, workload: KubeObject) -> PodToExplain:
    """Return the next pod that the controller of ``workload`` would create. A pod stands for itself."""
    if isinstance(workload, Pod):
        return _of_pod(workload)
    if isinstance(workload, Deployment):
        replica_set = _newest(given, workload) or new_replica_set(workload, [])
        return PodToExplain(_named(_from_template(replica_set), workload), workload, (replica_set,))
    if isinstance(workload, StatefulSet):
        return _of_stateful_set(given, workload)
    if isinstance(workload, DaemonSet):
        pod = daemon_pods.unpinned_pod(workload, template_hash(workload.spec.template, workload.status.collision_count))
        own = (other for other in given.every(Pod) if is_owned(other, workload))
        return PodToExplain(_named(pod, workload), workload, instead_of=frozenset(other.key for other in own))
    owner = workload
    if isinstance(workload, CronJob):
        owner = next_job(workload)
    if isinstance(owner, Job):
        owner = generate_selector(owner.replaced(metadata=owner.metadata.replaced(uid=owner.metadata.uid or "new")))
    assert isinstance(owner, Job | ReplicaSet | ReplicationController)
    return PodToExplain(_named(_from_template(owner), workload), workload)


def next_job(cron_job: CronJob) -> Job:
    """Return a Job of a CronJob, under the CronJob's name."""
    template = cron_job.spec.job_template
    meta = ObjectMeta(name=cron_job.name, namespace=cron_job.namespace, labels=template.metadata.labels)
    return Job(metadata=meta, spec=template.spec)


def _from_template(owner: Job | ReplicaSet | ReplicationController) -> Pod:
    if owner.spec.template is None:
        raise InputError(f"{owner.KIND} {owner.key} has no pod template")
    return pod_from_template(owner.spec.template, owner, controller_reference(owner))


def _named(pod: Pod, workload: KubeObject) -> Pod:
    """Apply defaults, and use the workload's name in place of a generated one."""
    return default(pod.replaced(metadata=pod.metadata.replaced(name=workload.name)))


def is_owned(obj: KubeObject, owner: KubeObject) -> bool:
    """Return whether an object names this controller. Manifests have no UIDs to compare."""
    reference = obj.metadata.controller
    return (
        reference is not None
        and (reference.kind, reference.name) == (owner.KIND, owner.name)
        and obj.namespace == owner.namespace
    )


def _newest(given: Manifests, deployment: Deployment) -> ReplicaSet | None:
    """Return the ReplicaSet whose pods are those of the Deployment's present template."""
    sets = [one for one in given.every(ReplicaSet) if is_owned(one, deployment)]
    sets = [one for one in sets if one.spec.template.spec == deployment.spec.template.spec]
    return max(sets, key=lambda one: int(one.metadata.annotations.get(REVISION_ANNOTATION, "0")), default=None)


def _of_stateful_set(given: Manifests, workload: StatefulSet) -> PodToExplain:
    """Return the pod with the lowest missing ordinal, and its claims."""
    number = stateful_pods.ordinals(workload).start
    while (pod := given.get(Pod, f"{workload.key}-{number}")) is not None and pod.spec.node_name:
        number += 1
    if pod is not None:
        return _of_pod(pod)
    return stateful_pod(given, workload, number)


def stateful_pod(given: Manifests, workload: StatefulSet, number: int) -> PodToExplain:
    """Return a StatefulSet's new pod with this ordinal, and its claims."""
    template = workload.spec.template
    digest = template_hash(template, workload.status.collision_count)
    revision = workload.status.update_revision or f"{workload.name}-{digest}"
    pod = stateful_pods.new_pod(workload, template, revision, number)
    claims = list(_claims(given, workload, number))
    provisioned = {claim.name for claim in workload.spec.volume_claim_templates} - {name for name, _ in claims}
    volumes = tuple(volume for volume in pod.spec.volumes if volume.name not in provisioned)
    pod = default(pod.replaced(spec=pod.spec.replaced(volumes=volumes)))
    new = tuple(claim for _, claim in claims if given.get(PersistentVolumeClaim, claim.key) is None)
    return PodToExplain(pod, workload, new)


def _claims(given: Manifests, workload: StatefulSet, number: int) -> Iterator[tuple[str, PersistentVolumeClaim]]:
    """Yield the claims that a pod waits for, by the names of their templates.

    A new claim with immediate binding gets its volume before the pod is scheduled, in any zone.
    """
    for template in workload.spec.volume_claim_templates:
        new = stateful_pods.new_claim(workload, template, number)
        claim = given.get(PersistentVolumeClaim, new.key)
        if claim is None:
            storage_class = _class(given, template)
            if storage_class is None or storage_class.volume_binding_mode != WAIT_FOR_FIRST_CONSUMER:
                continue
            spec = template.spec.replaced(storage_class_name=storage_class.name)
            claim = default(new.replaced(spec=spec))
        yield template.name, claim


def _class(given: Manifests, claim: PersistentVolumeClaim) -> StorageClass | None:
    """Return the class of a claim, or the default one where it names none (admission plugin DefaultStorageClass)."""
    if claim.spec.storage_class_name is not None:
        return given.get(StorageClass, claim.spec.storage_class_name)
    return default_storage_class(given.every(StorageClass))


def wanted_pods(workload: KubeObject) -> int | None:
    """Return how many pods a workload runs at once, if its spec says so."""
    if isinstance(workload, Job):
        return workload.wanted_pods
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


def add_gang(given: Manifests, framework: Framework, target: PodToExplain, pod: PodView) -> tuple[str, ...]:
    """Enqueue the pod with its gang, including pods that its workload has yet to create. Return any warning."""
    name = tracked_gang(pod.pod)
    if name is None:
        return _pod_group_warning(framework, pod)
    if not framework.permits:
        return (f"the gang {name} is ignored: pass a --profile that enables Coscheduling",)
    for member in (pod, *_others(given, target, pod)):
        framework.objects.gangs.put(member)
        if not member.spec.node_name:
            framework.pre_enqueue(member)
    return ()


def _pod_group_warning(framework: Framework, pod: PodView) -> tuple[str, ...]:
    """Say what Kubernetes' own pod group means for a pod that is explained alone."""
    group = GroupName.of(pod)
    if group is None:
        return ()
    if framework.objects.pod_groups is None:
        return (f"the pod group {group.name} is ignored: pass a --profile that enables GangScheduling",)
    policy = group_policy(framework.objects, group)
    if isinstance(policy, str) or policy.gang is None:
        return ()
    return (
        f"the pod starts only if {policy.gang.min_count} pods of the pod group {group.name} fit at once, "
        "which is not checked here: `ksched play` does",
    )


def _others(given: Manifests, target: PodToExplain, pod: PodView) -> Iterator[PodView]:
    for other in given.every(Pod):
        is_member = other.namespace == pod.pod.namespace and tracked_gang(other) == tracked_gang(pod.pod)
        if is_member and other.status.phase not in FINISHED and other.key not in (pod.key, *target.instead_of):
            is_alike = other.spec.containers == pod.spec.containers and not other.spec.node_name
            yield PodView(other.replaced(spec=pod.spec) if is_alike else other)
    if target.workload is not None and (wanted := wanted_pods(target.workload)):
        for index in range(1, wanted - len(list(_own(given, target.workload)))):
            yield PodView(pod.pod.replaced(metadata=pod.pod.metadata.replaced(name=f"{pod.name}+{index}", uid=None)))
