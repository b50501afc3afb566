"""Options of node groups and autoscalers: the key ``autoscaling:`` of an experiment file."""

from __future__ import annotations

from pathlib import Path
from typing import Annotated, Any, Literal

from pydantic import (
    BeforeValidator,
    Field,
    NonNegativeFloat,
    NonNegativeInt,
    SerializerFunctionWrapHandler,
    model_serializer,
    model_validator,
)

from ksched.common import limits
from ksched.common.options import Options
from ksched.features.autoscaling.descheduler.policy import Descheduling, with_policy_file
from ksched.objects.machinery.quantity import Quantity
from ksched.runs.scaler_options.cluster_autoscaler import ClusterAutoscalerOptions
from ksched.runs.scaler_options.karpenter import GroupTaint, KarpenterOptions
from ksched.sim.delays import Constant, Delay
from ksched.sim.kernel import MINUTE


class NodeGroup(Options):
    """Identical nodes provisioned on demand: an instance type or a cloud autoscaling group."""

    like: str | None = Field(None, description="a node of the trace to copy resources, labels and taints from")
    resources: dict[str, str | int | float] = Field(
        default_factory=dict, description="allocatable resources, overriding `like`: `{cpu: 8, memory: 32Gi}`"
    )
    min: NonNegativeInt = Field(0, le=limits.NODES.maximum, description="minimum number of nodes")
    max: NonNegativeInt = Field(description="maximum number of nodes")
    start: NonNegativeInt | None = Field(
        None, le=limits.NODES.maximum, description="initial number of nodes; default: `min`"
    )
    price: NonNegativeFloat | None = Field(
        None, description="price per node-hour, in any currency; default: that of the node that it is `like`"
    )
    start_up: Delay = Field(
        Constant(value=2 * MINUTE), description="delay from requesting a node until it accepts pods"
    )
    zone: str | None = Field(None, description="label topology.kubernetes.io/zone of its nodes")
    labels: dict[str, str] = Field(default_factory=dict, description="additional node labels")
    taints: tuple[GroupTaint, ...] = Field((), description="additional node taints")

    @property
    def at_start(self) -> int:
        """The initial number of nodes."""
        return self.min if self.start is None else self.start

    @model_validator(mode="after")
    def _consistent(self) -> NodeGroup:
        if self.like is None and "cpu" not in self.resources:
            raise ValueError("specify the node type: 'like: NODE' of the trace, or 'resources: {cpu: 8, ...}'")
        for name, amount in self.resources.items():
            if Quantity.parse(amount).nano < 0:
                raise ValueError(f"{name} must not be negative")
        if not self.min <= self.at_start <= self.max:
            raise ValueError(f"expected min {self.min} <= start {self.at_start} <= max {self.max}")
        return self


class GroupOverrides(Options):
    """Settings of a recorded group that its history cannot show."""

    min: NonNegativeInt | None = Field(
        None, le=limits.NODES.maximum, description="minimum number of nodes; default: 0, unless the history shows one"
    )
    max: NonNegativeInt | None = Field(
        None, description="maximum number of nodes; default: none, unless the history shows a maximum or no autoscaler"
    )
    price: NonNegativeFloat | None = Field(None, description="price per node-hour; default: that of its nodes, or 0")
    start_up: Delay | None = Field(
        None, description="node provisioning delay; default: estimated from recorded pod waits"
    )

    @model_validator(mode="after")
    def _consistent(self) -> GroupOverrides:
        if self.min is not None and self.max is not None and self.min > self.max:
            raise ValueError(f"expected min {self.min} <= max {self.max}")
        return self


def _by_name(value: Any) -> Any:
    return {"kind": value} if isinstance(value, str) else value


Scaler = Annotated[
    Annotated[ClusterAutoscalerOptions | KarpenterOptions, Field(discriminator="kind")], BeforeValidator(_by_name)
]


class AutoscalingOptions(Options):
    """Node groups with prices, an autoscaler and a descheduler. By default nothing is scaled."""

    groups: dict[str, NodeGroup] = Field(default_factory=dict, description="node groups by name")
    scaler: Scaler | None = Field(
        None,
        description="`cluster-autoscaler` or `karpenter`, or a mapping with `kind` and options; default: fixed group "
        "sizes",
    )
    descheduler: Descheduling | None = Field(
        None, description="descheduler options, a DeschedulerPolicy, or the path of a file with one"
    )
    trace_nodes: bool | None = Field(
        None, description="include the trace's nodes; default: only if there are no groups"
    )
    recorded: bool = Field(
        False,
        description="replace the pools that a cluster's history shows to be autoscaled, or else all pools of the "
        "trace, with groups; the autoscaler is the one that it shows, unless `scaler` is set",
    )
    overrides: dict[str, GroupOverrides] = Field(
        default_factory=dict, description="settings of the `recorded` groups, by name"
    )
    on_eviction: Literal["restart", "resume"] | None = Field(
        None,
        description="whether a job that an autoscaler or the descheduler evicts starts again, or keeps its work and so "
        "its end time; default: `resume` for the public traces of virtual machines, otherwise `restart`. If it "
        "equals `on_preemption`, an eviction costs exactly what a job policy's move does",
    )

    @model_serializer(mode="wrap")
    def _without_unset(self, dump: SerializerFunctionWrapHandler) -> dict[str, Any]:
        """Omit later additions that are unset, so that they leave stored configurations unchanged."""
        return {
            key: value
            for key, value in dump(self).items()
            if value or key not in ("recorded", "overrides", "on_eviction")
        }

    @property
    def has_trace_nodes(self) -> bool:
        """Whether the cluster includes the trace's nodes."""
        if self.trace_nodes is not None:
            return self.trace_nodes
        return self.recorded or not self.groups

    def shares_rule(self, on_preemption: str | None) -> bool:
        """Return whether one rule is set for evictions and preemptions, so that every move costs the same."""
        return on_preemption is not None and self.on_eviction == on_preemption

    def located(self, folder: Path) -> AutoscalingOptions:
        """Return these options with the descheduler's policy file, relative to ``folder``, read in."""
        if self.descheduler is None:
            return self
        return self.model_copy(update={"descheduler": with_policy_file(self.descheduler, folder)})

    @model_validator(mode="after")
    def _consistent(self) -> AutoscalingOptions:
        if self.overrides and not self.recorded:
            raise ValueError("'overrides' changes recorded groups: set 'recorded: true'")
        if self.scaler is not None and not self.recorded:
            if not self.groups:
                raise ValueError("there is nothing to scale: name node groups under 'groups', or set 'recorded: true'")
            self.scaler.check_groups(self.groups)
        return self
