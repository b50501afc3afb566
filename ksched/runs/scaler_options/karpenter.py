"""Options of Karpenter, with the defaults of its release 1.16 (pkg/apis/v1/nodepool.go, pkg/operator/options)."""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping
from functools import cached_property
from typing import Any, Literal

from pydantic import (
    ConfigDict,
    Field,
    SerializerFunctionWrapHandler,
    field_validator,
    model_serializer,
    model_validator,
)

from ksched.common.options import Options
from ksched.objects.apis.cron import parse_schedule
from ksched.objects.core.node import Taint
from ksched.objects.core.tolerations import TAINT_EFFECTS
from ksched.objects.machinery.quantity import Quantity
from ksched.objects.machinery.selectors import label_integer, requirement_matches
from ksched.objects.node_labels import BETA_LABELS
from ksched.objects.wellknown import (
    BETA_ZONE_LABEL,
    INSTANCE_TYPE_LABEL,
    ZONE_LABEL,
)
from ksched.sim.delays import Duration
from ksched.sim.kernel import HOUR, SECOND

_BUDGET = re.compile(r"(100|[0-9]{1,2})%|[0-9]+")


_LABEL_ALIASES = {
    **dict(BETA_LABELS),
    BETA_ZONE_LABEL: ZONE_LABEL,
    "beta.kubernetes.io/instance-type": INSTANCE_TYPE_LABEL,
}
_BALANCED = "ksched_plugins.scaling.balanced_consolidation:BalancedConsolidation"
DEFAULT_POOL = "default"

Reason = Literal["Empty", "Underutilized", "Drifted", "Unhealthy"]
"""Why a node is disrupted. ``Unhealthy`` stands for node repair, which is not modelled."""


class GroupTaint(Options):
    """A taint of a group's nodes."""

    key: str = Field(description="its key")
    value: str | None = Field(None, description="its value")
    effect: str = Field("NoSchedule", description="`NoSchedule`, `PreferNoSchedule` or `NoExecute`")

    @field_validator("value", mode="before")
    @classmethod
    def _empty_is_none(cls, value: Any) -> Any:
        return None if value == "" else value

    @model_validator(mode="after")
    def _known(self) -> GroupTaint:
        if self.effect not in TAINT_EFFECTS:
            raise ValueError(f"effect {self.effect!r} is not one of {', '.join(TAINT_EFFECTS)}")
        return self

    def as_taint(self) -> Taint:
        """Convert to a node taint."""
        return Taint(key=self.key, value=self.value, effect=self.effect)


class Requirement(Options):
    """A condition on a label of the machines that a NodePool may buy."""

    model_config = ConfigDict(populate_by_name=True, coerce_numbers_to_str=True)

    key: str = Field(description="the label")
    operator: Literal["In", "NotIn", "Exists", "DoesNotExist", "Gt", "Lt", "Gte", "Lte"] = Field(description="the test")
    values: tuple[str, ...] = Field(default=(), description="its values")
    min_values: int | None = Field(default=None, alias="minValues", description="not modelled")

    @field_validator("key")
    @classmethod
    def _stable(cls, key: str) -> str:
        return _LABEL_ALIASES.get(key, key)

    @field_validator("values", mode="before")
    @classmethod
    def _null_is_empty(cls, values: Any) -> Any:
        return () if values is None else values

    @model_validator(mode="after")
    def _has_values(self) -> Requirement:
        if self.operator == "In" and not self.values:
            raise ValueError(f"the operator In needs at least one value of {self.key}")
        is_number = len(self.values) == 1 and label_integer(self.values[0]) is not None
        if self.operator.startswith(("Gt", "Lt")) and not is_number:
            raise ValueError(f"the operator {self.operator} needs one whole number as its value")
        return self

    def matches(self, labels: Mapping[str, str]) -> bool:
        """Return whether a machine's labels meet the condition."""
        value = labels.get(self.key)
        if self.operator in ("Gte", "Lte") and label_integer(value or "") == label_integer(self.values[0]):
            return True
        return requirement_matches(self.operator.removesuffix("e"), self.values, value)

    def __str__(self) -> str:
        return f"{self.key} {self.operator} {', '.join(self.values)}".rstrip()


