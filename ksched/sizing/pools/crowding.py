"""Bound whether other pods could take every place of a pod, whichever nodes the scheduler gives them.

To take a node, they must use more of some resource than the pod leaves there. Give each pod a weight: every node then
has a least weight that takes it, and if these add up to more than all pods weigh, one node is left. That holds for any
weights, so several are tried. The answer errs only on the safe side.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import NamedTuple

import numpy as np

from ksched.tables.arrays import BoolArray, FloatArray, Int64Array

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
    """Return False if the pod certainly finds one of its nodes.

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
    amounts = np.cumsum([0, *(requests[users] // unit * counts[users])])
    totals = np.cumsum([0, *(weights[users] * counts[users])])
    least = np.ceil(np.interp(slack // unit + 1, amounts, totals, right=np.inf) - _ROUNDING)
    return np.where(slack < 0, np.inf, least)
