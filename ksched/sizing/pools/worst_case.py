"""Decide whether a pod finds a node wherever the pods before it have gone.

Scores are left out, so the answer holds for any tie-break, and for any policy with the same filters.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from functools import cache
from itertools import count
from typing import NamedTuple

import numpy as np

from ksched.sizing.pools.movers import Movers, Spread
from ksched.tables.arrays import BoolArray, FloatArray, Int64Array

_EXAMINED_NODES = 64
"""For this many of a pod's nodes, the least contested, only the rivals that could go there are counted."""
_SHARE_STEPS = 1000
_ROUNDING = 1e-6


class Rivals(NamedTuple):
    """Kinds of pods: the ``requests`` of each, int64[q, r], and their ``counts``, int64[q]."""

    requests: Int64Array
    counts: Int64Array


class Exclusion(NamedTuple):
    """A number of ``pods`` of which each rules out one of the nodes' ``domains``, int64[n], as anti-affinity does."""

    domains: Int64Array
    pods: int


def may_take_all(slack: Int64Array, is_spare: BoolArray, rivals: Rivals, exclusions: Sequence[Exclusion]) -> bool:
    """Return False if other pods cannot take all nodes of a pod, whichever nodes the scheduler gives them.

    To take a node, they must use more of some resource than the pod leaves there. Give each pod a weight: every node
    then has a least weight that takes it, and if these add up to more than all pods weigh, one node is left. That holds
    for any weights, so several are tried. The answer errs only on the safe side.

    Args:
        slack: What each node has left beside the pod, int64[n, r]; negative where a resource does not limit it.
        is_spare: The nodes that the rivals are known to be too few for, bool[n].
        rivals: The pods that take resources.
        exclusions: The pods that take domains.
    """
    for weights in _weights(slack, rivals.requests):
        total = float(weights @ rivals.counts)
        costs = np.full(len(slack), total + 1)
        for resource in range(slack.shape[1]):
            least = _least_weight(slack[:, resource], rivals.requests[:, resource], weights, rivals.counts)
            costs = np.minimum(costs, least)
        costs[is_spare] = total + 1
        excluded = sum(np.sort(np.bincount(domains, costs))[::-1][:pods].sum() for domains, pods in exclusions)
        if costs.sum() - excluded > total:
            return False
    return True


def _weights(slack: Int64Array, requests: Int64Array) -> Iterator[Int64Array]:
    """Yield whole weights for the rivals: their request of each resource, and their largest share of a node."""
    for column in requests.T:
        yield column // max(int(np.gcd.reduce(column)), 1)
    shares = requests / (np.maximum(slack, 0).mean(axis=0) + requests.max(axis=0, initial=1))
    yield np.ceil(_SHARE_STEPS * shares.max(axis=1)).astype(np.int64)