class Budget(Options):
    """A limit on the nodes of a NodePool that are disrupted at once. A number or a share alone stands for ``nodes``."""

    model_config = ConfigDict(coerce_numbers_to_str=True)

    nodes: str = Field(default="10%", description="a number of nodes, or a share that is rounded up")
    reasons: tuple[Reason, ...] = Field(
        default=(), description="the disruptions that it limits; default: all but node repair (`Unhealthy`)"
    )
    schedule: str | None = Field(default=None, description="when it begins to apply, as a crontab line in UTC")
    duration: Duration | None = Field(
        default=None, description="how long the budget applies after each `schedule` time"
    )

    @model_validator(mode="before")
    @classmethod
    def _from_number(cls, value: Any) -> Any:
        return {"nodes": value} if isinstance(value, str | int | float) else value

    @model_validator(mode="after")
    def _consistent(self) -> Budget:
        if not _BUDGET.fullmatch(self.nodes):
            raise ValueError(f"{self.nodes!r} is not a valid budget: write a number of nodes, or a share such as 10%")
        if bool(self.schedule) != bool(self.duration):
            raise ValueError("set both 'schedule' and 'duration', or neither")
        if self.schedule and parse_schedule(self.schedule) is None:
            raise ValueError("a schedule has five fields, as in '0 9 * * mon-fri'")
        return self

    @model_serializer(mode="wrap")
    def _shortest(self, dump: SerializerFunctionWrapHandler) -> Any:
        return dump(self) if self.reasons or self.schedule else self.nodes

    def of(self, nodes: int) -> int:
        """Return how many of ``nodes`` may be disrupted."""
        return -(-int(self.nodes[:-1]) * nodes // 100) if self.nodes.endswith("%") else int(self.nodes)


class NodePool(Options):
    """A NodePool: which instance types (node groups) may be launched together, and how its nodes are disrupted."""

    groups: tuple[str, ...] = Field((), description="its node groups; default: all that no other pool names")
    requirements: tuple[Requirement, ...] | None = Field(
        default=None,
        description="the machines it may launch, as in a manifest; default: as in the current NodePool of this name",
    )
    labels: dict[str, str] = Field(default_factory=dict, description="further labels of its nodes")
    taints: tuple[GroupTaint, ...] = Field(default=(), description="further taints of its nodes")
    weight: int = Field(
        0, ge=0, le=100, description="pools of higher weight are tried first, then those whose names sort later"
    )
    limits: dict[str, str | int | float] = Field(
        default_factory=dict, description="limits on the pool's total capacity: `{cpu: 1000, nodes: 20}`"
    )
    consolidation_policy: Literal["WhenEmpty", "WhenEmptyOrUnderutilized", "Balanced"] = Field(
        "WhenEmptyOrUnderutilized", description="which nodes may be removed or replaced to save money"
    )
    consolidate_after: Duration | None = Field(
        0, description="time without pod changes before a node is consolidated; `Never` disables consolidation"
    )
    budgets: tuple[Budget, ...] = Field(
        (Budget(),), description="limits on concurrent node disruptions; the smallest applies"
    )
    expire_after: Duration | None = Field(
        720 * HOUR, description="node age that triggers replacement; `Never` disables expiry"
    )
    termination_grace_period: Duration | None = Field(
        None, description="longest drain, after which even protected pods are deleted; default: no limit"
    )
    is_manifest: bool = Field(
        default=False,
        description="in a policy: omitted keys take their defaults instead of the current NodePool's values",
    )
    unmodelled: tuple[str, ...] = Field(default=(), description="the ignored fields of its manifest, for the report")

    @model_serializer(mode="wrap")
    def _without_unset(self, dump: SerializerFunctionWrapHandler) -> dict[str, Any]:
        """Omit later additions that are unset, so that they leave stored configurations unchanged."""
        later: dict[str, Any] = {
            "requirements": None,
            "labels": {},
            "taints": (),
            "is_manifest": False,
            "unmodelled": (),
        }
        unset = {key for key, default in later.items() if getattr(self, key) == default}
        return {key: value for key, value in dump(self).items() if key not in unset}

    @field_validator("consolidate_after", "expire_after", mode="before")
    @classmethod
    def _never(cls, value: Any) -> Any:
        return None if value == "Never" else value

    @field_validator("consolidation_policy", mode="before")
    @classmethod
    def _of_beta(cls, value: Any) -> Any:
        return "WhenEmptyOrUnderutilized" if value == "WhenUnderutilized" else value

    @field_validator("limits")
    @classmethod
    def _amounts(cls, value: dict[str, Any]) -> dict[str, Any]:
        for amount in value.values():
            Quantity.parse(amount)
        return value

    @property
    def has_template(self) -> bool:
        """Whether it describes its nodes, and does not only list groups."""
        return self.requirements is not None or bool(self.labels or self.taints)

    @property
    def unmodelled_fields(self) -> list[str]:
        """The fields that have no effect."""
        has_min_values = any(requirement.min_values for requirement in self.requirements or ())
        return sorted({*self.unmodelled, *(["minValues"] if has_min_values else [])})

    @cached_property
    def group_set(self) -> frozenset[str]:
        """``groups``, of which there may be thousands."""
        return frozenset(self.groups)


_DEFAULT_POOL = NodePool()


class KarpenterOptions(Options):
    """Karpenter's settings and its NodePools."""

    kind: Literal["karpenter"] = Field("karpenter", description="the autoscaler")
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
        return self.pools or {DEFAULT_POOL: _DEFAULT_POOL}

    def check_groups(self, groups: Collection[str]) -> None:
        """Raise ValueError if a pool names a group that is not there, or two pools have the same."""
        named = [group for pool in self.pools.values() for group in pool.groups]
        for group in named:
            if group not in groups:
                raise ValueError(f"there is no node group {group!r}; there are: {', '.join(groups)}")
            if named.count(group) > 1:
                raise ValueError(f"node group {group!r} is in two pools")
        if sum(not pool.groups and pool.requirements is None for pool in self.pools.values()) > 1:
            raise ValueError("only one pool may omit 'groups' and 'requirements'")

    def implied_plugins(self) -> dict[str, dict[str, Any]]:
        """Return the shipped plugins that these options stand for, with their arguments."""
        balanced = [name for name, pool in self.pools.items() if pool.consolidation_policy == "Balanced"]
        if not balanced:
            return {}
        return {_BALANCED: {} if len(balanced) == len(self.pools) else {"pools": balanced}}

    def pool_of(self, group: str) -> str | None:
        """Return the pool a node group is in."""
        of_other_groups = None
        for name, pool in self.node_pools.items():
            if group in pool.group_set:
                return name
            if not pool.groups:
                of_other_groups = name
        return of_other_groups
