"""Reproduce the arrival order of the artifact of "Beware of Fragmentation" (Weng et al., USENIX ATC 2023).

Its simulator (https://github.com/hkust-adsl/kubernetes-scheduler-simulator) draws the pod order, the clones, and a
tie-breaking prefix for each node's name from Go's global generator. The same draws give the same placements.
"""

from __future__ import annotations

import numpy as np

from ksched.traces.replaying.go_random import GoRandom
from ksched.traces.replaying.replay import InflateProblem, Order

_DRAWN_BEFORE_NODES = 10
"""Draws between the pod order and the node order: each client-go reflector draws its first watch timeout."""


def fgd_order(problem: InflateProblem, seed: int) -> Order:
    """Shuffle the pods, clone or drop random ones until their demand meets the target, and number the nodes.

    Clones are drawn with replacement from the pods in name order, and are appended. Drawing stops at the first whose
    per-device request would exceed the target, so a multi-GPU clone may overshoot.
    """
    draws = GoRandom(seed)
    draws.int63()  # the argument of a log call
    order = draws.shuffled(len(problem.names))
    demand, unit = problem.demand.tolist(), problem.unit.tolist()
    total = sum(demand)
    if total > problem.target:
        while total > problem.target:
            total -= demand[order.pop(draws.intn(len(order)))]
    else:
        while total + unit[drawn := draws.intn(len(demand))] <= problem.target:
            order.append(drawn)
            total += demand[drawn]
    for _ in range(_DRAWN_BEFORE_NODES):
        draws.int63()
    return Order(np.array(order, dtype=np.int64), np.array(draws.perm(problem.nodes), dtype=np.int64))
