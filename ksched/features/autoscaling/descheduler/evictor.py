"""Decide which pods may be evicted, and how many (pkg/framework/plugins/defaultevictor, pkg/descheduler/evictions)."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable
from functools import cached_property

from ksched.errors import InputError
from ksched.features.autoscaling.descheduler.options import DeschedulerOptions, EvictorOptions
from ksched.features.autoscaling.snapshot import ClusterSnapshot, is_ready
from ksched.framework.descheduling import PREFER_NO_EVICTION
from ksched.framework.preempt.budgets import budgets_of
from ksched.objects.apis.scheduling import SYSTEM_CLASSES, PriorityClass
from ksched.objects.core.node import Node
from ksched.objects.core.pod import Pod
from ksched.objects.core.storage import PersistentVolumeClaim
from ksched.objects.machinery.selectors import requirement_matches
from ksched.objects.protection import Protection, protections
from ksched.objects.selector_syntax import parse_selector
from ksched.objects.wellknown import FAILED
from ksched.tables import PodView

EVICT = "descheduler.alpha.kubernetes.io/evict"
"""Pod annotation that overrides the evictor's rules, except ``node_fit`` and ``namespace_label_selector``."""
_OPTIONAL = {
    "FailedBarePods": Protection.NO_OWNER,
    "DaemonSetPods": Protection.DAEMON_SET,
    "SystemCriticalPods": Protection.CRITICAL,
    "PodsWithLocalStorage": Protection.LOCAL_VOLUME,
    "PodsWithResourceClaims": Protection.RESOURCE_CLAIMS,
}


def ready_nodes(snapshot: ClusterSnapshot, selector: str) -> list[Node]:
    """List the ready nodes that match a label selector."""
    rules = parse_selector(selector)
    return [
        node
        for node in snapshot.table.nodes
        if is_ready(node)
        and all(requirement_matches(op, values, node.metadata.labels.get(key)) for key, op, values in rules)
    ]


class Evictor:
    """The rules of one profile in one round. ``age`` returns the time (ns) since a timestamp."""

    def __init__(self, rules: EvictorOptions, snapshot: ClusterSnapshot, age: Callable[[str], int]) -> None:
        self._rules = rules
        self._snapshot = snapshot
        self._age = age
        self._honoured = [Protection.STATIC, *(_OPTIONAL[kind] for kind in rules.protect if kind in _OPTIONAL)]
        self._threshold = self._priority_threshold()

    def allows(self, pod: PodView) -> bool:
        """Test whether a pod may be evicted."""
        rules = self._rules
        namespaces = rules.namespace_label_selector
        return (
            self.is_candidate(pod)
            and (namespaces is None or namespaces.matches(self._snapshot.table.namespaces.labels(pod.namespace)))
            and (not rules.node_fit or not self._targets.isdisjoint(self._snapshot.other_places(pod)))
        )

    def is_candidate(self, pod: PodView) -> bool:
        """Test the rules that concern only the pod (upstream: Filter, as opposed to PreEvictionFilter)."""
        return EVICT in pod.annotations or self._passes(pod)

    def _passes(self, pod: PodView) -> bool:
        rules, started, owners = self._rules, pod.pod.status.start_time, pod.pod.metadata.owner_references
        return (
            not pod.terminating
            and not self._is_protected(pod.pod)
            and not (rules.no_eviction_policy == "Mandatory" and PREFER_NO_EVICTION in pod.annotations)
            and (self._threshold is None or pod.priority < self._threshold)
            and (rules.label_selector is None or rules.label_selector.matches(pod.labels))
            and (not rules.min_pod_age or (started is not None and self._age(started) >= rules.min_pod_age))
            and (rules.min_replicas < 2 or len(owners) != 1 or self._owned[owners[0].uid] >= rules.min_replicas)
        )

    def _is_protected(self, pod: Pod) -> bool:
        kinds = self._rules.protect
        honoured = self._honoured if pod.status.phase == FAILED else [Protection.NO_OWNER, *self._honoured]
        return (
            bool(protections(pod, honoured))
            or ("PodsWithPVC" in kinds and self._has_protected_claim(pod))
            or ("PodsWithoutPDB" in kinds and not any(budgets_of(self._snapshot.objects, pod)))
        )

    def _has_protected_claim(self, pod: Pod) -> bool:
        """A claim whose storage class is unknown counts as protected."""
        protected = self._rules.protected_storage_classes
        for source in filter(None, (volume.persistent_volume_claim for volume in pod.spec.volumes)):
            claim = self._snapshot.objects.get(PersistentVolumeClaim, pod.namespace or "", source.claim_name or "")
            name = None if claim is None else claim.spec.storage_class_name
            if not protected or not name or name in protected:
                return True
        return False

    def _priority_threshold(self) -> int | None:
        name = self._rules.priority_threshold_class
        if name is None:
            return self._rules.priority_threshold
        found = self._snapshot.objects.get(PriorityClass, "", name)
        if found is None and name not in SYSTEM_CLASSES:
            raise InputError(
                f"the descheduler's priority threshold names the PriorityClass {name!r}, which does not exist",
                hint="add that PriorityClass, or write the threshold as a value",
            )
        return SYSTEM_CLASSES[name] if found is None else found.value or 0

    @cached_property
    def _targets(self) -> set[str]:
        return {node.name for node in ready_nodes(self._snapshot, self._rules.node_selector)}

    @cached_property
    def _owned(self) -> Counter[str | None]:
        """The number of pods in any phase, by the uid of their owner."""
        snapshot = self._snapshot
        views = (*snapshot.pending.values(), *(placed.pod for _, placed in snapshot.table.pods()))
        pods = (*snapshot.finished_pods(), *(view.pod for view in views))
        return Counter(owner.uid for pod in pods for owner in pod.metadata.owner_references)


class EvictionCounts:
    """Counts the evictions of one round, over all profiles."""

    def __init__(self, options: DeschedulerOptions) -> None:
        self.taken: set[str] = set()
        """Uids of the pods counted."""
        self._options = options
        self._by_node: Counter[str | None] = Counter()
        self._by_namespace: Counter[str] = Counter()

    def allow(self, pod: PodView) -> bool:
        """Test whether the pod is not yet taken, and no limit is reached."""
        options = self._options
        return not (
            pod.uid in self.taken
            or _is_reached(options.max_evictions, len(self.taken))
            or _is_reached(options.max_evictions_per_node, self._by_node[pod.pod.spec.node_name])
            or _is_reached(options.max_evictions_per_namespace, self._by_namespace[pod.namespace])
        )

    def take(self, pod: PodView) -> None:
        """Count an eviction."""
        self.taken.add(pod.uid)
        self._by_node[pod.pod.spec.node_name] += 1
        self._by_namespace[pod.namespace] += 1

    def give_back(self, pod: PodView) -> None:
        """Stop counting an eviction that was refused."""
        self.taken.remove(pod.uid)
        self._by_node[pod.pod.spec.node_name] -= 1
        self._by_namespace[pod.namespace] -= 1


def _is_reached(limit: int | None, number: int) -> bool:
    return limit is not None and number >= limit
