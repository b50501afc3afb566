"""Options of the descheduler: which strategies run, and which pods they spare (kubernetes-sigs/descheduler 0.36)."""

from __future__ import annotations

from typing import Any, Literal

from pydantic import Field, NonNegativeInt, PositiveInt

from ksched.common.options import Options
from ksched.sim.delays import Duration
from ksched.sim.kernel import MINUTE

Protection = Literal[
    "PodsWithLocalStorage", "DaemonSetPods", "SystemCriticalPods", "FailedBarePods", "PodsWithPVC", "PodsWithoutPDB"
]
DEFAULT_PROTECTIONS: tuple[Protection, ...] = (
    "PodsWithLocalStorage",
    "DaemonSetPods",
    "SystemCriticalPods",
    "FailedBarePods",
)


class EvictorOptions(Options):
    """The rules for evictable pods: upstream's DefaultEvictor."""

    protect: tuple[Protection, ...] = Field(
        DEFAULT_PROTECTIONS, description="kinds of pods that are never evicted; pods without an owner only once failed"
    )
    priority_threshold: int | None = Field(None, description="pods at or above this priority are not evicted")
    node_fit: bool = Field(False, description="only pods that fit on another node are evicted")
    min_replicas: NonNegativeInt = Field(0, description="pods whose owner has fewer replicas are not evicted")
    min_pod_age: Duration = Field(0, description="minimum pod age for eviction")


class DeschedulerOptions(Options):
    """The descheduler's policy: every ``interval`` the strategies run in order."""

    interval: Duration = Field(5 * MINUTE, gt=0, description="interval between rounds")
    strategies: dict[str, dict[str, Any] | None] = Field(
        min_length=1, description="by name, `module:Class` or `path/to/file.py:Class`, each with its arguments"
    )
    evictor: EvictorOptions = Field(EvictorOptions(), description="rules that protect pods from eviction")
    max_evictions_per_node: PositiveInt | None = Field(None, description="eviction limit per round")
    max_evictions_per_namespace: PositiveInt | None = Field(None, description="eviction limit per round")
    max_evictions: PositiveInt | None = Field(None, description="eviction limit per round")
