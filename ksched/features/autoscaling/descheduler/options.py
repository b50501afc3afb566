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
    priority_threshold: int | None = Field(None, description="pods of this priority or a higher one stay")
    node_fit: bool = Field(False, description="only pods that fit on another node are evicted")
    min_replicas: NonNegativeInt = Field(0, description="pods of an owner with fewer pods stay")
    min_pod_age: Duration = Field(0, description="younger pods stay")


class DeschedulerOptions(Options):
    """The descheduler's policy: every ``interval`` the strategies look at the cluster, one after the other."""

    interval: Duration = Field(5 * MINUTE, gt=0, description="from one round to the next")
    strategies: dict[str, dict[str, Any] | None] = Field(
        min_length=1, description="by name, `module:Class` or `path/to/file.py:Class`, each with its arguments"
    )
    evictor: EvictorOptions = Field(EvictorOptions(), description="which pods it spares")
    max_evictions_per_node: PositiveInt | None = Field(None, description="of one round")
    max_evictions_per_namespace: PositiveInt | None = Field(None, description="of one round")
    max_evictions: PositiveInt | None = Field(None, description="of one round")
