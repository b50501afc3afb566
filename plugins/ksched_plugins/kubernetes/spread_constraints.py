"""Topology spread constraints compiled for one kind of pod (upstream: podtopologyspread/common.go).

The default selector follows DefaultSelector in pkg/scheduler/framework/plugins/helper/spread.go.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterable, Mapping
from dataclasses import dataclass

from ksched.framework.listers import Listers
from ksched.objects import (
    LabelSelector,
    LabelSelectorMatcher,
    OwnerReference,
    ReplicaSet,
    ReplicationController,
    Service,
    StatefulSet,
    TopologySpreadConstraint,
)
from ksched.objects.wellknown import HOSTNAME_LABEL, ZONE_LABEL
from ksched.tables import PodSelector, PodView

HARD = "DoNotSchedule"
SOFT = "ScheduleAnyway"
HONOR = "Honor"
IGNORE = "Ignore"

SYSTEM_DEFAULTS = (
    TopologySpreadConstraint(topology_key=HOSTNAME_LABEL, when_unsatisfiable=SOFT, max_skew=3),
    TopologySpreadConstraint(topology_key=ZONE_LABEL, when_unsatisfiable=SOFT, max_skew=5),
)
"""kube-scheduler's defaults for pods of services and controllers that have no constraints."""
SELECTING_KINDS = (Service, ReplicationController, ReplicaSet, StatefulSet)
"""The kinds from which default constraints take their selector."""


@dataclass(frozen=True, slots=True, eq=False)
class Constraint:
    """One constraint as it applies to a pod.

    ``counted`` is None where nothing is ever counted: an empty selector selects no pod, although it selects the
    incoming pod itself (``self_match`` 1). ``honor_affinity`` and ``honor_taints`` leave nodes out that the pod cannot
    run on.
    """

    key: str
    max_skew: int
    min_domains: int
    counted: PodSelector | None
    self_match: int
    honor_affinity: bool
    honor_taints: bool


@dataclass(frozen=True, slots=True, eq=False)
class Constraints:
    """A pod's constraints of one kind, in their order. ``all_keys``: nodes that lack one of the keys take no part."""

    each: tuple[Constraint, ...]
    all_keys: bool
    layout_key: Hashable
    """Equal for all constraints that divide the same nodes into the same domains, whichever pods they count."""

    @classmethod
    def of(cls, each: tuple[Constraint, ...], pod: PodView, *, all_keys: bool = True) -> Constraints:
        """Combine the compiled constraints of a pod."""
        nodes: Hashable = frozenset(pod.spec.node_selector.items())
        if pod.spec.required_nodes is not None or any(constraint.honor_taints for constraint in each):
            nodes = pod.info
        rules = tuple((constraint.key, constraint.honor_affinity, constraint.honor_taints) for constraint in each)
        return cls(each, all_keys, (rules, all_keys, nodes))


def compile_constraints(
    constraints: Iterable[TopologySpreadConstraint],
    action: str,
    pod: PodView,
    selector: LabelSelectorMatcher | None = None,
) -> tuple[Constraint, ...]:
    """Return the constraints with ``whenUnsatisfiable: action``; ``selector`` replaces theirs (defaults have none)."""
    applying = (constraint for constraint in constraints if constraint.when_unsatisfiable == action)
    return tuple(_compiled(one, selector or selector_of(one, pod.labels), pod) for one in applying)


def _compiled(constraint: TopologySpreadConstraint, matcher: LabelSelectorMatcher, pod: PodView) -> Constraint:
    return Constraint(
        key=constraint.topology_key or "",
        max_skew=constraint.max_skew or 0,
        min_domains=1 if constraint.min_domains is None else constraint.min_domains,
        counted=None if matcher.empty else PodSelector((matcher,), frozenset((pod.namespace,)), terminating=False),
        self_match=int(matcher.matches(pod.labels)),
        honor_affinity=(constraint.node_affinity_policy or HONOR) == HONOR,
        honor_taints=(constraint.node_taints_policy or IGNORE) == HONOR,
    )


def selector_of(constraint: TopologySpreadConstraint, labels: Mapping[str, str]) -> LabelSelectorMatcher:
    """Return the selector extended by the pod's ``matchLabelKeys`` values, ignoring keys that it lacks."""
    matcher = LabelSelectorMatcher(constraint.label_selector)
    return matcher.with_labels({key: labels[key] for key in constraint.match_label_keys if key in labels})


def keys_read(constraints: Iterable[TopologySpreadConstraint]) -> tuple[str, ...]:
    """Return the pod label keys that the compiled constraints depend on."""
    keys: dict[str, None] = {}
    for constraint in constraints:
        keys.update(dict.fromkeys(LabelSelectorMatcher(constraint.label_selector).keys))
        keys.update(dict.fromkeys(constraint.match_label_keys))
    return tuple(keys)


def versions(objects: Listers) -> tuple[int, ...]:
    """Return a version that changes whenever an owner's selector may have changed."""
    return tuple(map(objects.version, SELECTING_KINDS))


def owner_selector(pod: PodView, objects: Listers) -> LabelSelectorMatcher | None:
    """Return the selectors of all services and of the controlling owner together; None where that is no restriction."""
    labels: dict[str, str] = {}
    # An empty selector would match and add nothing.
    for label in sorted(pod.labels.items()):
        for service in objects.having(Service, _first_selected, (pod.namespace, label)):
            if service.spec.selector.items() <= pod.labels.items():
                labels.update(service.spec.selector)
    owner = pod.pod.metadata.controller
    extra = None
    if owner is not None:
        kind, name = (owner.api_version, owner.kind), owner.name or ""
        if kind == ("v1", "ReplicationController"):
            controller = objects.get(ReplicationController, pod.namespace, name)
            labels.update((controller.spec.selector or {}) if controller else {})
        else:
            extra = _set_selector(owner, pod.namespace, objects)
    matcher = LabelSelectorMatcher(labels)
    if extra is not None:
        matcher = matcher.and_also(LabelSelectorMatcher(extra))
    return None if matcher.empty else matcher


def _first_selected(service: Service) -> tuple[str, tuple[str, str] | None]:
    return service.namespace or "default", min(service.spec.selector.items(), default=None)


def _set_selector(owner: OwnerReference, namespace: str, objects: Listers) -> LabelSelector | None:
    """Return the selector of the owning ReplicaSet or StatefulSet."""
    if owner.api_version != "apps/v1":
        return None
    found: ReplicaSet | StatefulSet | None = None
    if owner.kind == "ReplicaSet":
        found = objects.get(ReplicaSet, namespace, owner.name or "")
    elif owner.kind == "StatefulSet":
        found = objects.get(StatefulSet, namespace, owner.name or "")
    return found.spec.selector if found is not None else None
