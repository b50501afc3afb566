"""The keys of ``traffic`` in an experiment file."""

from __future__ import annotations

from pathlib import Path
from typing import Annotated, Any, Literal

from pydantic import (
    BeforeValidator,
    Field,
    NonNegativeInt,
    PositiveFloat,
    PrivateAttr,
    ValidationError,
    field_validator,
    model_validator,
)

from ksched.cluster.proxy.service_port import HEADLESS
from ksched.common.options import Options
from ksched.common.warning_record import WarningRecord
from ksched.errors import nearest
from ksched.objects.core.networking import SERVICE, Service, ServiceSpec
from ksched.objects.machinery.quantity import Quantity
from ksched.objects.validation.field_errors import FieldErrors
from ksched.sim.delays import Duration
from ksched.sim.kernel import MINUTE, SECOND
from ksched.tables.network import Distances


def _bytes(value: Any) -> Any:
    """Parse a Kubernetes quantity such as ``20Ki``."""
    return Quantity.parse(value).value() if isinstance(value, str) else value


Bytes = Annotated[int, BeforeValidator(_bytes), Field(ge=0)]
Unit = Literal["bytes", "requests"]


def _is_unset(value: object) -> bool:
    """Omit later additions that are unset, so that they leave stored configurations unchanged."""
    return value is None


class Call(Options):
    """One workload that calls another."""

    caller: str | None = Field(
        None, description="the caller: a workload, a Service or an `app`; default: clients outside the cluster"
    )
    called: str = Field(description="the callee: a Service by its name or DNS name, a workload or an `app`")
    rate: PositiveFloat = Field(description="requests per second, summed over the caller's pods")
    request: Bytes = Field(0, description="request size in bytes (`2Ki`)")
    answer: Bytes = Field(0, description="response size in bytes")
    work: Duration = Field(0, description="service time per request, which is divided by the speed of the replica")
    protocol: Literal["TCP", "UDP"] = Field("TCP", description="UDP: all requests of a pod come from one socket")
    begin: Duration = Field(0, description="virtual time of the first request")
    end: Duration | None = Field(None, description="virtual time of the last request; default: the end of the run")

    zone: str | None = Field(
        None,
        description="the site of the end that is outside the cluster: a zone, a region or a name in `round_trips`; "
        "default: clients enter at all nodes",
    )
    caller_zone: str | None = Field(
        None, exclude_if=_is_unset, description="the caller's site; ignored if the caller is a workload of the trace"
    )
    called_zone: str | None = Field(
        None, exclude_if=_is_unset, description="the callee's site; ignored if the callee is a workload of the trace"
    )

    @model_validator(mode="after")
    def _lasts(self) -> Call:
        if self.end is not None and self.end <= self.begin:
            raise ValueError("it ends before it begins")
        return self


class Latencies(Options):
    """Round-trip times by distance."""

    node: Duration = Field(Distances().node, description="between pods of one node")
    zone: Duration = Field(Distances().zone, description="between nodes of one zone")
    far: Duration = Field(Distances().far, description="between zones")


class RoundTrip(Options):
    """The round trip between two sites. It holds in both directions, unless the other is listed too."""

    source: str = Field(min_length=1, description="a node, a zone, a region or a site outside the cluster")
    target: str = Field(min_length=1, description="the destination site, which may equal `source`")
    time: Duration = Field(description="the round trip")