def _least_weight(slack: Int64Array, requests: Int64Array, weights: Int64Array, counts: Int64Array) -> FloatArray:
    """Bound the weight of the pods that use more than each node's slack of one resource (a fractional knapsack)."""
    users = np.flatnonzero(requests)
    if not len(users):
        return np.full(len(slack), np.inf)
    users = users[np.argsort(weights[users] / requests[users], kind="stable")]
    unit = np.gcd.reduce(requests[users])
    amounts = np.cumsum(np.append(0, requests[users] // unit * counts[users]))
    totals = np.cumsum(np.append(0, weights[users] * counts[users]))
    least = np.ceil(np.interp(slack // unit + 1, amounts, totals, right=np.inf) - _ROUNDING)
    return np.where(slack < 0, np.inf, least)


class Stage(NamedTuple):
    """A point in a drain. The first three fields select movers, bool[p].

    Attributes:
        released: The pods that may have been placed.
        lingering: Those of them that may also still be on their old nodes.
        waiting: The pods that are certainly still there.
        listed: The nodes that have not been deleted, bool[n].
    """

    released: BoolArray
    lingering: BoolArray
    waiting: BoolArray
    listed: BoolArray


class _Repulsion(NamedTuple):
    """The ``kinds``, bool[k], of which a pod rules out its domain among the nodes' ``domains``, int64[n]."""

    domains: Int64Array
    kinds: BoolArray


class WorstCase:
    """Guarantees for the ``movers`` of one drain."""

    def __init__(self, movers: Movers) -> None:
        self._movers = movers
        self._possible_bits = np.packbits(movers.possible, axis=1)
        self._by_contest = np.argsort(movers.possible.sum(axis=0), kind="stable")

    def finds_node(self, kind: int, stage: Stage) -> bool:
        """Return whether a released pod of a kind is certain to find a node, even as the last to be scheduled."""
        movers = self._movers
        counts = np.bincount(movers.kind_of[stage.released], minlength=len(movers.pods))
        counts[kind] -= 1
        nodes = movers.certain[kind].copy()
        repulsions = []
        for key, others in movers.conflicts[kind].items():
            kinds = np.isin(np.arange(len(counts)), list(others))
            domains = movers.domains(key)
            nodes &= ~np.isin(domains, domains[movers.home[stage.waiting & kinds[movers.kind_of]]])
            repulsions.append(_Repulsion(domains, kinds))
        spreads = movers.spreads[kind]
        for spread in spreads:
            nodes &= spread.included

        # A spread constraint is at worst an anti-affinity among the domains that it allows now. That is enough where
        # there are many. One constraint at a time may get the exact treatment.
        for exact in (None, *spreads):
            others_allow = nodes.copy()
            repelling = list(repulsions)
            for spread in spreads:
                if spread is not exact:
                    sizes, counted = self._sizes(spread, stage)
                    smallest = sizes[counted].min() if len(counted) >= spread.min_domains else 0
                    others_allow &= sizes[spread.domains] < smallest + spread.margin
                    repelling.append(_Repulsion(spread.domains, spread.matches))
            if exact is None:
                is_safe = not self._may_lose(kind, others_allow, counts, repelling, stage)
            else:
                is_safe = self._spreads_somewhere(kind, exact, others_allow, counts, repelling, stage)
            if is_safe:
                return True
        return False

    def _may_lose(
        self, kind: int, nodes: BoolArray, counts: Int64Array, repulsions: Sequence[_Repulsion], stage: Stage
    ) -> bool:
        """Return whether ``counts`` pods of each kind might make all of ``nodes`` unusable."""
        movers = self._movers
        rows = self._by_contest[nodes[self._by_contest]]
        if not len(rows):
            return True
        is_rival = self._reaching(nodes) & (counts > 0)
        exclusions = []
        for domains, kinds in repulsions:
            nearby = np.isin(domains, domains[rows])
            is_near = self._reaching(nearby)
            is_near[movers.kind_of[stage.lingering & nearby[movers.home]]] = True
            exclusions.append(Exclusion(domains[rows], int(counts[kinds & is_near].sum())))
            is_rival &= ~kinds
        resources = np.flatnonzero(movers.requests[kind])
        slack = movers.free[np.ix_(rows, resources)] - movers.requests[kind, resources]
        rivals = Rivals(movers.requests[np.ix_(is_rival, resources)], counts[is_rival])
        examined = slice(_EXAMINED_NODES)
        most = movers.possible[np.ix_(is_rival, rows[examined])].T @ (rivals.requests * rivals.counts[:, np.newaxis])
        is_spare = np.zeros(len(rows), dtype=np.bool_)
        is_spare[examined] = ((most <= slack[examined]) | (slack[examined] < 0)).all(axis=1)
        return may_take_all(slack, is_spare, rivals, exclusions)

    def _reaching(self, nodes: BoolArray) -> BoolArray:
        """Return the kinds that could go to any of these nodes, bool[k]."""
        return np.asarray((self._possible_bits & np.packbits(nodes)).any(axis=1))

    def _sizes(self, spread: Spread, stage: Stage) -> tuple[Int64Array, Int64Array]:
        """Return the pods that each domain has at least, and the domains that count."""
        movers = self._movers
        homes = movers.home[stage.waiting & spread.matches[movers.kind_of]]
        on_node = spread.residents + np.bincount(homes, minlength=len(movers.nodes))
        included = spread.included & stage.listed
        sizes = np.bincount(spread.domains, on_node * included).astype(np.int64)
        return sizes, np.unique(spread.domains[included])

    def _spreads_somewhere(
        self,
        kind: int,
        spread: Spread,
        nodes: BoolArray,
        counts: Int64Array,
        repulsions: Sequence[_Repulsion],
        stage: Stage,
    ) -> bool:
        """Return whether a spread constraint is certain to allow a domain in which the pod finds a node.

        The pod is stranded only if, for some size of the smallest domain, one of that size has no node left, and every
        other has none or is too large. Each takes some of the pods that the constraint counts, so these may run out.
        """
        movers = self._movers
        sizes, counted = self._sizes(spread, stage)
        matching = int(counts[spread.matches].sum())
        arrivals = np.zeros(len(sizes), dtype=np.int64)
        for other in np.flatnonzero(spread.matches):
            arrivals[np.unique(spread.domains[movers.possible[other]])] += counts[other]
        np.add.at(arrivals, spread.domains[movers.home[stage.lingering & spread.matches[movers.kind_of]]], 1)
        largest = sizes + np.minimum(arrivals, matching)

        @cache
        def may_be_full(domain: int, size: int) -> bool:
            limited = np.where(spread.matches, np.minimum(counts, size - sizes[domain]), counts)
            return self._may_lose(kind, nodes & (spread.domains == domain), limited, repulsions, stage)

        def may_all_refuse(smallest: int, spare: int) -> bool:
            too_large = smallest + spread.margin
            for domain in counted[sizes[counted] < too_large].tolist():
                if not may_be_full(domain, too_large - 1):
                    spare -= too_large - max(sizes[domain], smallest)
                    if spare < 0 or largest[domain] < too_large:
                        return False
            return True

        if len(counted) < spread.min_domains:
            return not may_all_refuse(0, matching)
        for smallest in count(int(sizes[counted].min())):
            spare = matching - int(np.maximum(smallest - sizes[counted], 0).sum())
            if spare < 0 or largest[counted].min() < smallest:
                break
            candidates = counted[sizes[counted] <= smallest].tolist()
            if may_all_refuse(smallest, spare) and any(may_be_full(domain, smallest) for domain in candidates):
                return False
        return True
