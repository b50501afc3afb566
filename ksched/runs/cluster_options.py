"""The keys of a cluster in an experiment file."""

from __future__ import annotations

from pathlib import Path
from typing import Any

from pydantic import BaseModel, Field, SerializerFunctionWrapHandler, model_serializer

from ksched.cluster.cluster import ClusterConfig
from ksched.cluster.scheduler.scheduler import SchedulerModel
from ksched.features.autoscaling.options import AutoscalingOptions
from ksched.features.faults.options import FaultsOptions
from ksched.features.run_time.options import RunTimeOptions
from ksched.features.traffic.options import TrafficOptions
from ksched.features.usage.options import UsageOptions
from ksched.sim.delays import Constant, Exponential, LogNormal, Uniform


class ClusterOptions(ClusterConfig):
    """Everything that can be set about the cluster, and about the scheduler beside its own configuration.

    All latencies are zero by default. ``epoch``: the date (RFC 3339, UTC) of virtual time 0. ``kubernetes``: the
    version whose api-server and scheduler are modelled, which an experiment file has at its top level.
    """

    scheduler: SchedulerModel = SchedulerModel()
    faults: FaultsOptions = Field(FaultsOptions(), description="what fails and when; also a key of its own in the file")
    autoscaling: AutoscalingOptions = Field(
        AutoscalingOptions(), description="node groups and who scales them; also a key of its own in the file"
    )
    traffic: TrafficOptions = Field(TrafficOptions(), description="who calls whom; also a key of its own in the file")

    run_time: RunTimeOptions | None = Field(
        None, description="what makes pods run faster or slower; also a key of its own in the file"
    )
    usage: UsageOptions | None = Field(
        None, description="what pods use beside what they request; also a key of its own in the file"
    )

    @model_serializer(mode="wrap")
    def _without_unset(self, dump: SerializerFunctionWrapHandler) -> dict[str, Any]:
        """Options that came later are no part of a run that does not set them."""
        dumped: dict[str, Any] = dump(self)
        return {key: value for key, value in dumped.items() if value is not None or key not in _LATER}

    @property
    def has_services(self) -> bool:
        """Whether Services lead to pods."""
        return super().has_services or bool(self.traffic.calls)

    def located(self, folder: Path) -> ClusterOptions:
        """The same with the files it names looked up in ``folder``: a runtime's source, a list of calls."""
        run_time = None if self.run_time is None else self.run_time.located(folder)
        traffic, runtime = self.traffic.located(folder), self.runtime.located(folder)
        return self.model_copy(update={"traffic": traffic, "runtime": runtime, "run_time": run_time})

    @property
    def has_latencies(self) -> bool:
        """Whether any part of the cluster takes time for what it does."""
        return self.images is not None or any(
            _has_delays(getattr(self, part)) for part in ("etcd", "apiserver", "runtime", "scheduler")
        )

    @property
    def has_faults(self) -> bool:
        """Whether anything is to fail."""
        return self.faults != FaultsOptions()


_LATER = ("run_time", "usage")


def _has_delays(options: BaseModel) -> bool:
    """Whether a delay among them, or among those below, is not zero."""
    values = [getattr(options, name) for name in type(options).model_fields]
    return any(
        not value.is_zero if isinstance(value, Constant | Exponential | LogNormal | Uniform) else _has_delays(value)
        for value in values
        if isinstance(value, BaseModel)
    )
