"""Warn about what may surprise in an explanation: scheduling, preemption, claims, and pods that do not start or end."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Any

import numpy as np

from ksched.errors import nearest
from ksched.experiments.inspection.manifests.objects import Manifests
from ksched.framework.cycle import Cycle
from ksched.framework.decisions import Decision
from ksched.framework.explain.explanation import Explanation
from ksched.framework.explain.obstacles import first
from ksched.framework.framework import Framework
from ksched.objects import CPU, MEMORY, LabelSelectorMatcher, Node, Pod, shown
from ksched.objects.apis.devices import ResourceSlice
from ksched.objects.apis.policy import PodDisruptionBudget
from ksched.objects.core.storage import CSIStorageCapacity, PersistentVolume, PersistentVolumeClaim, StorageClass
from ksched.objects.core.volume_claims import (
    AVAILABLE,
    NO_PROVISIONER,
    WAIT_FOR_FIRST_CONSUMER,
    capacity,
    class_of,
    is_bound_to,
    requested,
)
from ksched.objects.machinery.selectors import IN
from ksched.objects.wellknown import MIRROR_POD, UNREACHABLE_TAINT
from ksched.tables import NodeTable, NodeView, PodView
from ksched.tables.volumes import claim_name

_KUBELET = frozenset({"NodeResourcesFit", "NodeAffinity", "NodePorts"})
"""Filters that the kubelet applies too before it starts a pod (pkg/kubelet/lifecycle/predicate.go)."""
_NOT_READY = "node.kubernetes.io/not-ready"
_ON_THEIR_WAY = (None, "", "ContainerCreating", "PodInitializing")


def why_not_started(given: Manifests, pod: Pod) -> str | None:
    """Return why a bound pod's containers do not run, or None if unknown."""
    status, node = pod.status, pod.spec.node_name or ""
    if status.phase not in (None, "Pending"):
        return None
    if given.get(Node, node) is None:
        close = nearest(node, [known.name for known in given.every(Node)])
        return f"there is no node {node}" + (f"; did you mean {close}?" if close else "")
    for claim in claims_of(given, PodView(pod)):
        if waits_for_scheduler(given, claim):
            return (
                f"claim {claim.name} has no volume, and only the scheduler triggers provisioning "
                "(WaitForFirstConsumer), which spec.nodeName bypasses: choose the node by a nodeSelector instead"
            )
    for container in (*status.init_container_statuses, *status.container_statuses):
        waiting = container.state.waiting if container.state is not None else None
        if waiting is not None and waiting.reason not in _ON_THEIR_WAY:
            return f"container {container.name} waits: {waiting.reason}"
    return None


def find_bound_warnings(table: NodeTable, explanation: Explanation, node: str) -> Iterator[str]:
    """Yield the scheduler's and kubelet's objections to the pod's node, and why the pod remains there."""
    meta, phase = explanation.pod.pod.metadata, explanation.pod.pod.status.phase
    if MIRROR_POD in meta.annotations:
        yield f"it is a static pod: the kubelet of {node} runs it from a file, and no scheduler decides"
        return
    row = explanation.nodes.index(node)
    taints = {taint.key for taint in table.nodes[row].spec.taints}
    if explanation.pod.terminating:
        why = f": it waits for its finalizers {', '.join(meta.finalizers)}" if meta.finalizers else ""
        if UNREACHABLE_TAINT in taints:
            why = f", but {node} does not report: it stays until the node is back or its Node object is deleted"
        yield f"the pod is being deleted{why}"
        return
    if taints & {UNREACHABLE_TAINT, _NOT_READY}:
        yield f"{node} is not ready: its pods are deleted once their tolerationSeconds (300 by default) are over"
        return
    against = {name: statuses[row] for name, statuses in explanation.statuses.items() if statuses[row] is not None}
    for plugin, status in against.items():
        why = "; ".join(status.reasons) if status is not None else ""
        if phase == "Running" or plugin not in _KUBELET:
            yield f"the scheduler would not choose {node} ({plugin}: {why})"
        else:
            yield f"the kubelet of {node} refuses the pod ({plugin}: {why})"
    if against and phase == "Running":
        yield "running pods are not rescheduled: the only node change that evicts them is a NoExecute taint"
    elif against:
        yield (
            "a pod that is created with spec.nodeName bypasses the scheduler; the kubelet only checks resources, node "
            "affinity, host ports and NoExecute taints"
        )