class TrafficOptions(Options):
    """The calls between workloads and the network that carries them."""

    calls: tuple[Call, ...] | str = Field(
        (),
        description="the calls, a [table](../guides/traffic.md#your-own-calls) of them, or Alibaba's MSCallGraph_*.csv",
    )
    sampled: float = Field(1.0, gt=0, le=1, description="sampling rate of the call graph file")
    request: Bytes = Field(0, description="request size in bytes for calls from a file")
    answer: Bytes = Field(0, description="response size in bytes for calls from a file")
    unit: Unit | None = Field(
        None,
        exclude_if=_is_unset,
        description="what traffic means in metrics and plugins; default: `bytes` if all calls have a size, even of 0",
    )
    service: dict[str, Any] = Field(
        {},
        description="fields of the `spec` of all Services, such as `{trafficDistribution: PreferClose}`; "
        "a routing field here replaces all routing rules of the cluster's own Services",
    )
    latency: Latencies = Field(Latencies(), description="round-trip times between pods")
    round_trips: tuple[RoundTrip, ...] | str = Field(
        (),
        description="round-trip times between nodes, zones or regions, instead of `latency.far`: a list, a table of "
        "pairs or a matrix",
    )
    timeout: Duration = Field(1 * SECOND, description="request timeout; a later response counts as lost")
    retries: NonNegativeInt = Field(0, description="number of retries before a request is lost")
    endpoints: Literal["current", "synced"] | None = Field(
        None,
        description="without faults or delays, whether requests go to the pods that run, or to those of kube-proxy's "
        "last sync, up to a second ago; default: `current`; under `defaults: fixed` without `round_trips`, `synced`",
    )
    interval: Annotated[Duration, Field(gt=0)] = Field(
        1 * MINUTE, description="aggregation interval of the table `traffic`"
    )

    _input_records: tuple[WarningRecord, ...] = PrivateAttr(())

    @field_validator("service")
    @classmethod
    def _is_a_spec(cls, value: dict[str, Any]) -> dict[str, Any]:
        """Validate as the api-server validates a Service."""
        known = [field.alias or name for name, field in ServiceSpec.model_fields.items()]
        for name in value:
            if name not in known:
                guess = nearest(name, known)
                raise ValueError(f"a Service has no field {name!r}" + (f"; did you mean {guess!r}?" if guess else ""))
        try:
            service = Service.model_validate(
                {"metadata": {"name": "called"}, "spec": {"ports": [{"port": 80}], **value}}
            )
        except ValidationError as error:
            raise ValueError("; ".join(f"{one['loc'][-1]}: {one['msg']}" for one in error.errors())) from None
        assert SERVICE.defaults is not None and SERVICE.rules is not None
        service, errors = SERVICE.defaults(service), FieldErrors()
        SERVICE.rules(errors, service)
        if errors:
            raise ValueError(errors.text)
        if service.spec.cluster_ip == HEADLESS or service.spec.type == "ExternalName":
            raise ValueError("kube-proxy has no rules for a Service without an IP of its own")
        return value

    @property
    def listed(self) -> tuple[Call, ...]:
        """The calls, once a file that lists them has been read."""
        assert not isinstance(self.calls, str)
        return self.calls

    @property
    def input_records(self) -> tuple[WarningRecord, ...]:
        """The notes and warnings on how :meth:`located` read the files."""
        return self._input_records

    @property
    def waits_for_syncs(self) -> bool:
        """Whether endpoints change only when kube-proxy syncs its rules."""
        if self.endpoints is None:
            return not self.round_trips
        return self.endpoints == "synced"

    @property
    def distances(self) -> Distances:
        """All round trips."""
        assert not isinstance(self.round_trips, str)
        pairs = {(trip.source, trip.target): trip.time for trip in self.round_trips}
        return Distances(self.latency.node, self.latency.zone, self.latency.far, pairs)

    def located(self, folder: Path) -> TrafficOptions:
        """Return a copy with the calls and round trips read from their files in ``folder``."""
        if not (isinstance(self.calls, str) or isinstance(self.round_trips, str)):
            return self
        # Workers, which read no such file, do without pandas.
        from ksched.traces.network_tables import read_calls, read_round_trips

        changed: dict[str, Any] = {}
        records: list[WarningRecord] = []
        if isinstance(self.calls, str):
            sizes = self.model_dump(include={"request", "answer"}, exclude_defaults=True)
            rows = read_calls(folder / self.calls, sampled=self.sampled, notify=records.append)
            calls = tuple(Call(**sizes | keys) for keys in rows)
            changed = {"calls": calls, "sampled": 1.0, "request": 0, "answer": 0}
        if isinstance(self.round_trips, str):
            trips = read_round_trips(folder / self.round_trips, notify=records.append).items()
            changed["round_trips"] = tuple(RoundTrip(source=pair[0], target=pair[1], time=time) for pair, time in trips)
        located = self.model_copy(update=changed)
        located._input_records = tuple(records)
        return located
