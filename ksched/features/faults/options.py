"""The keys of ``faults`` in an experiment file."""

from __future__ import annotations

import re
from typing import Annotated

from pydantic import BeforeValidator, ConfigDict, Field, model_validator

from ksched.cluster.kubelet.execution.progress import Checkpoints
from ksched.common import limits
from ksched.common.options import Options
from ksched.features.faults.kinds import (
    ApiserverRestart,
    EtcdCrash,
    EtcdPartition,
    EtcdPause,
    EtcdSlowDisk,
    Fault,
    KubeletStall,
    NodeCrash,
    OfNodes,
    Partition,
    SlowNetwork,
    SlowRegistry,
)
from ksched.sim.delays import Delay, Duration


class FaultSpec(Options):
    """A fault specification: exactly one kind of fault."""

    model_config = ConfigDict(populate_by_name=True)

    node_crash: NodeCrash | None = None
    kubelet_stall: KubeletStall | None = None
    partition: Partition | None = None
    slow_network: SlowNetwork | None = None
    apiserver_restart: ApiserverRestart | None = None
    etcd_crash: EtcdCrash | None = None
    etcd_pause: EtcdPause | None = None
    etcd_partition: EtcdPartition | None = None
    etcd_slow_disk: EtcdSlowDisk | None = None
    slow_registry: SlowRegistry | None = None

    @model_validator(mode="after")
    def _is_one(self) -> FaultSpec:
        given = [name for name in FaultSpec.model_fields if getattr(self, name) is not None]
        if len(given) != 1:
            kinds = ", ".join(FaultSpec.model_fields)
            problem = f"both {given[0]} and {given[1]}" if given else "nothing"
            raise ValueError(f"a fault is one of {kinds}; found {problem}")
        return self

    @property
    def kind(self) -> str:
        """The key of the kind."""
        return next(name for name in FaultSpec.model_fields if getattr(self, name) is not None)

    @property
    def fault(self) -> Fault:
        """The fault of the chosen kind."""
        fault: Fault = getattr(self, self.kind)
        return fault


class Scheduled(FaultSpec):
    """A fault at a given time."""

    at: Duration = Field(description="start time, relative to the start of the run")
    lasts: Duration | None = Field(None, alias="for", gt=0, description="duration; a crash without one is permanent")

    @model_validator(mode="after")
    def _has_an_end(self) -> Scheduled:
        if self.lasts is None and self.kind not in ("node_crash", "etcd_crash"):
            raise ValueError(f"{self.kind} needs a duration, such as 'for: 10m'")
        return self


def _with_days(value: object) -> object:
    """Parse a duration that may use ``d`` for days, since times between failures are long."""
    days = re.fullmatch(r"(\d+(?:\.\d+)?)d(.*)", value.strip()) if isinstance(value, str) else None
    return value if days is None else f"{float(days[1]) * 24}h{days[2]}"


class Rate(FaultSpec):
    """Random faults: each part fails independently, with exponential times between failures."""

    mtbf: Annotated[Duration, BeforeValidator(_with_days)] = Field(
        gt=0, description="mean time between two failures of one node, member or other part; `d` is a day"
    )
    repair: Delay = Field(description="duration of each failure")
    together: str | None = Field(
        None, description="the node label that defines failure domains, such as `topology.kubernetes.io/zone`"
    )

    @model_validator(mode="after")
    def _is_within_limit(self) -> Rate:
        if self.mtbf < limits.MIN_MTBF_NS:
            raise ValueError("mtbf is below the limit of 1s: check its unit (m is minutes, d is days)")
        return self

    @model_validator(mode="after")
    def _is_about_nodes(self) -> Rate:
        if self.together is not None and not isinstance(self.fault, OfNodes):
            raise ValueError(f"only nodes can fail together, and {self.kind} does not target nodes")
        return self


class FaultsOptions(Options):
    """The faults injected during a run. Every policy meets the same faults at the same times."""

    schedule: tuple[Scheduled, ...] = Field((), description="faults at given times")
    rates: tuple[Rate, ...] = Field((), description="random faults")
    checkpoints: tuple[Checkpoints, ...] = Field(
        (), description="checkpoint rules; the first match applies, and a lost pod without one loses all progress"
    )

    @property
    def study_control_plane(self) -> bool:
        """Whether there is a fault other than the crash of a node that comes back."""
        is_permanent = any(entry.lasts is None for entry in self.schedule)
        is_other = any(entry.node_crash is None for entry in (*self.schedule, *self.rates))
        return is_permanent or is_other
