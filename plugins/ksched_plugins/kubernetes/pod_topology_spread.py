"""PodTopologySpread: matching pods spread evenly over topology domains, as a rule or as a preference.

Upstream: pkg/scheduler/framework/plugins/podtopologyspread/{plugin,common,filtering,scoring}.go. Upstream scans every
pod; this uses the table's count columns, summed per topology domain.
"""

from __future__ import annotations

import math
from collections.abc import Hashable, Sequence
from dataclasses import dataclass, field
from typing import Literal

import numpy as np
from pydantic import field_validator, model_validator

from ksched.framework import Action, ClusterEvent, Cycle, EventToRegister, Reject, Status
from ksched.framework.events import NODE, POD
from ksched.objects import TopologySpreadConstraint
from ksched.objects.wellknown import HOSTNAME_LABEL
from ksched.tables import Domains, Memo, NodeView, PodSelector, PodView
from ksched.tables.arrays import AnyArray, BoolArray, FloatArray, Int64Array, IntArray
from ksched_plugins.kubernetes.node_selection import selected_by
from ksched_plugins.kubernetes.revisions import other_revisions
from ksched_plugins.kubernetes.spread_constraints import (
    HARD,
    SELECTING_KINDS,
    SOFT,
    SYSTEM_DEFAULTS,
    Constraint,
    Constraints,
    compile_constraints,
    keys_read,
    owner_selector,
    versions,
)
from ksched_plugins.kubernetes.spread_hints import after_node_change, after_pod_change
from ksched_plugins.kubernetes.taint_toleration import tolerated_nodes
from ksched_plugins.plugin_args import PluginArgs

REASON_SKEW = "node(s) didn't match pod topology spread constraints"
REASON_LABEL = f"{REASON_SKEW} (missing required label)"

MAX_SCORE = 100


class PodTopologySpreadArgs(PluginArgs):
    """``defaultConstraints``: spread constraints for pods without any, with the selector of their services and owner.

    ``defaultingType``: System uses the built-in soft constraints, and List exactly ``defaultConstraints``.
    """

    default_constraints: tuple[TopologySpreadConstraint, ...] = ()
    defaulting_type: Literal["System", "List"] = "System"

    @field_validator("default_constraints")
    @classmethod
    def _valid(cls, constraints: tuple[TopologySpreadConstraint, ...]) -> tuple[TopologySpreadConstraint, ...]:
        seen: set[tuple[str | None, str | None]] = set()
        for constraint in constraints:
            if constraint.model_extra:
                raise ValueError(f"unknown key {sorted(constraint.model_extra)[0]}")
            if (constraint.max_skew or 0) <= 0:
                raise ValueError("maxSkew must be greater than zero")
            if not constraint.topology_key:
                raise ValueError("topologyKey can not be empty")
            if constraint.when_unsatisfiable not in (HARD, SOFT):
                raise ValueError(f"whenUnsatisfiable must be {HARD} or {SOFT}")
            if constraint.label_selector is not None:
                raise ValueError("constraint must not define a selector, as they deduced for each pod")
            pair = (constraint.topology_key, constraint.when_unsatisfiable)
            if pair in seen:
                raise ValueError(f"{pair[0]} is there twice with whenUnsatisfiable {pair[1]}")
            seen.add(pair)
        return constraints

    @model_validator(mode="after")
    def _system_has_its_own(self) -> PodTopologySpreadArgs:
        if self.defaulting_type == "System" and self.default_constraints:
            raise ValueError('defaultConstraints must be empty when defaultingType is "System"')
        return self


@dataclass(frozen=True, slots=True, eq=False)
class Part:
    """One constraint's view of the nodes, derived from the Node objects and the pod's spec alone.

    ``domains``: all nodes. ``eligible``: nodes that take part are in a domain, others in none. ``inhabited``: ids of
    domains with a node that takes part.
    """

    domains: Domains
    eligible: Domains
    inhabited: IntArray | slice
    count: int
    every: bool
    """Whether all nodes have the key."""


@dataclass(slots=True, eq=False)
class Layout:
    """The parts of a pod's constraints, and which nodes have all keys (None: every node)."""

    token: Domains
    parts: tuple[Part, ...]
    labelled: BoolArray | None


