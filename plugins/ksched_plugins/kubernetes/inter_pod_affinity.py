"""InterPodAffinity: affinity and anti-affinity of both the incoming pod and the placed pods.

Upstream: pkg/scheduler/framework/plugins/interpodaffinity/{filtering,scoring}.go. Upstream scans every pod; this uses
the table's count columns, summed per topology domain.

The queueing hints follow isSchedulableAfterPodChange and isSchedulableAfterNodeChange of v1.36: deleting a pod does
not requeue pods with affinity to it.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterable, Iterator, Sequence
from dataclasses import dataclass
from functools import partial

import numpy as np
from pydantic import Field

from ksched.framework import DEFAULT_FEATURES, Action, ClusterEvent, Cycle, EventToRegister, Features, Reject, Status
from ksched.framework.events import NODE, POD
from ksched.objects import Node, Pod
from ksched.tables import (
    AffinityTerm,
    Memo,
    Namespaces,
    NodeView,
    PodSelector,
    PodTerms,
    PodView,
    TermColumn,
    TermKind,
    terms_of,
)
from ksched.tables.arrays import BoolArray, Int64Array
from ksched_plugins.kubernetes.pods_in_words import first
from ksched_plugins.kubernetes.revisions import other_revisions
from ksched_plugins.plugin_args import PluginArgs

REASON_AFFINITY = "node(s) didn't match pod affinity rules"
REASON_ANTI_AFFINITY = "node(s) didn't match pod anti-affinity rules"
REASON_EXISTING = "node(s) didn't satisfy existing pods anti-affinity rules"

MAX_SCORE = 100


class InterPodAffinityArgs(PluginArgs):
    """``hardPodAffinityWeight``: what a placed pod's required affinity to the incoming pod is worth in the score.

    ``ignorePreferredTermsOfExistingPods``: pods without preferences of their own are not scored.
    """

    hard_pod_affinity_weight: int = Field(default=1, ge=0, le=100)
    ignore_preferred_terms_of_existing_pods: bool = False


@dataclass(frozen=True, slots=True)
class Incoming:
    """The incoming pod's terms as selectors of placed pods, each with its topology key."""

    near: PodSelector | None
    """Pods that all required affinity terms match: a pod counts for one term only if it matches them all."""
    near_keys: tuple[str, ...]
    apart: tuple[tuple[str, PodSelector], ...]
    preferred: tuple[tuple[str, PodSelector, int], ...]