def find_warnings(given: Manifests, framework: Framework, explanation: Explanation) -> Iterator[str]:
    """Yield warnings, most relevant first."""
    pod, node = explanation.pod, explanation.bound_to or explanation.decision.node
    if pod.spec.resource_claims and "DynamicResources" not in framework.plugins:
        names = ", ".join(claim.name or "" for claim in pod.spec.resource_claims)
        yield f"whether a node has devices for the pod's resourceClaims ({names}) was not checked"
    elif pod.spec.resource_claims:
        slices = [s.name for s in given.every(ResourceSlice) if any(d.binding_conditions for d in s.spec.devices)]
        if slices:
            yield (
                f"devices of ResourceSlice {first(slices)} have bindingConditions: a pod is bound when their driver "
                "has met those of its devices, which is assumed here"
            )
    if explanation.bound_to is not None and explanation.bound_to in explanation.nodes:
        yield from find_bound_warnings(framework.table, explanation, explanation.bound_to)
    yield from find_claim_warnings(given, pod, node, bound=explanation.bound_to is not None)
    if explanation.decision.victims:
        yield from find_broken(given, explanation.decision.victims, explanation.decision.nominated_node or "")
    if explanation.nearest:
        if pod.pod.status.nominated_node_name and not explanation.decision.victims:
            yield f"the pod is nominated to {pod.pod.status.nominated_node_name}: it waits there for pods to end"
        yield from _leaving(framework.table, explanation.nearest)
        yield from _equals(framework.table, explanation)
        yield from _unknown_labels(framework.table, pod)
        yield from _cores(framework.table, pod)
    if len(explanation.scores) and explanation.decision.feasible > 1:
        yield from _assumed(framework.table, explanation)
    if explanation.decision.node is not None and explanation.bound_to is None:
        yield from _tolerated(framework.table, explanation)
        yield from _last_message(pod)


def _leaving(table: NodeTable, nodes: Iterable[str]) -> Iterator[str]:
    """Warn that terminating pods still hold their resources."""
    for name in nodes:
        leaving = [placed.pod for placed in table.pods_on(name) if placed.pod.terminating]
        if leaving:
            cpu, memory = (sum(pod.request(resource) for pod in leaving) for resource in (CPU, MEMORY))
            names = first([pod.key for pod in leaving])
            freed = f"{shown(CPU, cpu)} cpu and {shown(MEMORY, memory)} memory"
            yield f"on {name} {names} {'is' if len(leaving) == 1 else 'are'} being deleted: {freed} will be freed"


def _equals(table: NodeTable, explanation: Explanation) -> Iterator[str]:
    """Report nodes that are blocked only by pods that cannot be preempted."""
    priority = explanation.pod.priority
    if explanation.pod.spec.preemption_policy == "Never":
        if priority:
            yield f"the pod has priority {priority} and preemptionPolicy Never: it waits, and evicts no other pod"
        return
    if explanation.decision.victims:
        return
    for name, obstacles in explanation.nearest.items():
        lasting = {obstacle.plugin for obstacle in explanation.another_node[name]}
        pods = [placed.pod for placed in table.pods_on(name)]
        alone = not lasting.intersection(obstacle.plugin for obstacle in obstacles)
        if pods and alone and all(pod.priority >= priority for pod in pods):
            lowest = f"no pod there has a priority below this one's {priority}"
            yield f"preemption finds no victims on {name}: {lowest}; a higher one would help"


def _unknown_labels(table: NodeTable, pod: PodView) -> Iterator[str]:
    """Report required labels that no node has, with the existing values."""
    wanted: list[tuple[str, tuple[str, ...]]] = [(key, (value,)) for key, value in pod.spec.node_selector.items()]
    required = pod.spec.required_nodes
    for term in required.node_selector_terms if required else ():
        wanted += [(r.key or "", r.values) for r in term.match_expressions if r.operator == IN]
    for key, values in wanted:
        present = {node.metadata.labels[key] for node in table.nodes if key in node.metadata.labels}
        if present.isdisjoint(values):
            others = f"; there is {first([f'{key}={other}' for other in sorted(present)])}" if present else ""
            yield f"no node has label {key}={' or '.join(values)}{others}"


