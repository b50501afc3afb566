"""Options of Karpenter, with the defaults of its release 1.14 (pkg/apis/v1/nodepool.go, pkg/operator/options)."""

from __future__ import annotations

import re
from collections.abc import Collection
from typing import Any, Literal

from pydantic import Field, field_validator

from ksched.common.options import Options
from ksched.objects.machinery.quantity import Quantity
from ksched.objects.wellknown import CAPACITY_TYPE_LABEL, NODE_POOL_LABEL
from ksched.sim.delays import Duration
from ksched.sim.kernel import HOUR, SECOND
from ksched.traces.pod_metadata import label_text

_BUDGET = re.compile(r"(100|[0-9]{1,2})%|[0-9]+")


class NodePool(Options):
    """A NodePool: which instance types (node groups) may be launched together, and how its nodes are disrupted."""

    groups: tuple[str, ...] = Field((), description="its node groups; default: all that no other pool names")
    weight: int = Field(0, ge=0, le=100, description="pools of higher weight are tried first")
    limits: dict[str, str | int | float] = Field(
        default_factory=dict, description="limits on the pool's total capacity: `{cpu: 1000, nodes: 20}`"
    )
    consolidation_policy: Literal["WhenEmpty", "WhenEmptyOrUnderutilized"] = Field(
        "WhenEmptyOrUnderutilized", description="which nodes may be removed or replaced to save money"
    )
    consolidate_after: Duration | None = Field(
        0, description="time without pod changes before a node is consolidated; `Never` disables consolidation"
    )
    budgets: tuple[str, ...] = Field(
        ("10%",), description="limits on concurrent node disruptions; the smallest applies"
    )
    expire_after: Duration | None = Field(
        720 * HOUR, description="node age that triggers replacement; `Never` disables expiry"
    )
    termination_grace_period: Duration | None = Field(
        None, description="longest drain, after which even protected pods are deleted; default: no limit"
    )

    @field_validator("consolidate_after", "expire_after", mode="before")
    @classmethod
    def _never(cls, value: Any) -> Any:
        return None if value == "Never" else value

    @field_validator("budgets", mode="before")
    @classmethod
    def _numbers(cls, value: Any) -> Any:
        return tuple(str(one) for one in value) if isinstance(value, list | tuple) else value

    @field_validator("budgets")
    @classmethod
    def _budgets(cls, value: tuple[str, ...]) -> tuple[str, ...]:
        for budget in value:
            if not _BUDGET.fullmatch(budget):
                raise ValueError(f"{budget!r} is not a valid budget: write a number of nodes, or a share such as 10%")
        return value

    @field_validator("limits")
    @classmethod
    def _amounts(cls, value: dict[str, Any]) -> dict[str, Any]:
        for amount in value.values():
            Quantity.parse(amount)
        return value

    def may_go(self, nodes: int) -> int:
        """Return how many of ``nodes`` may be disrupted at once; percentages round up."""
        shares = [-(-int(one[:-1]) * nodes // 100) if one.endswith("%") else int(one) for one in self.budgets]
        return min([nodes, *shares])


_DEFAULT_POOL = NodePool()


class KarpenterOptions(Options):
    """Karpenter's settings and its NodePools."""

    kind: Literal["karpenter"] = Field("karpenter", description="who scales")
    batch_idle_duration: Duration = Field(
        1 * SECOND, description="a batch of pending pods closes after this time without a new pod"
    )
    batch_max_duration: Duration = Field(10 * SECOND, description="maximum duration of a batch")
    preference_policy: Literal["Respect", "Ignore"] = Field(
        "Respect", description="whether preferred affinity and `ScheduleAnyway` spread are first tried as requirements"
    )
    pools: dict[str, NodePool] = Field(
        default_factory=dict, description="NodePools by name; default: one called `default` with all groups"
    )

    @property
    def node_pools(self) -> dict[str, NodePool]:
        """The effective NodePools."""
        return self.pools or {"default": _DEFAULT_POOL}

    def check_groups(self, groups: Collection[str]) -> None:
        """Raise ValueError if a pool names a group that is not there, or two pools have the same."""
        named = [group for pool in self.pools.values() for group in pool.groups]
        for group in named:
            if group not in groups:
                raise ValueError(f"there is no node group {group!r}; there are: {', '.join(groups)}")
            if named.count(group) > 1:
                raise ValueError(f"node group {group!r} is in two pools")
        if sum(not pool.groups for pool in self.pools.values()) > 1:
            raise ValueError("only one pool may omit 'groups'")

    def node_labels(self, group: str) -> dict[str, str]:
        """Return the labels that Karpenter gives the nodes of a group."""
        pool = self.pool_of(group)
        return {} if pool is None else {NODE_POOL_LABEL: label_text(pool), CAPACITY_TYPE_LABEL: "on-demand"}

    def pool_of(self, group: str) -> str | None:
        """Return the pool a node group is in."""
        of_other_groups = None
        for name, pool in self.node_pools.items():
            if group in pool.groups:
                return name
            if not pool.groups:
                of_other_groups = name
        return of_other_groups
