"""Creation and rolling updates of DaemonSet pods (pkg/controller/daemon/util, update.go)."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import NamedTuple

from ksched.cluster.controllers.apps.revisions import REVISION_LABEL
from ksched.cluster.controllers.apps.rollout import resolve
from ksched.cluster.controllers.common.pods import controller_reference, pod_from_template
from ksched.objects.apis.apps import TEMPLATE_GENERATION, DaemonSet
from ksched.objects.core.pod import Affinity, NodeAffinity, Pod
from ksched.objects.daemons import daemon_tolerations
from ksched.objects.machinery.selectors import (
    IN,
    METADATA_NAME,
    NodeSelector,
    NodeSelectorRequirement,
    NodeSelectorTerm,
)

_GENERATION_LABEL = "pod-template-generation"


def new_pod(daemon_set: DaemonSet, digest: str, node: str) -> Pod:
    """Build a pod pinned to ``node``."""
    pod = unpinned_pod(daemon_set, digest)
    return pod.replaced(spec=pod.spec.replaced(affinity=_bound_to(node, pod.spec.affinity or Affinity())))


def unpinned_pod(daemon_set: DaemonSet, digest: str) -> Pod:
    """Build a pod of revision ``digest`` that any eligible node could run."""
    template = daemon_set.spec.template
    labels = template.metadata.labels | {REVISION_LABEL: digest}
    generation = _generation(daemon_set)
    if generation is not None:
        labels[_GENERATION_LABEL] = generation
    spec = template.spec.replaced(tolerations=daemon_tolerations(template.spec))
    pod = pod_from_template(template, daemon_set, controller_reference(daemon_set), labels=labels)
    return pod.replaced(spec=spec)


def target(pod: Pod) -> str | None:
    """Return the node that the pod is on or was made for."""
    if pod.spec.node_name:
        return pod.spec.node_name
    required = pod.spec.required_nodes
    for term in required.node_selector_terms if required is not None else ():
        for field in term.match_fields:
            if field.key == METADATA_NAME and field.operator == IN:
                return field.values[0] if len(field.values) == 1 else None
    return None


def age(pod: Pod) -> tuple[bool, str, str]:
    """Return a sort key that puts the oldest scheduled pod first."""
    return not pod.spec.node_name, pod.metadata.creation_timestamp or "", pod.name


def is_updated(daemon_set: DaemonSet, pod: Pod, digest: str) -> bool:
    """Return whether the pod is one of the present template."""
    labels, generation = pod.metadata.labels, _generation(daemon_set)
    if labels.get(REVISION_LABEL) == digest:
        return True
    return generation is not None and labels.get(_GENERATION_LABEL) == generation


def _generation(daemon_set: DaemonSet) -> str | None:
    """Parse the template generation annotation; return None if it is not a number."""
    text = daemon_set.metadata.annotations.get(TEMPLATE_GENERATION, "")
    return text if text.isdecimal() else None


def _bound_to(node: str, affinity: Affinity) -> Affinity:
    """Replace the required node affinity with a single node."""
    field = NodeSelectorRequirement(key=METADATA_NAME, operator=IN, values=(node,))
    selector = NodeSelector(node_selector_terms=(NodeSelectorTerm(match_fields=(field,)),))
    node_affinity = affinity.node_affinity or NodeAffinity()
    return affinity.replaced(
        node_affinity=node_affinity.replaced(required_during_scheduling_ignored_during_execution=selector)
    )


PodsByNode = Mapping[str, Sequence[Pod]]


class Moves(NamedTuple):
    """Pods to delete, and the names of nodes that get a pod."""

    delete: list[Pod]
    create: list[str]


class DaemonRollout:
    """A DaemonSet's rolling update; ``is_available`` tests pods and ``wants`` tests node names."""

    def __init__(
        self, daemon_set: DaemonSet, digest: str, is_available: Callable[[Pod], bool], wants: Callable[[str], bool]
    ) -> None:
        self._set = daemon_set
        self._digest = digest
        self._is_available = is_available
        self._wants = wants

    def next_moves(self, pods: PodsByNode, desired: int) -> Moves:
        """Plan the next step; ``desired`` is the number of nodes that should have a pod."""
        surge, unavailable = limits(self._set, desired)
        return self._surge(pods, surge, desired) if surge else self._replace(pods, unavailable)

    def _pair(self, pods: Sequence[Pod]) -> tuple[list[Pod], list[Pod]]:
        """Split non-terminating pods into updated and old ones."""
        staying = [pod for pod in pods if pod.metadata.deletion_timestamp is None]
        new = [pod for pod in staying if is_updated(self._set, pod, self._digest)]
        return new, [pod for pod in staying if pod not in new]

    def _replace(self, pods: PodsByNode, most: int) -> Moves:
        """Delete old pods: all that are not available, others as long as no more than ``most`` nodes lack one."""
        gone, candidates, missing = [], [], 0
        for on_node in pods.values():
            new, old = self._pair(on_node)
            if len(new) + len(old) != 1:
                missing += 1  # none yet, or too many, which _manage handles
            elif new:
                missing += not self._is_available(new[0])
            elif not self._is_available(old[0]):
                gone.append(old[0])
                missing += 1
            elif missing < most:
                candidates.append(old[0])
        return Moves(gone + candidates[: max(most - missing, 0)], [])

    def _surge(self, pods: PodsByNode, most: int, desired: int) -> Moves:
        """Give ``most`` nodes at a time a new pod beside the old one, and delete the old one when the new one works."""
        delete: list[Pod] = []
        unwanted: list[Pod] = []
        now: list[str] = []
        candidates: list[str] = []
        surging = available = 0
        for node, on_node in pods.items():
            new, old = self._pair(on_node)
            if len(new) > 1 or len(old) > 1:
                surging += 1
                continue
            available += any(self._is_available(pod) for pod in old or new)
            if not old:
                continue
            if new:
                if self._is_available(new[0]):
                    delete += old
                else:
                    surging += 1
            elif not self._wants(node):
                (unwanted if self._is_available(old[0]) else delete).append(old[0])
            elif not self._is_available(old[0]):
                now.append(node)
            elif surging < most:
                candidates.append(node)
        # Delete misplaced pods only once replacements are available, to keep the desired count.
        delete += unwanted[: max(available - desired, 0)]
        return Moves(delete, now + candidates[: max(most - surging, 0)])


def limits(daemon_set: DaemonSet, desired: int) -> tuple[int, int]:
    """Return (maxSurge, maxUnavailable); the latter is 1 if both would be 0."""
    strategy = daemon_set.spec.update_strategy
    rolling = strategy.rolling_update if strategy is not None and strategy.type == "RollingUpdate" else None
    surge = resolve(rolling.max_surge if rolling else None, desired, up=True, default=0)
    unavailable = resolve(rolling.max_unavailable if rolling else None, desired, up=True, default=0)
    return surge, unavailable or int(desired > 0 and not surge)


def allows_surge(daemon_set: DaemonSet) -> bool:
    """Return whether a node may have two pods for a while."""
    return limits(daemon_set, 1)[0] > 0