def _cores(table: NodeTable, pod: PodView) -> Iterator[str]:
    """Warn about a CPU request that was probably meant in millicores."""
    wanted = pod.requests.get(CPU, 0)
    nodes = NodeView(table)
    if wanted % 100_000 == 0 and nodes.allocatable(CPU).max() < wanted <= 1000 * nodes.free(CPU).max():
        yield f"cpu: {wanted // 1000} means {wanted // 1000} cores; {wanted // 1000}m are thousandths of one"


def _tolerated(table: NodeTable, explanation: Explanation) -> Iterator[str]:
    """Warn that a toleration does not attract a pod to tainted nodes."""
    spec, chosen = explanation.pod.spec, explanation.decision.node
    if spec.node_selector or (spec.affinity and spec.affinity.node_affinity):
        return
    special = []
    for row in np.flatnonzero(explanation.feasible).tolist():
        taints = table.nodes[row].spec.taints
        named = [t.key for t in spec.tolerations if t.key and not t.key.startswith("node.kubernetes.io/")]
        if any(taint.effect == "NoSchedule" and taint.key in named for taint in taints):
            special.append(explanation.nodes[row])
    if special and chosen not in special:
        yield f"tolerations only allow {first(special)}: a nodeSelector or node affinity would draw the pod there"


def _last_message(pod: PodView) -> Iterator[str]:
    """Report the last scheduling failure of a pod that would fit now."""
    for condition in pod.pod.status.conditions:
        if condition.type == "PodScheduled" and condition.status == "False" and condition.message:
            yield f"last scheduler message: {condition.message}"


def _assumed(table: NodeTable, explanation: Explanation) -> Iterator[str]:
    """Warn that scoring assumes default requests for containers without any, unlike kubectl describe."""
    ranking = explanation.ranking().set_index("node")
    if "NodeResourcesFit" not in ranking:
        return
    best = [explanation.decision.node, *(name for name in ranking.index if name != explanation.decision.node)][:2]
    view = NodeView(table, np.array([table.index[name] for name in best if name], dtype=np.intp))
    counted, real = view.nonzero_requested(CPU), view.requested(CPU)
    assumed = "a container without requests as if it requested 100m cpu and 200Mi memory"
    # Warn if the node with fewer requests counts as the fuller one.
    if (int(counted[0]) - int(counted[-1])) * (int(real[0]) - int(real[-1])) < 0:
        parts = [
            f"{name} has {shown(CPU, int(here))} cpu requested and counts as {shown(CPU, int(as_if))}"
            for name, as_if, here in zip(best, counted, real, strict=True)
        ]
        yield f"NodeResourcesFit scores {assumed}: {', '.join(parts)}"
        return
    # Also warn if a node looks empty because its pods request nothing.
    lead = (ranking.loc[best[0]] - ranking.loc[best[1]]).drop("total")
    there = [placed.pod for placed in table.pods_on(explanation.decision.node or "")]
    idle = sum(not pod.requests.get(CPU) for pod in there)
    by_resources = lead.index.str.startswith("NodeResources")
    points = lead.to_numpy()
    if 2 * idle > len(there) and points[by_resources].sum() > max(points[~by_resources].sum(), 0):
        yield (
            f"most pods on {explanation.decision.node} request no cpu: the scheduler considers requests, not usage, "
            f"and scores {assumed}"
        )


_CRITERIA = (
    "violates fewer disruption budgets",
    "has victims of lower priority",
    "has a lower sum of victim priorities",
    "has fewer victims",
    "has more recently started victims",
)
"""In the order in which kube-scheduler compares nodes (pickOneNodeForPreemption)."""
_SUM = 3
"""Index of the priority sum among the criteria."""


