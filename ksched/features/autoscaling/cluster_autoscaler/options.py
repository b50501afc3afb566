"""Options of the cluster-autoscaler, with the defaults of its release 1.36 (cluster-autoscaler/config/flags)."""

from __future__ import annotations

import re
from collections.abc import Collection
from typing import Literal

from pydantic import Field, NonNegativeInt, PositiveInt, field_validator

from ksched.common.options import Options
from ksched.sim.delays import Duration
from ksched.sim.kernel import MINUTE, SECOND

Expander = Literal["random", "most-pods", "least-waste", "least-nodes", "price", "priority"]


class ClusterAutoscalerOptions(Options):
    """The cluster-autoscaler's flags, with ``_`` for ``-``."""

    kind: Literal["cluster-autoscaler"] = Field("cluster-autoscaler", description="who scales")
    scan_interval: Duration = Field(10 * SECOND, gt=0, description="how often it looks")
    expander: tuple[Expander, ...] = Field(
        ("least-waste",), description="which group grows, where several would help; each chooses from the last one's"
    )
    priorities: dict[int, tuple[str, ...]] = Field(
        default_factory=dict, description="for `priority`: regular expressions of groups' names; higher goes first"
    )
    max_nodes_total: NonNegativeInt = Field(0, description="no more nodes than this in all; 0: no limit")
    max_node_provision_time: Duration = Field(15 * MINUTE, description="a node that takes longer is given up")
    initial_node_group_backoff_duration: Duration = Field(
        5 * MINUTE, description="a group whose node was given up is left alone so long, doubled each time"
    )
    max_node_group_backoff_duration: Duration = Field(30 * MINUTE, description="the longest such wait")
    expendable_pods_priority_cutoff: int = Field(
        -10, description="pods of lower priority get no new node and keep none"
    )
    scale_down_enabled: bool = Field(True, description="whether it removes nodes")
    scale_down_utilization_threshold: float = Field(
        0.5, ge=0, le=1, description="up to this share requested a node may be removed"
    )
    scale_down_unneeded_time: Duration = Field(10 * MINUTE, description="once it was unneeded longer than this")
    scale_down_unready_time: Duration = Field(20 * MINUTE, description="the same for a node that is not ready")
    scale_down_delay_after_add: Duration = Field(10 * MINUTE, description="no removal so soon after nodes were ordered")
    scale_down_delay_after_delete: Duration = Field(0, description="nor after others were removed")
    scale_down_delay_after_failure: Duration = Field(3 * MINUTE, description="nor after a node could not be drained")
    unremovable_node_recheck_timeout: Duration = Field(
        5 * MINUTE, description="a node whose pods have nowhere to go is looked at again after this"
    )
    max_scale_down_parallelism: PositiveInt = Field(10, description="nodes removed at once")
    max_drain_parallelism: PositiveInt = Field(1, description="of them those with pods that have to move")
    node_delete_delay_after_taint: Duration = Field(5 * SECOND, description="from a node's taint to its removal")
    max_pod_eviction_time: Duration = Field(2 * MINUTE, description="how long it tries to evict a pod")
    max_graceful_termination: Duration = Field(10 * MINUTE, description="how long an evicted pod may take to end")
    skip_nodes_with_system_pods: bool = Field(True, description="pods of kube-system without a budget keep their node")
    skip_nodes_with_local_storage: bool = Field(True, description="and so do pods with an emptyDir or a hostPath")
    skip_nodes_with_custom_controller_pods: bool = Field(
        True, description="and those of controllers it does not know; pods without any do in any case"
    )

    @field_validator("expander", mode="before")
    @classmethod
    def _one_or_more(cls, value: object) -> object:
        return tuple(name.strip() for name in value.split(",")) if isinstance(value, str) else value

    @field_validator("expander")
    @classmethod
    def _once(cls, value: tuple[Expander, ...]) -> tuple[Expander, ...]:
        if not value or len(set(value)) < len(value):
            raise ValueError("name at least one expander, and none twice")
        return value

    @field_validator("priorities")
    @classmethod
    def _patterns(cls, value: dict[int, tuple[str, ...]]) -> dict[int, tuple[str, ...]]:
        for pattern in (pattern for patterns in value.values() for pattern in patterns):
            try:
                re.compile(pattern)
            except re.error as error:
                raise ValueError(f"{pattern!r} is no regular expression: {error}") from None
        return value

    def check_groups(self, groups: Collection[str]) -> None:
        """Raise ValueError if these options do not fit the node groups."""
        if "priority" in self.expander and not self.priorities:
            raise ValueError("expander 'priority' needs 'priorities', for example {10: [spot], 1: ['.*']}")