class InterPodAffinity:
    """Filters by required terms of the pod and required anti-affinity of others, scores by everything preferred."""

    name = "InterPodAffinity"
    score_is_pure = True
    pre_filter_never_rejects = True
    Args = InterPodAffinityArgs

    def __init__(self, args: InterPodAffinityArgs, features: Features = DEFAULT_FEATURES) -> None:
        self._has_hints = features.scheduler_queueing_hints
        self._hard_weight = args.hard_pod_affinity_weight
        self._ignore_existing = args.ignore_preferred_terms_of_existing_pods
        self._incoming: Memo[PodTerms, tuple[int, Incoming]] = Memo()

    def events_to_register(self) -> Sequence[EventToRegister]:
        """Retry on pod additions and deletions, new nodes and label changes; v1.30 has no hints."""
        return (
            EventToRegister(
                ClusterEvent(POD, Action.ADD | Action.DELETE | Action.UPDATE_POD_LABEL),
                after_pod_change if self._has_hints else None,
            ),
            EventToRegister(
                ClusterEvent(NODE, Action.ADD | Action.UPDATE_NODE_LABEL),
                after_node_change if self._has_hints else None,
            ),
        )

    # -- filter ---------------------------------------------------------------------------------------------

    def retry_signature(self, cycle: Cycle, pod: PodView) -> Hashable | None:
        """Sign by labels if the pod or any other has terms."""
        return (pod.label_key,) if pod.info.pod_affinity or cycle.cluster.any_terms else ()

    def sign_pod(self, pod: PodView) -> Hashable | None:
        """Sign only pods without terms; other pods' terms depend on their labels alone."""
        return None if pod.info.pod_affinity else ()

    def is_dormant(self, pod: PodView, kinds: frozenset[type], affinity_terms: bool) -> bool:
        """Return whether neither the pod nor a placed one has a term."""
        return not (pod.info.pod_affinity or affinity_terms)

    def pre_filter(self, cycle: Cycle, pod: PodView) -> Status | None:
        """Skip where the pod requires nothing and no placed pod's anti-affinity to it is in any domain."""
        terms = terms_of(pod)
        if terms.required or terms.required_anti:
            return None
        nodes = cycle.cluster
        if not nodes.any_terms:
            return Status.skip()
        existing = nodes.existing_terms(TermKind.REQUIRED_ANTI, pod)
        in_a_domain = (column.total > _terms_per_domain(column, nodes)[0] for column in existing)
        return None if any(in_a_domain) else Status.skip()

    def add_pod(self, cycle: Cycle, pod: PodView, other: PodView, node_name: str) -> None:
        """Do nothing: Filter counts in the table, which simulations update."""

    def remove_pod(self, cycle: Cycle, pod: PodView, other: PodView, node_name: str) -> None:
        """Do nothing: Filter counts in the table, which simulations update."""

    def filter(self, cycle: Cycle, pod: PodView, nodes: NodeView) -> list[Reject]:
        """Report one reason per node: affinity (unresolvable), anti-affinity, then placed pods' anti-affinity."""
        incoming = self._compiled(pod, nodes.namespaces)
        rejects: list[Reject] = []
        if incoming.near is not None:
            rejects.append(Reject(self._not_near(incoming, pod, nodes), REASON_AFFINITY, resolvable=False))
        apart = [(key, nodes.pods_per_domain(selector, nodes.domains(key))) for key, selector in incoming.apart]
        unwanted = [
            (column.term.topology_key, _terms_per_domain(column, nodes))
            for column in nodes.existing_terms(TermKind.REQUIRED_ANTI, pod)
        ]
        for counts, reason in ((apart, REASON_ANTI_AFFINITY), (unwanted, REASON_EXISTING)):
            if (mask := _banned(counts, nodes, unless=rejects)) is not None:
                rejects.append(Reject(mask, reason))
        return rejects

    def remedy(self, cycle: Cycle, pod: PodView, node: NodeView) -> list[str]:
        """Report the topology domain and the pods that are missing from it or conflict."""
        incoming, labels, remedies = self._compiled(pod, node.namespaces), node.objects[0].metadata.labels, []
        if incoming.near is not None and self._not_near(incoming, pod, node)[0]:
            for key in incoming.near_keys:
                if key not in labels:
                    remedies.append(f"required pod affinity: the node needs label {key}")
                elif not _count_at(node, key, incoming.near):
                    wanted = " and ".join(map(str, incoming.near.matchers))
                    anywhere = next(_matching(incoming.near, cycle.cluster.pods()), None)
                    scope = f"in {key}={labels[key]}" if anywhere else "on any node"
                    spaces = sorted(incoming.near.namespaces or ())
                    among = f" of namespace {' or '.join(spaces)}" if spaces else ""
                    remedies.append(f"required pod affinity: no pod{among} with {wanted} runs {scope}")
        for key, selector in incoming.apart:
            if key in labels and (count := _count_at(node, key, selector)):
                old = other_revisions(pod, selector, count, partial(_count_at, node, key))
                matches = first(_matching(selector, _neighbours(cycle.cluster, key, labels[key])))
                remedies.append(f"required pod anti-affinity: {matches} in {key}={labels[key]} keeps the pod away{old}")
        for column in node.existing_terms(TermKind.REQUIRED_ANTI, pod):
            key = column.term.topology_key
            domain = int(node.of_rows(node.domains(key).ids)[0])
            if domain and _terms_per_domain(column, node)[domain]:
                others = _neighbours(cycle.cluster, key, labels[key])
                matches = first(other for other in others if column.term in terms_of(other).required_anti)
                remedies.append(f"the required anti-affinity of {matches} in {key}={labels[key]} keeps the pod away")
        return remedies

    def _not_near(self, incoming: Incoming, pod: PodView, nodes: NodeView) -> BoolArray:
        """Return the nodes that lack a key or whose domain has no pod matching all terms."""
        assert incoming.near is not None
        labelled: BoolArray | None = None
        near: BoolArray | None = None
        anywhere = False
        for key in incoming.near_keys:
            domains = nodes.domains(key)
            inhabited = nodes.pods_per_domain(incoming.near, domains) > 0
            inhabited[0] = False
            anywhere = anywhere or bool(inhabited.any())
            ids = nodes.of_rows(domains.ids)
            here, present = inhabited[ids], ids != 0
            near = here if near is None else near & here
            labelled = present if labelled is None else labelled & present
        assert near is not None and labelled is not None
        if not anywhere and incoming.near.matches(pod.namespace, pod.labels, terminating=False):
            # The first of a group of pods with affinity to each other may go anywhere.
            return ~labelled
        return ~near

    # -- score ----------------------------------------------------------------------------------------------

    def pre_score(self, cycle: Cycle, pod: PodView, nodes: NodeView) -> Status | None:
        """Add up weights per topology key and domain; skips where no term applies in any domain."""
        preferred = terms_of(pod).preferred
        if self._ignore_existing and not preferred:
            return Status.skip()
        cluster = cycle.cluster
        if not preferred and not cluster.any_terms:
            return Status.skip()
        points: dict[str, Int64Array] = {}
        if preferred:
            for key, selector, weight in self._compiled(pod, cluster.namespaces).preferred:
                _add(points, key, weight, cluster.pods_per_domain(selector, cluster.domains(key)))
        for column, weight in self._existing(pod, cluster):
            _add(points, column.term.topology_key, weight, _terms_per_domain(column, cluster))
        if not points:
            return Status.skip()
        cycle.state[self.name] = points
        return None

    def _existing(self, pod: PodView, cluster: NodeView) -> Iterable[tuple[TermColumn, int]]:
        for column in cluster.existing_terms(TermKind.PREFERRED, pod):
            yield column, column.weight
        if self._hard_weight:
            for column in cluster.existing_terms(TermKind.REQUIRED, pod):
                yield column, self._hard_weight

    def score(self, cycle: Cycle, pod: PodView, nodes: NodeView) -> Int64Array:
        """Sum the scores of each node's domains, int64[n]."""
        total: Int64Array | None = None
        for key, points in cycle.state[self.name].items():
            node_points = points[nodes.of_rows(nodes.domains(key).ids)]
            total = node_points if total is None else total + node_points
        assert total is not None
        return total

    def normalize_score(self, cycle: Cycle, pod: PodView, scores: Int64Array) -> Int64Array:
        """Scale to 0..100 in floating point and truncate; all 0 if the scores are equal."""
        low, high = scores.min(), scores.max()
        if low == high:
            return np.zeros(len(scores), dtype=np.int64)
        # In this order as upstream: quotient first, so that truncation sees the same floats.
        few = high - low < len(scores)
        above = np.arange(high - low + 1) if few else scores - low
        points: Int64Array = (above / float(high - low) * MAX_SCORE).astype(np.int64)
        # A look-up is cheaper than arithmetic on every node.
        return points.take(scores - low) if few else points

    # -- compilation ----------------------------------------------------------------------------------------

    def _compiled(self, pod: PodView, namespaces: Namespaces) -> Incoming:
        terms = terms_of(pod)
        found = self._incoming.get(terms)
        if found is None or found[0] != namespaces.version:
            found = self._incoming[terms] = (namespaces.version, _compile(terms, namespaces))
        return found[1]


