"""TargetLoadPacking: nodes are filled up to a target of used CPU, and avoided beyond it.

After the plugin of that name in kubernetes-sigs/scheduler-plugins (pkg/trimaran/targetloadpacking).
"""

from __future__ import annotations

from itertools import takewhile
from typing import Any

import numpy as np
from pydantic import Field, field_validator

from ksched.framework import Cycle
from ksched.objects import CPU, Container, PodSpec
from ksched.objects.machinery.quantity import Quantity
from ksched.objects.resources import amount
from ksched.tables import NodeView, PodView
from ksched.tables.arrays import FloatArray, Int64Array
from ksched.units import SECOND
from ksched_plugins.usage.trimaran import LoadWatcher, TrimaranArgs

_REPORTED = 60 * SECOND
"""How long after its binding a pod may be missing from its node's metrics."""


class TargetLoadPackingArgs(TrimaranArgs):
    """``targetUtilization``: the target CPU usage, in percent of a node's capacity. ``defaultRequestsMultiplier``:
    expected usage of a container without a limit, relative to its request. ``defaultRequests``: expected usage of a
    container with neither request nor limit."""

    target_utilization: int = Field(default=40, gt=0, lt=100)
    default_requests: dict[str, str] = Field(default={"cpu": "1000m"})
    default_requests_multiplier: float = Field(default=1.5, gt=0)

    @field_validator("default_requests_multiplier", mode="before")
    @classmethod
    def _number_in_a_string(cls, value: Any) -> Any:
        """Accept upstream's type."""
        return float(value) if isinstance(value, str) else value

    @field_validator("default_requests", mode="before")
    @classmethod
    def _quantities_as_strings(cls, requests: Any) -> Any:
        if not isinstance(requests, dict):
            return requests
        return {name: str(value) if type(value) in (int, float) else value for name, value in requests.items()}


class TargetLoadPacking:
    """Packs nodes up to a target CPU utilisation and avoids those above it.

    Source: Trimaran, kubernetes-sigs/scheduler-plugins
    Claimed: fewer nodes in use, with headroom for bursts on each
    """

    name = "TargetLoadPacking"
    score_is_pure = True
    Args = TargetLoadPackingArgs

    def __init__(self, args: TargetLoadPackingArgs) -> None:
        self._watcher = LoadWatcher(args)
        self._target = float(args.target_utilization)
        self._multiplier = args.default_requests_multiplier
        self._unknown = amount(CPU, Quantity.parse(args.default_requests.get(CPU, "0")))
        self._bound: dict[str, tuple[int, str, int]] = {}
        """By uid, the time, node and expected use of the latest pods, oldest first."""

    def score(self, cycle: Cycle, pod: PodView, nodes: NodeView) -> Int64Array:
        """Score highest where the pod brings a node to the target, int64[n]; 0 without metrics."""
        used = self._watcher.mean(cycle, nodes, CPU)
        capacity = nodes.cpu_capacity
        expected = used + self._expected(pod.spec) + self._unreported(cycle, nodes)
        percent: FloatArray = np.where(capacity > 0, 100 * expected / np.maximum(capacity, 1), 0)
        target = self._target
        below = (100 - target) * percent / target + target
        beyond = np.where(percent > 100, 0, target * (100 - percent) / (100 - target))
        scores = np.nan_to_num(np.where(percent > target, beyond, below))
        whole: Int64Array = np.where(np.isnan(used), 0, np.floor(scores + 0.5)).astype(np.int64)
        return whole

    def post_bind(self, cycle: Cycle, pod: PodView, node_name: str) -> None:
        """Track the pod until its node's metrics include it."""
        self._bound[pod.uid] = (cycle.now, node_name, self._expected(pod.spec))

    def pod_gone(self, pod: PodView, now: int) -> None:
        """Stop expecting usage from a pod that has ended."""
        self._bound.pop(pod.uid, None)

    def _unreported(self, cycle: Cycle, nodes: NodeView) -> Int64Array:
        """Return the expected usage of pods bound too recently to appear in the metrics, int64[n]."""
        missing = np.zeros(len(cycle.cluster), dtype=np.int64)
        reported = self._watcher.polled_at(cycle) - _REPORTED
        for uid in list(takewhile(lambda uid: self._bound[uid][0] <= reported, self._bound)):
            del self._bound[uid]
        for _, name, expected in self._bound.values():
            row = nodes.row_of(name)
            if row is not None:
                missing[row] += expected
        return missing[nodes.select]

    def _expected(self, spec: PodSpec) -> int:
        overhead = amount(CPU, spec.overhead[CPU]) if CPU in (spec.overhead or ()) else 0
        return overhead + sum(self._of_container(container) for container in spec.containers)

    def _of_container(self, container: Container) -> int:
        limit, request = container.resources.limits.get(CPU), container.resources.requests.get(CPU)
        if limit is not None:
            return amount(CPU, limit)
        return self._unknown if request is None else int(amount(CPU, request) * self._multiplier + 0.5)