def find_choice(
    given: Manifests, framework: Framework, cycle: Cycle, pod: PodView, decision: Decision
) -> Iterator[str]:
    """Describe the choice among several candidate nodes."""
    plugin: Any = framework.plugins.get("DefaultPreemption")
    if plugin is None:
        return
    helper = framework.preemption_helper(cycle, pod)
    analysis = plugin.analyse(cycle, pod, helper)
    if not 1 <= analysis.decided_by <= len(_CRITERIA) or len(analysis.candidates) < 2:
        return
    other = next(c for c in analysis.candidates if helper.name(c.row) != decision.nominated_node)
    criterion = _CRITERIA[analysis.decided_by - 1]
    if analysis.decided_by == _SUM and len(other.victims) != len(decision.victims):
        criterion = _CRITERIA[_SUM]  # every pod adds the same large number to the sum
    victims = first([f"{victim.key} (priority {victim.priority})" for victim in other.victims])
    broken = [budget.key for budget, _ in _broken(given, [victim.key for victim in other.victims])]
    if analysis.decided_by == 1 and broken:
        victims += f", which PodDisruptionBudget {first(broken)} protects"
    yield (
        f"{decision.nominated_node} {criterion} than the other nodes where preemption would "
        f"help; {helper.name(other.row)} would lose {victims}"
    )


def find_broken(given: Manifests, victims: Iterable[str], node: str) -> Iterator[str]:
    """Describe the disruption budgets that evicting ``victims`` violates."""
    for budget, hit in _broken(given, victims):
        allowed = budget.status.disruptions_allowed or 0
        yield (
            f"evicting {first(hit)} from {node} violates PodDisruptionBudget {budget.key}, which allows {allowed} "
            "disruptions: preemption does this only if no node avoids a violation"
        )


def _broken(given: Manifests, victims: Iterable[str]) -> Iterator[tuple[PodDisruptionBudget, list[str]]]:
    """Find the violated budgets, each with its victims."""
    pods = [pod for key in victims if (pod := given.get(Pod, key)) is not None]
    for budget in given.every(PodDisruptionBudget):
        if budget.spec.selector is None:
            continue
        matcher = LabelSelectorMatcher(budget.spec.selector)
        hit = [pod.key for pod in pods if pod.namespace == budget.namespace and matcher.matches(pod.metadata.labels)]
        if len(hit) > (budget.status.disruptions_allowed or 0):
            yield budget, hit


_ONCE, _ONCE_POD = "ReadWriteOnce", "ReadWriteOncePod"
_EXCLUSIVE = ((_ONCE,), (_ONCE_POD,))
_LISTED = 3


def claims_of(given: Manifests, pod: PodView) -> Iterator[PersistentVolumeClaim]:
    """Yield those of the pod's claims that exist in the manifests."""
    for volume in pod.info.volumes:
        claim = given.get(PersistentVolumeClaim, f"{pod.namespace}/{claim_name(volume, pod.name)}")
        if claim is not None:
            yield claim


def waits_for_scheduler(given: Manifests, claim: PersistentVolumeClaim) -> bool:
    """Return whether the claim gets its volume once the scheduler has chosen a node."""
    named = given.get(StorageClass, class_of(claim))
    return not claim.spec.volume_name and named is not None and named.volume_binding_mode == WAIT_FOR_FIRST_CONSUMER


def find_claim_warnings(given: Manifests, pod: PodView, node: str | None, *, bound: bool) -> Iterator[str]:
    """Yield warnings about a pod's claims on its ``bound`` or chosen node (None if it has neither)."""
    known = [claim.name for claim in given.every(PersistentVolumeClaim) if claim.namespace == pod.namespace]
    for volume in pod.info.volumes:
        name = claim_name(volume, pod.name)
        if volume.persistent_volume_claim is not None and name and name not in known and known:
            close = nearest(name, known)
            yield f"there is no claim {name} in namespace {pod.namespace}" + (
                f"; did you mean {close}?" if close else ""
            )
    for claim in claims_of(given, pod):
        if not claim.spec.volume_name and not bound:
            yield from _unbound(given, claim, node)
    yield from _in_use(given, pod, node)