def _count_at(node: NodeView, key: str, selector: PodSelector) -> int:
    """Count the pods matching ``selector`` in one node's topology domain."""
    domains = node.domains(key)
    return int(node.pods_per_domain(selector, domains)[int(node.of_rows(domains.ids)[0])])


def _neighbours(cluster: NodeView, key: str, value: str) -> Iterator[PodView]:
    """Return the pods of a topology domain."""
    return cluster.pods(cluster.label(key) == value)


def _matching(selector: PodSelector, pods: Iterable[PodView]) -> Iterator[PodView]:
    return (pod for pod in pods if selector.matches(pod.namespace, pod.labels, pod.terminating))


def _terms_per_domain(column: TermColumn, nodes: NodeView) -> Int64Array:
    return nodes.terms_per_domain(column, nodes.domains(column.term.topology_key))


def _banned(counts: Iterable[tuple[str, Int64Array]], nodes: NodeView, *, unless: Sequence[Reject]) -> BoolArray | None:
    """Return the rows, other than those of ``unless``, in domains with a conflicting pod; None if there are none.

    ``counts`` are topology keys, each with such pods per domain. The nodes are visited once per key.
    """
    by_key: dict[str, Int64Array] = {}
    for key, pods in counts:
        by_key[key] = by_key[key] + pods if key in by_key else pods
    total: BoolArray | None = None
    for key, pods in by_key.items():
        banned = pods > 0
        banned[0] = False  # the nodes in no domain
        if banned.any():
            rows = banned[nodes.of_rows(nodes.domains(key).ids)]
            total = rows if total is None else total | rows
    if total is None:
        return None
    for earlier in unless:
        total = total & ~earlier.mask
    return total if total.any() else None


