"""What the fields of a workload and of its pod template mean for a patch."""

from __future__ import annotations

from collections.abc import Iterator

from ksched.cluster.apiserver.pod_resources import qos_class
from ksched.features.right_sizing.objections import Effect, Objection, rounded_up
from ksched.features.right_sizing.templates import Template
from ksched.framework.extensions.requests import RESOURCES, Sizes, with_requests
from ksched.objects import MEMORY, PersistentVolumeClaim
from ksched.objects.machinery.meta import ObjectMeta
from ksched.objects.resources import container_requests, pod_requests
from ksched.objects.validation.names import dns_subdomain
from ksched.objects.wellknown import DEFAULT_NAMESPACE
from ksched.traces.kubernetes.allowed_fields import ARGO_CD_TRACKING, HELM_RELEASE
from ksched.traces.kubernetes.controllers import claim_names, recorded_controllers
from ksched.traces.kubernetes.recorded import is_cluster, recorded_objects
from ksched.traces.trace import Trace, per_trace

PATCHED_KINDS = ("Deployment", "StatefulSet", "DaemonSet", "CronJob")
_SHARED_MODES = frozenset({"ReadWriteMany", "ReadOnlyMany"})


def against_programs(template: Template, sizes: Sizes) -> Iterator[Objection]:
    """Object to the requests under which a program may behave differently than in its history."""
    if template.uses is None:
        return
    for name, resource in template.uses.exposed:
        if (name, resource) in sizes:
            text = f"a variable or file is derived from requests.{resource}"
            yield Objection("exposed", Effect.WITHHOLD, text, name, resource)
    for name, heap in template.uses.heaps.items():
        if template.is_cut(sizes, name, MEMORY) and sizes[name, MEMORY] <= heap:
            text = f"its heap may grow to {rounded_up(MEMORY, heap)}"
            yield Objection("heap", Effect.WITHHOLD, text, name, MEMORY)


def against_init_containers(template: Template, sizes: Sizes) -> Iterator[Objection]:
    """Object to cuts that free less than they seem to, since a pod also reserves what its init containers request."""
    if not template.spec.init_containers:
        return
    given = container_requests(template.spec)
    before = pod_requests(template.spec)
    after = pod_requests(with_requests(template.spec, sizes))
    for resource in RESOURCES:
        cuts = [given[name].get(resource, 0) - sizes[name, resource] for name in given if (name, resource) in sizes]
        freed = before.get(resource, 0) - after.get(resource, 0)
        if sum(cuts) <= max(freed, 0):
            continue
        is_useless = not freed and min(cuts) > 0
        text = f"an init container keeps the pod's {resource} at {rounded_up(resource, after[resource])}"
        yield Objection("init-container", Effect.WITHHOLD if is_useless else Effect.NOTE, text, resource=resource)


def against_patch(trace: Trace, template: Template, sizes: Sizes) -> Iterator[Objection]:
    """Yield the objections to a patch as a whole."""
    owner = template.owner
    if not owner.kind:
        yield Objection("unknown-kind", Effect.NO_PATCH, "a patch needs its kind, such as Deployment")
    elif owner.kind not in PATCHED_KINDS:
        yield Objection("other-kind", Effect.NO_PATCH, f"no patch for a {owner.kind}")
    elif dns_subdomain(owner.name) or not template.names_containers:
        yield Objection("unnamed", Effect.NO_PATCH, "a patch needs its real name and its containers' names")
    elif objection := _against_rollout(trace, template):
        yield objection
    if template.workload is not None:
        yield from _reversions(template.workload.metadata)
    if template.is_unseen:
        yield Objection("unseen", Effect.CHECK, "its pods have other resources than its template")
    was_guaranteed = qos_class(template.spec) == "Guaranteed"
    if was_guaranteed and qos_class(with_requests(template.spec, sizes)) != "Guaranteed":
        yield Objection("loses-guaranteed", Effect.NOTE, "no longer Guaranteed")
    if owner.resized_pods:
        yield Objection("resized", Effect.NOTE, "resized in place, which overstates the current request")