@dataclass(slots=True, eq=False)
class HardState:
    """Filter state: the constraints, and the AddPod and RemovePod corrections per constraint and domain."""

    constraints: Constraints
    changes: list[dict[int, int]] = field(default_factory=list)

    def clone(self) -> HardState:
        """Return a copy for one simulation."""
        return HardState(self.constraints, [dict(change) for change in self.changes])


@dataclass(slots=True, eq=False)
class SoftState:
    """Score state. ``scored`` bool[n] over the feasible nodes; None: all."""

    constraints: Constraints
    layout: Layout
    weights: list[float]
    scored: BoolArray | None


class PodTopologySpread:
    """Filters by DoNotSchedule constraints, scores by ScheduleAnyway constraints."""

    name = "PodTopologySpread"
    score_is_pure = True
    pre_filter_never_rejects = True
    Args = PodTopologySpreadArgs

    def __init__(self, args: PodTopologySpreadArgs) -> None:
        self._system = args.defaulting_type == "System"
        self._defaults = SYSTEM_DEFAULTS if self._system else args.default_constraints
        self._default_actions = {constraint.when_unsatisfiable for constraint in self._defaults}
        self._compiled: Memo[Hashable, Constraints | None] = Memo()
        self._keys: Memo[Hashable, tuple[str, ...]] = Memo()
        self._layouts: Memo[Hashable, Layout] = Memo()

    def retry_signature(self, cycle: Cycle, pod: PodView) -> Hashable | None:
        """Sign by the labels and the owner, from which hard constraints take their selectors."""
        return () if self.skips("preFilter", pod) else (pod.label_key, pod.owner)

    def sign_pod(self, pod: PodView) -> Hashable | None:
        """Sign only pods without constraints of their own, as upstream does."""
        return None if pod.spec.topology_spread_constraints else ()

    def is_dormant(self, pod: PodView, kinds: frozenset[type], affinity_terms: bool) -> bool:
        """Return whether the pod has no constraints, and no object can provide a selector for the defaults."""
        return not pod.spec.topology_spread_constraints and kinds.isdisjoint(SELECTING_KINDS)

    def skips(self, point: str, pod: PodView) -> bool:
        """Skip pods without explicit or default constraints for this extension point."""
        own = pod.spec.topology_spread_constraints
        actions = {constraint.when_unsatisfiable for constraint in own} if own else self._default_actions
        return (HARD if point == "preFilter" else SOFT) not in actions

    def events_to_register(self) -> Sequence[EventToRegister]:
        """Retry when pods or nodes are added, deleted or relabelled, or tolerations are added."""
        node_actions = Action.ADD | Action.DELETE | Action.UPDATE_NODE_LABEL | Action.UPDATE_NODE_TAINT
        pod_actions = Action.ADD | Action.DELETE | Action.UPDATE_POD_LABEL | Action.UPDATE_POD_TOLERATION
        return (
            EventToRegister(ClusterEvent(POD, pod_actions), after_pod_change),
            EventToRegister(ClusterEvent(NODE, node_actions), after_node_change),
        )

    # -- filter ---------------------------------------------------------------------------------------------

    def pre_filter(self, cycle: Cycle, pod: PodView) -> Status | None:
        """Skip pods without a hard constraint."""
        constraints = self._constraints(cycle, pod, HARD)
        if constraints is None:
            return Status.skip()
        cycle.state["PreFilter", self.name] = HardState(constraints, [{} for _ in constraints.each])
        return None

    def add_pod(self, cycle: Cycle, pod: PodView, other: PodView, node_name: str) -> None:
        """Correct the table's counts for a terminating pod."""
        self._changed(cycle, pod, other, node_name, 1)

    def remove_pod(self, cycle: Cycle, pod: PodView, other: PodView, node_name: str) -> None:
        """Correct the table's counts for a terminating pod.

        kube-scheduler does not count them, yet takes them off the count when preemption removes them in a what-if.
        """
        self._changed(cycle, pod, other, node_name, -1)

    def _changed(self, cycle: Cycle, pod: PodView, other: PodView, node_name: str, amount: int) -> None:
        if not other.terminating or other.namespace != pod.namespace:
            return
        state: HardState = cycle.state["PreFilter", self.name]
        row = int(cycle.node(node_name).rows[0])
        parts = self._layout(state.constraints, pod, cycle).parts
        for constraint, part, change in zip(state.constraints.each, parts, state.changes, strict=True):
            domain = int(part.eligible.ids[row])
            if domain and constraint.counted and constraint.counted.matches(other.namespace, other.labels, False):
                change[domain] = change.get(domain, 0) + amount

    def filter(self, cycle: Cycle, pod: PodView, nodes: NodeView) -> list[Reject]:
        """Report each node's first failed constraint: a missing label (unresolvable) or excess skew."""
        state: HardState = cycle.state["PreFilter", self.name]
        layout = self._layout(state.constraints, pod, cycle)
        missing: BoolArray | None = None
        skewed: BoolArray | None = None
        for constraint, part, change in zip(state.constraints.each, layout.parts, state.changes, strict=True):
            ids = nodes.of_rows(part.domains.ids)
            if not part.every:
                here = ids == 0
                missing = _also(missing, here if skewed is None else here & ~skewed)
            too_many = _too_many(constraint, part, change, nodes)
            if too_many is not None:
                here = too_many[ids]
                skewed = _also(skewed, here if missing is None else here & ~missing)
        rejects = []
        if missing is not None:
            rejects.append(Reject(missing, REASON_LABEL, resolvable=False))
        if skewed is not None:
            rejects.append(Reject(skewed, REASON_SKEW))
        return rejects

    def remedy(self, cycle: Cycle, pod: PodView, node: NodeView) -> list[str]:
        """Report the missing label or excess pods for every failed constraint."""
        state: HardState = cycle.state["PreFilter", self.name]
        layout, row, remedies = self._layout(state.constraints, pod, cycle), int(node.rows[0]), []
        for constraint, part, change in zip(state.constraints.each, layout.parts, state.changes, strict=True):
            domain = int(part.domains.ids[row])
            too_many = _too_many(constraint, part, change, node)
            if not domain and not part.every:
                remedies.append(f"the node needs label {constraint.key}, by whose values the pod is spread")
            elif too_many is not None and too_many[domain]:
                remedies.append(_skew(constraint, part, domain, pod, node, cycle.cluster))
        return remedies

    # -- score ----------------------------------------------------------------------------------------------

    def pre_score(self, cycle: Cycle, pod: PodView, nodes: NodeView) -> Status | None:
        """Weigh each constraint by the number of its domains among the feasible nodes."""
        constraints = self._constraints(cycle, pod, SOFT)
        if constraints is None:
            return Status.skip()
        layout = self._layout(constraints, pod, cycle)
        scored = None
        if constraints.all_keys and layout.labelled is not None:
            scored = nodes.of_rows(layout.labelled)
        weights = [
            math.log(_domains_among(constraint, part, nodes, scored) + 2)
            for constraint, part in zip(constraints.each, layout.parts, strict=True)
        ]
        cycle.state["PreScore", self.name] = SoftState(constraints, layout, weights, scored)
        return None

    def score(self, cycle: Cycle, pod: PodView, nodes: NodeView) -> Int64Array:
        """Return the rounded, weighted count of matching pods in a node's domains, int64[n]; 0 if it lacks a key."""
        state: SoftState = cycle.state["PreScore", self.name]
        total: FloatArray | None = None
        for constraint, part, weight in zip(state.constraints.each, state.layout.parts, state.weights, strict=True):
            points = _points(constraint, part, weight, nodes)
            total = points if total is None else total + points
        assert total is not None
        # Half away from zero: no score is negative, and none is just below one half.
        rounded = np.floor(total + 0.5).astype(np.int64)
        return rounded if state.scored is None else np.where(state.scored, rounded, 0)

    def normalize_score(self, cycle: Cycle, pod: PodView, scores: AnyArray) -> AnyArray:
        """Favour few matching pods: ``100 * (max + min - s) / max`` in integers; 0 for nodes that lack a key."""
        scored = cycle.state["PreScore", self.name].scored
        counted = scores if scored is None else scores[scored]
        if not len(counted):
            return np.zeros(len(scores), dtype=np.int64)
        low, high = int(counted.min()), int(counted.max())
        if high == 0:
            points = np.full(len(scores), MAX_SCORE, dtype=np.int64)
        else:
            points = MAX_SCORE * (high + low - scores) // high
        return points if scored is None else np.where(scored, points, 0)

    # -- constraints ----------------------------------------------------------------------------------------

    def _constraints(self, cycle: Cycle, pod: PodView, action: str) -> Constraints | None:
        """Return the pod's constraints of one kind, None if it has none; equal ones of different pods are shared."""
        own = pod.spec.topology_spread_constraints
        key: Hashable
        if own:
            labels = pod.labels
            key = (pod.info, pod.namespace, action, *(labels.get(k) for k in self._keys_read(pod)))
        elif action in self._default_actions:
            changes = versions(cycle.objects)
            if not any(changes):
                return None  # there is nothing to deduce a selector from
            owner = pod.pod.metadata.controller
            owned_by = (owner.api_version, owner.kind, owner.name) if owner else None
            key = (pod.info, pod.namespace, action, pod.label_key, owned_by, changes, id(cycle.objects))
        else:
            return None
        if key in self._compiled:
            return self._compiled[key]
        if own:
            compiled = Constraints.of(compile_constraints(own, action, pod), pod)
        else:
            selector = owner_selector(pod, cycle.objects)
            each = compile_constraints(self._defaults, action, pod, selector) if selector else ()
            compiled = Constraints.of(each, pod, all_keys=not self._system)
        kept = compiled if compiled.each else None
        self._compiled[key] = kept
        return kept

    def _keys_read(self, pod: PodView) -> tuple[str, ...]:
        keys = self._keys.get(pod.info)
        if keys is None:
            keys = keys_read(pod.spec.topology_spread_constraints)
            self._keys[pod.info] = keys
        return keys

    # -- nodes ----------------------------------------------------------------------------------------------

    def _layout(self, constraints: Constraints, pod: PodView, cycle: Cycle) -> Layout:
        """Return the layout, cached until a Node changes."""
        cluster = cycle.cluster
        token = cluster.domains(constraints.each[0].key)
        found = self._layouts.get(constraints.layout_key)
        if found is None or found.token is not token:
            found = _lay_out(constraints, pod, cluster, token)
            self._layouts[constraints.layout_key] = found
        return found