def _compile(terms: PodTerms, namespaces: Namespaces) -> Incoming:
    return Incoming(
        _selector(terms.required, namespaces) if terms.required else None,
        tuple(dict.fromkeys(term.topology_key for term in terms.required)),
        tuple((term.topology_key, _selector((term,), namespaces)) for term in terms.required_anti),
        tuple((term.topology_key, _selector((term,), namespaces), weight) for term, weight in terms.preferred),
    )


def _selector(terms: Sequence[AffinityTerm], namespaces: Namespaces) -> PodSelector:
    """Return a selector for pods that match all ``terms``, including terminating ones."""
    common: frozenset[str] | None = None
    for term in terms:
        selected = term.selected_namespaces(namespaces)
        if selected is not None:
            common = selected if common is None else common & selected
    return PodSelector((term.matcher for term in terms), common, terminating=True)


def _add(points: dict[str, Int64Array], key: str, weight: int, counts: Int64Array) -> None:
    """Add ``weight`` per counted pod; keys with no pod in any domain stay out."""
    if not counts[1:].any():
        return
    weighted = counts * weight
    weighted[0] = 0
    before = points.get(key)
    points[key] = weighted if before is None else before + weighted


def after_pod_change(pod: PodView, old: Pod | None, new: Pod | None) -> bool:
    """Return whether a pod matching the affinity appeared, or a conflicting one was deleted or relabelled."""
    if any(other is not None and not other.spec.node_name for other in (old, new)):
        return False
    terms = terms_of(pod)
    if new is not None and _wanted(terms.required, new) and not (old is not None and _wanted(terms.required, old)):
        return True
    if old is None:
        return False
    kept_away = any(_term_matches(term, old) and not (new and _term_matches(term, new)) for term in terms.required_anti)
    return kept_away or (new is None and any(_term_matches(term, pod) for term in terms_of(PodView(old)).required_anti))


def after_node_change(pod: PodView, old: Node | None, new: Node) -> bool:
    """Return whether a node was added or moved to another domain of the pod's terms."""
    terms = terms_of(pod)
    keys = {term.topology_key for term in (*terms.required, *terms.required_anti)}
    if not keys or old is None:
        return True
    return any(old.metadata.labels.get(key) != new.metadata.labels.get(key) for key in keys)


def _wanted(terms: tuple[AffinityTerm, ...], other: Pod) -> bool:
    """Return whether one pod matches all affinity terms."""
    return bool(terms) and all(_term_matches(term, other) for term in terms)


def _term_matches(term: AffinityTerm, other: Pod | PodView) -> bool:
    """Return whether a term matches the pod, assuming that any namespace selector matches."""
    if other.namespace not in term.namespaces and term.namespace_selector is None:
        return False
    return term.matcher.matches(other.labels if isinstance(other, PodView) else other.metadata.labels)
