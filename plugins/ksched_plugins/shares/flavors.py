"""Chooses the ResourceFlavors of a workload, as Kueue's flavor assigner does.

Upstream: pkg/scheduler/flavorassigner and preemption/preemption_oracle.go of kubernetes-sigs/kueue.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Container, Mapping, Sequence
from enum import IntEnum
from typing import NamedTuple

from ksched.objects import PODS, PodSpec, find_untolerated
from ksched.objects.machinery.selectors import term_matches
from ksched_plugins.shares.quota import ClusterQueue, Flavor, FlavorGroup, PodSet, Workload
from ksched_plugins.shares.reclaim import Target

FindTargets = Callable[[ClusterQueue, Workload], Sequence[Target] | None]
"""Returns the workloads to preempt for one that does not fit, or None if it may not preempt."""


class _Mode(IntEnum):
    """How a request can be met in a flavor, from worst to best."""

    NO_FIT = 0
    NO_CANDIDATES = 1
    PREEMPT = 2
    RECLAIM = 3
    FIT = 4


class _Fit(NamedTuple):
    mode: _Mode
    borrows: bool = False


def mismatch(flavor: Flavor, spec: PodSpec) -> str | None:
    """Return why a pod cannot use a flavor, or None if it can. Only the label keys that the flavor sets count."""
    taint = find_untolerated(flavor.taints, spec.tolerations, ("NoSchedule", "NoExecute"))
    if taint is not None:
        return f"the pod does not tolerate the taint {taint.key} of the ResourceFlavor {flavor.name}"
    labels = flavor.labels
    if any(labels.get(key, value) != value for key, value in spec.node_selector.items()):
        return f"the pod's nodeSelector contradicts the nodeLabels of the ResourceFlavor {flavor.name}"
    required = spec.required_nodes
    if required is None or not required.node_selector_terms:
        return None
    for term in required.node_selector_terms:
        relevant = tuple(one for one in term.match_expressions if one.key in labels)
        if not relevant or term_matches(term.replaced(match_expressions=relevant, match_fields=()), labels, ""):
            return None
    return f"the pod's node affinity contradicts the nodeLabels of the ResourceFlavor {flavor.name}"


def pod_set_of(queue: ClusterQueue, requests: Mapping[str, int], spec: PodSpec | None) -> PodSet:
    """Describe a pod to a queue, without the resources that have no quota. Without a ``spec``, all flavors suit it."""
    amounts, flavors = [], []
    for group in queue.groups:
        if covered := tuple((name, amount) for name, amount in requests.items() if name in group.resources):
            amounts.append(covered)
            flavors.append(tuple(one for one in group.flavors if spec is None or mismatch(one, spec) is None))
    return PodSet(tuple(amounts), tuple(flavors))


def topology_mismatch(queue: ClusterQueue, flavor: Flavor, asks: bool) -> str | None:
    """Return why a pod that ``asks`` for a topology, or does not, cannot use a flavor; None if it can.

    If all flavors of the queue have a topology, it is implied. If none has, the request does not concern the queue.
    """
    if flavor.has_topology == asks or len({one.has_topology for group in queue.groups for one in group.flavors}) == 1:
        return None
    if asks:
        return f"the pod asks for a topology, and the ResourceFlavor {flavor.name} has no topologyName"
    return f"the ResourceFlavor {flavor.name} has a topologyName and others do not, so it needs a topology annotation"


def with_topology(queue: ClusterQueue, pod_set: PodSet, asks: bool) -> PodSet:
    """Narrow the flavors of a pod by :func:`topology_mismatch`. Any flavor may provide a quota for the pods' number."""
    usable = (
        tuple(one for one in flavors if (asks and requests == ((PODS, 1),)) or not topology_mismatch(queue, one, asks))
        for requests, flavors in zip(pod_set.requests, pod_set.flavors, strict=True)
    )
    return pod_set._replace(flavors=tuple(usable))