def _lay_out(constraints: Constraints, pod: PodView, cluster: NodeView, token: Domains) -> Layout:
    everywhere = np.ones(len(cluster), dtype=np.bool_)
    labelled = everywhere.copy()
    for constraint in constraints.each:
        labelled &= cluster.domains(constraint.key).labelled
    fits = tolerated = everywhere
    if any(constraint.honor_affinity for constraint in constraints.each):
        fits = selected_by(pod.spec, cluster)
    if any(constraint.honor_taints for constraint in constraints.each):
        tolerated = tolerated_nodes(pod, cluster)
    parts = []
    for constraint in constraints.each:
        taking_part = labelled if constraints.all_keys else everywhere
        if constraint.honor_affinity:
            taking_part = taking_part & fits
        if constraint.honor_taints:
            taking_part = taking_part & tolerated
        parts.append(_part(cluster.domains(constraint.key), taking_part))
    return Layout(token, tuple(parts), None if labelled.all() else labelled)


def _part(domains: Domains, taking_part: BoolArray) -> Part:
    eligible = domains.only(taking_part)
    if domains.empty is not None:
        # Upstream cannot tell a node without the label from one whose label is "": both count for the domain "".
        ids = np.where(taking_part & (domains.ids == 0), domains.empty, eligible.ids)
        eligible = Domains(ids, domains.size, domains.empty)
    inhabited = np.flatnonzero(eligible.members())
    inhabited = inhabited[inhabited != 0]
    dense = slice(1, None) if len(inhabited) == eligible.size - 1 else inhabited
    return Part(domains, eligible, dense, len(inhabited), bool(domains.labelled.all()))