def _unbound(given: Manifests, claim: PersistentVolumeClaim, node: str | None) -> Iterator[str]:
    name = class_of(claim)
    found = given.get(StorageClass, name)
    if waits_for_scheduler(given, claim):
        if node is not None:
            yield f"claim {claim.name} is Pending until the pod has a node (WaitForFirstConsumer), as expected"
        elif found is not None:
            against = ", ".join(filter(None, (*_cannot_make(given, claim, found), _unfit(given, claim))))
            if against:
                yield f"claim {claim.name}: {against}"
        return
    if not name:
        why = "names no StorageClass, and none is the default"
    elif found is None:
        if not given.every(StorageClass):
            return
        close = nearest(name, [known.name for known in given.every(StorageClass)])
        why = f"names StorageClass {name}, which does not exist" + (f" (did you mean {close}?)" if close else "")
    elif found.provisioner == NO_PROVISIONER:
        why = f"needs a PersistentVolume of class {name}, which has no dynamic provisioning"
    else:
        yield (
            f"claim {claim.name} has no volume yet: {found.provisioner} provisions it (StorageClass {name}, "
            f"Immediate); if that takes long, kubectl describe pvc {claim.name} shows why"
        )
        return
    unfit = _unfit(given, claim)
    yield f"claim {claim.name} {why}" + (f"; {unfit}" if unfit else "")


def _cannot_make(given: Manifests, claim: PersistentVolumeClaim, found: StorageClass) -> Iterator[str]:
    """Describe where topology or capacity prevents provisioning."""
    places = [r for term in found.allowed_topologies for r in term.match_label_expressions]
    if places:
        where = " or ".join(f"{place.key} in ({', '.join(place.values)})" for place in places)
        yield f"StorageClass {found.name} provisions volumes only where {where}"
    pools = [pool.capacity for pool in given.every(CSIStorageCapacity) if pool.storage_class_name == found.name]
    largest = max((capacity for capacity in pools if capacity is not None), key=lambda one: one.nano, default=None)
    if largest is not None and largest < requested(claim):
        wanted = requested(claim)
        yield f"{found.provisioner} has at most {largest} of the {wanted} free in one place (CSIStorageCapacity)"


def _unfit(given: Manifests, claim: PersistentVolumeClaim) -> str:
    """Describe why the closest volumes do not match the claim."""
    volumes = given.every(PersistentVolume)
    volumes = [volume for volume in volumes if class_of(volume) == class_of(claim)] or volumes
    against = [f"volume {volume.name} {why}" for volume in volumes if (why := _against(volume, claim))]
    more = f" (and {len(against) - _LISTED} more)" if len(against) > _LISTED else ""
    return ", ".join(against[:_LISTED]) + more


def _against(volume: PersistentVolume, claim: PersistentVolumeClaim) -> str:
    ref = volume.spec.claim_ref
    if class_of(volume) != class_of(claim):
        return f"is of class {class_of(volume) or 'none'}"
    if ref is not None and not is_bound_to(volume, claim):
        return f"belongs to claim {ref.namespace}/{ref.name}"
    if capacity(volume) < requested(claim):
        return f"has {capacity(volume)} of the {requested(claim)} requested"
    modes = sorted(set(claim.spec.access_modes) - set(volume.spec.access_modes))
    if modes:
        return f"is not {', '.join(modes)}"
    return f"is {volume.status.phase}" if volume.status.phase != AVAILABLE else ""


def _in_use(given: Manifests, pod: PodView, node: str | None) -> Iterator[str]:
    """Report single-node and single-pod claims that another pod uses."""
    exclusive = {c.name: c.spec.access_modes for c in claims_of(given, pod) if c.spec.access_modes in _EXCLUSIVE}
    for other in given.every(Pod) if exclusive else ():
        if other.key == pod.key or other.namespace != pod.namespace or not other.spec.node_name:
            continue
        used = {claim_name(volume, other.name) for volume in other.spec.volumes}
        for name in (name for name in exclusive if name in used):
            where = f"claim {name} is {exclusive[name][0]}, and {other.key} uses it on {other.spec.node_name}"
            if exclusive[name] == (_ONCE_POD,):
                yield f"{where}: the pod waits until that one ends"
            elif node not in (None, other.spec.node_name):
                yield (
                    f"{where}: the scheduler does not check this, but the volume cannot be attached to {node} before "
                    "that pod ends, and this one stays in ContainerCreating (Multi-Attach error); a Deployment with "
                    "one such volume needs strategy Recreate"
                )