def unusable_group(queue: ClusterQueue, pod_set: PodSet) -> FlavorGroup | None:
    """Return a resource group that the pods need and of which they can use no flavor."""
    for requests, flavors in zip(pod_set.requests, pod_set.flavors, strict=True):
        if not flavors:
            return next(group for group in queue.groups if requests[0][0] in group.resources)
    return None


def on_node(pod_set: PodSet, labels: Mapping[str, str]) -> PodSet:
    """Narrow the flavors of a pod to those whose labels its node has, in each group that has such a flavor."""
    matching = [tuple(one for one in flavors if one.labels.items() <= labels.items()) for flavors in pod_set.flavors]
    return pod_set._replace(flavors=tuple(new or old for new, old in zip(matching, pod_set.flavors, strict=True)))


def has_flavor_choice(workload: Workload) -> bool:
    """Return whether any pods of a workload can use more than one flavor."""
    return any(len(flavors) > 1 for pod_set in workload.pod_sets for flavors in pod_set.flavors)


def assign_flavors(
    queue: ClusterQueue, workload: Workload, find_targets: FindTargets, skipped: Container[Flavor] = ()
) -> None:
    """Choose a flavor for each pod set and resource group of a pending workload, and update its ``requests``.

    Where no flavor can meet the requests, the first one is chosen. ``skipped`` ones are chosen only where
    there is no other.
    """
    if not has_flavor_choice(workload):
        return
    total: Counter[str] = Counter()
    for pod_set, count in workload.pod_sets.items():
        chosen = []
        for requests, usable in zip(pod_set.requests, pod_set.flavors, strict=True):
            flavors = tuple(one for one in usable if one not in skipped) or usable
            best, best_rank = flavors[0], _rank(queue, _Fit(_Mode.NO_FIT))
            for flavor in flavors if len(flavors) > 1 else ():
                amounts = {(key := flavor.key(name)): total[key] + count * amount for name, amount in requests}
                fits = [_fit(queue, workload, key, amount, find_targets) for key, amount in amounts.items()]
                worst = min(fits, key=lambda fit: _rank(queue, fit))
                if _ends_search(queue, worst):
                    best = flavor
                    break
                if _rank(queue, worst) > best_rank:
                    best, best_rank = flavor, _rank(queue, worst)
            chosen.append(best)
            total.update({best.key(name): count * amount for name, amount in requests})
        workload.flavors[pod_set] = tuple(chosen)
    workload.requests = dict(total)


def _fit(queue: ClusterQueue, workload: Workload, key: str, amount: int, find_targets: FindTargets) -> _Fit:
    """Return how a queue can provide an amount of one resource in one flavor."""
    if amount <= queue.available(key):
        return _Fit(_Mode.FIT, queue.borrows(key, amount))
    targets = find_targets(queue, Workload(workload.name, {key: amount}, workload.priority, workload.created))
    if targets is None:
        return _Fit(_Mode.NO_FIT)
    own = [target.workload.requests[key] for target in targets if target.queue is queue]
    mode = _Mode.PREEMPT if own else _Mode.RECLAIM if targets else _Mode.NO_CANDIDATES
    return _Fit(mode, queue.cohort is not None and queue.borrows(key, amount - sum(own)))


def _rank(queue: ClusterQueue, fit: _Fit) -> tuple[int, int, int]:
    """Order fits from worst to best. The queue's preference decides only among those that admit the workload."""
    if queue.fungibility.prefers_preemption:
        return (min(fit.mode, _Mode.PREEMPT), not fit.borrows, fit.mode)
    return (min(fit.mode, _Mode.PREEMPT), fit.mode, not fit.borrows)


def _ends_search(queue: ClusterQueue, fit: _Fit) -> bool:
    policy = queue.fungibility
    is_enough = fit.mode is _Mode.FIT or (fit.mode >= _Mode.PREEMPT and policy.stops_to_preempt)
    return is_enough and (policy.stops_to_borrow or not fit.borrows)