def _too_many(constraint: Constraint, part: Part, change: dict[int, int], nodes: NodeView) -> BoolArray | None:
    """Return the domains where one more pod exceeds maxSkew, bool[size]; None if there are none."""
    if not part.count:
        return None
    pods = _pods(constraint, part, nodes)
    if change:
        pods = pods.copy()
        for domain, amount in change.items():
            pods[domain] += amount
    fewest = pods[part.inhabited].min() if part.count >= constraint.min_domains else 0
    too_many = pods > constraint.max_skew + fewest - constraint.self_match
    # A domain nothing takes part in counts as empty, it is not left out.
    too_many[0] = False
    return too_many if too_many.any() else None


def _skew(constraint: Constraint, part: Part, domain: int, pod: PodView, node: NodeView, cluster: NodeView) -> str:
    """Describe the overfull domain, the emptiest one and the setting that makes the latter eligible."""
    pods, key = _pods(constraint, part, node), constraint.key
    here = f"{key}={node.label(key)[0]} has {pods[domain]} matching pod(s)"
    if part.count < constraint.min_domains:
        return (
            f"{here}, and with {part.count} domain(s) of minDomains {constraint.min_domains} the global minimum is 0: "
            f"one more breaks maxSkew {constraint.max_skew}; add nodes with another {key}"
        )
    inhabited = np.arange(part.eligible.size)[part.inhabited]
    emptiest = int(inhabited[pods[inhabited].argmin()])
    rows = np.flatnonzero(part.eligible.ids == emptiest)
    other = f"{key}={cluster.label(key)[rows[0]]}"
    message = f"{here} and {other} has {pods[emptiest]}: one more breaks maxSkew {constraint.max_skew}"
    if not constraint.honor_taints and not tolerated_nodes(pod, cluster)[rows].any():
        return f"{message}; {other} counts although its taints keep the pod away, unless nodeTaintsPolicy is Honor"
    if not constraint.honor_affinity and not selected_by(pod.spec, cluster)[rows].any():
        return f"{message}; {other} counts although its labels keep the pod away, unless nodeAffinityPolicy is Honor"

    def count(selector: PodSelector) -> int:
        return int(node.pods_per_domain(selector, part.eligible)[domain])

    old = other_revisions(pod, constraint.counted, int(pods[domain]), count) if constraint.counted else ""
    return f"{message}{old or f'; pods must leave there, or come to {other} first'}"


