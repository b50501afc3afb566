"""Options of the cluster-autoscaler, with the defaults of its release 1.36 (cluster-autoscaler/config/flags)."""

from __future__ import annotations

import re
from collections.abc import Collection
from typing import Any, Literal

from pydantic import Field, NonNegativeInt, PositiveInt, field_validator, model_validator

from ksched.common.options import Options
from ksched.sim.delays import Duration
from ksched.sim.kernel import MINUTE, SECOND

POD_BUFFER = 2 * SECOND
"""Scale-up waits for more pods while all pending pods are younger than this."""
GPU_POD_BUFFER = 30 * SECOND

Expander = Literal["random", "most-pods", "least-waste", "least-nodes", "price", "priority"]
_EXPANDERS = {
    "most-pods": "MostPodsExpander",
    "least-waste": "LeastWasteExpander",
    "least-nodes": "LeastNodesExpander",
    "price": "PriceExpander",
    "priority": "PriorityExpander",
}
"""The plugin of each. ``random`` is the final tie-break."""
OTHER_FLAGS = frozenset(
    {
        *("cloud_provider", "cloud_config", "cluster_name", "namespace", "kubeconfig", "address", "nodes"),
        *("node_group_auto_discovery", "aws_use_static_instance_list", "leader_elect", "leader_elect_resource_lock"),
        *("v", "logtostderr", "stderrthreshold", "logging_format", "write_status_configmap", "status_config_map_name"),
        *("balance_similar_node_groups", "balancing_ignore_label", "balancing_label", "cores_total", "memory_total"),
        *("max_total_unready_percentage", "ok_total_unready_count", "max_empty_bulk_delete", "min_replica_count"),
        *("cordon_node_before_terminating", "enforce_node_group_min_size", "ignore_mirror_pods_utilization"),
        *("daemonset_eviction_for_empty_nodes", "daemonset_eviction_for_occupied_nodes", "estimator", "gpu_total"),
        *("ignore_taint", "startup_taint", "status_taint", "scale_down_non_empty_candidates_count"),
        *("max_bulk_soft_taint_time", "max_nodegroup_binpacking_duration", "scale_down_unready_enabled"),
    }
)
"""Usual flags that are not modelled."""


class ClusterAutoscalerOptions(Options):
    """The cluster-autoscaler's flags, with ``_`` for ``-``."""

    kind: Literal["cluster-autoscaler"] = Field("cluster-autoscaler", description="the autoscaler")
    scan_interval: Duration = Field(10 * SECOND, gt=0, description="interval between scans")
    expander: tuple[Expander, ...] = Field(
        ("least-waste",), description="strategies for choosing the group to scale up, applied in order"
    )
    priorities: dict[int, tuple[str, ...]] = Field(
        default_factory=dict, description="for `priority`: regular expressions of groups' names; higher goes first"
    )
    max_nodes_total: NonNegativeInt = Field(0, description="maximum total number of nodes; 0: no limit")
    max_node_provision_time: Duration = Field(15 * MINUTE, description="timeout for provisioning a node")
    initial_node_group_backoff_duration: Duration = Field(
        5 * MINUTE, description="a group's back-off after a provisioning timeout; doubles each time"
    )
    max_node_group_backoff_duration: Duration = Field(30 * MINUTE, description="maximum back-off")
    expendable_pods_priority_cutoff: int = Field(
        -10, description="pods below this priority neither trigger scale-up nor block scale-down"
    )
    new_pod_scale_up_delay: Duration = Field(
        0, description="younger pods trigger no scale-up; the annotation `pod-scale-up-delay` can lengthen it"
    )
    scale_down_enabled: bool = Field(True, description="enable scale-down")
    scale_down_utilization_threshold: float = Field(
        0.5, ge=0, le=1, description="maximum requested share of a node that allows its removal"
    )
    scale_down_gpu_utilization_threshold: float = Field(
        0.5, ge=0, le=1, description="maximum requested share of a GPU node's GPUs that allows its removal"
    )
    ignore_daemonsets_utilization: bool = Field(
        False, description="subtract the requests of DaemonSet pods from both a node's requests and its capacity"
    )
    scale_down_unneeded_time: Duration = Field(10 * MINUTE, description="time a node must be unneeded before removal")
    scale_down_unready_time: Duration = Field(
        20 * MINUTE, description="time an unready node must be unneeded before removal"
    )
    scale_down_delay_after_add: Duration = Field(10 * MINUTE, description="scale-down delay after a scale-up")
    scale_down_delay_after_delete: Duration = Field(0, description="scale-down delay after a node removal")
    scale_down_delay_after_failure: Duration = Field(3 * MINUTE, description="scale-down delay after a failed drain")
    unremovable_node_recheck_timeout: Duration = Field(
        5 * MINUTE, description="delay before an unremovable node is checked again"
    )
    max_bulk_soft_taint_count: NonNegativeInt = Field(
        10, description="nodes per scan that get or lose the PreferNoSchedule taint of unneeded nodes; 0: no such taint"
    )
    max_scale_down_parallelism: PositiveInt = Field(10, description="maximum concurrent node removals")
    max_drain_parallelism: PositiveInt = Field(1, description="maximum concurrent drains of non-empty nodes")
    node_delete_delay_after_taint: Duration = Field(
        5 * SECOND, description="delay between tainting and removing a node"
    )
    max_pod_eviction_time: Duration = Field(2 * MINUTE, description="timeout for evicting a pod")
    max_graceful_termination: Duration = Field(10 * MINUTE, description="maximum grace period of an evicted pod")
    skip_nodes_with_system_pods: bool = Field(
        True, description="kube-system pods without a PodDisruptionBudget block scale-down"
    )
    blocking_system_pod_distruption_timeout: Duration = Field(
        60 * MINUTE, description="age at which kube-system pods stop blocking scale-down (upstream's spelling)"
    )
    skip_nodes_with_local_storage: bool = Field(
        True, description="pods with an emptyDir or hostPath volume block scale-down"
    )
    skip_nodes_with_custom_controller_pods: bool = Field(
        True, description="pods of custom controllers block scale-down; bare pods always do"
    )

    @model_validator(mode="before")
    @classmethod
    def _modelled(cls, keys: Any) -> Any:
        if isinstance(keys, dict):
            for key in keys:
                if str(key).replace("-", "_") in OTHER_FLAGS:
                    raise ValueError(f"the cluster-autoscaler's flag {key!r} is not modelled: remove it")
        return keys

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
                raise ValueError(f"{pattern!r} is not a valid regular expression: {error}") from None
        return value

    def implied_plugins(self) -> dict[str, dict[str, Any]]:
        """Return the shipped plugins that these options stand for, with their arguments."""
        plugins: dict[str, dict[str, Any]] = {}
        for expander in filter(_EXPANDERS.__contains__, self.expander):
            args = self.model_dump(mode="json", include={"priorities"}) if expander == "priority" else {}
            plugins[f"ksched_plugins.scaling.expanders:{_EXPANDERS[expander]}"] = args
        return plugins

    def check_groups(self, groups: Collection[str]) -> None:
        """Raise ValueError if these options do not fit the node groups."""
        if "priority" in self.expander and not self.priorities:
            raise ValueError("expander 'priority' needs 'priorities', for example {10: [spot], 1: ['.*']}")