def _against_rollout(trace: Trace, template: Template) -> Objection | None:
    strategy = template.strategy
    kind = template.owner.kind
    if strategy.obstacle:
        return Objection("no-rollout", Effect.CHECK, f"the patch would not roll out, since {strategy.obstacle}")
    if kind == "CronJob":  # running Jobs keep their pods
        return None
    if strategy.unavailable >= strategy.replicas > 1:
        text = f"its {strategy.name} stops all {strategy.replicas} pods at once"
        return Objection("outage", Effect.CHECK, text)
    # A daemon serves its own node, so it makes no difference whether there are others.
    is_alone = strategy.replicas == 1 and kind != "DaemonSet"
    if is_alone and strategy.unavailable:
        return Objection("downtime", Effect.CHECK, "its only replica restarts, with downtime")
    # The cluster model does not attach volumes, so a rehearsal cannot show this.
    for claim, modes in _claims(trace, template).items():
        if modes and _SHARED_MODES.isdisjoint(modes):
            text = f"its rollout may never end, since an old pod holds the {modes[0]} volume {claim}"
            return Objection("stuck-surge", Effect.CHECK, text)
    if is_alone:
        return Objection("only-replica", Effect.NOTE, "its only replica restarts")
    if 2 * strategy.unavailable > strategy.replicas > 1:
        text = f"its {strategy.name} stops {strategy.unavailable} of {strategy.replicas} pods at once"
        return Objection("most-replicas", Effect.NOTE, text)
    return None


def _claims(trace: Trace, template: Template) -> dict[str, tuple[str, ...] | None]:
    """Return the access modes of each claim that a Deployment's pods share; None if the trace lacks the claim."""
    if template.written is None or template.owner.kind != "Deployment":
        return {}
    return {name: _access_modes(trace).get((template.owner.namespace, name)) for name in claim_names(template.written)}


@per_trace
def _access_modes(trace: Trace) -> dict[tuple[str, str], tuple[str, ...]]:
    modes = {}
    # Traces of earlier releases have claims only among the objects of their replay.
    for obj in (*recorded_objects(trace), *recorded_controllers(trace)):
        if isinstance(obj, PersistentVolumeClaim):
            modes[obj.namespace or DEFAULT_NAMESPACE, obj.name] = obj.spec.access_modes
    return modes


def _reversions(metadata: ObjectMeta) -> Iterator[Objection]:
    """Name the tool that restores a workload's manifest. Helm comes last, since the others also install charts."""
    labels = metadata.labels
    if labels.get("addonmanager.kubernetes.io/mode") == "Reconcile":
        # Its manifests are usually the provider's, so the user cannot make the change last.
        yield Objection("add-on", Effect.CHECK, "the add-on manager will revert the patch")
    elif ARGO_CD_TRACKING in metadata.annotations or "argocd.argoproj.io/instance" in labels:
        yield Objection("reverted", Effect.NOTE, "Argo CD will revert the patch at its next sync")
    elif "kustomize.toolkit.fluxcd.io/name" in labels:
        yield Objection("reverted", Effect.NOTE, "Flux will revert the patch at its next reconciliation")
    elif "helm.toolkit.fluxcd.io/name" in labels:
        yield Objection("reverted", Effect.NOTE, "Flux will revert the patch by its next Helm upgrade")
    elif HELM_RELEASE in metadata.annotations or labels.get("app.kubernetes.io/managed-by") == "Helm":
        yield Objection("reverted", Effect.NOTE, "Helm will revert the patch at its next upgrade")


def unchecked_fields(trace: Trace, template: Template) -> Iterator[str]:
    """Name what these rules need, and the trace lacks."""
    if not template.strategy.is_known:
        yield "rollout strategies"
    if not is_cluster(trace):
        yield from ("init containers", "room for rollouts")
    if template.workload is None:
        yield "readiness and affinity in rollouts"
    if template.workload is None or None in _claims(trace, template).values():
        yield "volumes"
    if template.uses is None:
        # The snapshots that lack this summary also lack Argo CD's annotation.
        yield from ("environment variables", "GitOps tools")