def _pods(constraint: Constraint, part: Part, nodes: NodeView) -> Int64Array:
    """Count the matching pods per domain on eligible nodes."""
    if constraint.counted is None:
        return np.zeros(part.eligible.size, dtype=np.int64)
    return nodes.pods_per_domain(constraint.counted, part.eligible)


def _also(so_far: BoolArray | None, more: BoolArray) -> BoolArray:
    return more if so_far is None else so_far | more


def _domains_among(constraint: Constraint, part: Part, nodes: NodeView, scored: BoolArray | None) -> int:
    """Count the domains of the scored feasible nodes; hostnames are assumed distinct."""
    if constraint.key == HOSTNAME_LABEL:
        return len(nodes) if scored is None else int(scored.sum())
    ids = nodes.of_rows(part.domains.ids)
    if scored is not None:
        ids = ids[scored]
    seen = np.bincount(ids, minlength=part.domains.size) > 0
    if part.domains.empty is not None:
        seen[0] |= seen[part.domains.empty]
        seen[part.domains.empty] = False
    return int(np.count_nonzero(seen))


def _points(constraint: Constraint, part: Part, weight: float, nodes: NodeView) -> FloatArray:
    """Return ``matching pods x weight + maxSkew - 1``, float64[n]; 0 for nodes that lack the key."""
    ids = nodes.of_rows(part.domains.ids)
    if constraint.key == HOSTNAME_LABEL:
        points: FloatArray = np.zeros(len(nodes), dtype=np.float64)
        if constraint.counted is not None:
            np.multiply(nodes.pods_matching(constraint.counted), weight, out=points)
        points += constraint.max_skew - 1
        return points if part.every else np.where(ids != 0, points, 0.0)
    per_domain: FloatArray = np.multiply(_pods(constraint, part, nodes), weight, dtype=np.float64)
    per_domain += constraint.max_skew - 1
    per_domain[0] = 0.0
    return per_domain[ids]
