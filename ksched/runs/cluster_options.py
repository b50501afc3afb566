"""The keys of a cluster in an experiment file."""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING, Any

from pydantic import BaseModel, Field, SerializerFunctionWrapHandler, create_model, model_serializer

from ksched.cluster.cluster import ClusterConfig
from ksched.cluster.scheduler.scheduler import SchedulerModel
from ksched.runs.feature import feature_classes
from ksched.sim.delays import Constant, Exponential, LogNormal, Uniform

FEATURE_KEYS = {feature.key: feature for feature in feature_classes() if feature.key}
"""The features that have options, by key."""

if TYPE_CHECKING:

    class _FeatureOptions(BaseModel):
        def __getattr__(self, key: str) -> Any: ...

else:
    _FeatureOptions = create_model(
        "FeatureOptions",
        **{
            key: (cls.options_type, Field(cls.default, description=f"{cls.description}; also a top-level key"))
            for key, cls in FEATURE_KEYS.items()
        },
    )


class ClusterOptions(_FeatureOptions, ClusterConfig):
    """Options of the cluster, and of the scheduler beyond its own configuration file.

    All latencies are zero by default. ``epoch``: the date (RFC 3339, UTC) of virtual time 0. ``kubernetes``: the
    version whose api-server and scheduler are modelled, which an experiment file has at its top level.
    """

    scheduler: SchedulerModel = SchedulerModel()
    full_model: bool = Field(
        False,
        description="send pods through the api-server, controllers and kubelets even where the faster direct path "
        "gives the same results",
    )

    @model_serializer(mode="wrap")
    def _without_unset(self, dump: SerializerFunctionWrapHandler) -> dict[str, Any]:
        """Omit later additions that are unset, so that they leave stored configurations unchanged."""
        dumped: dict[str, Any] = dump(self)
        if not self.full_model:
            dumped.pop("full_model", None)
        return {key: value for key, value in dumped.items() if value is not None or key not in FEATURE_KEYS}

    @property
    def has_services(self) -> bool:
        """Whether Services route to pods."""
        return super().has_services or any(getattr(part, "needs_services", False) for _, part in self)

    def located(self, folder: Path) -> ClusterOptions:
        """Return these options with the files they name resolved relative to ``folder``."""
        return self.model_copy(update={key: part.located(folder) for key, part in self if hasattr(part, "located")})

    @property
    def has_latencies(self) -> bool:
        """Whether any component has a non-zero latency or a rate limit."""
        parts = (self.etcd, self.apiserver, self.runtime, self.scheduler)
        return self.images is not None or self.scheduler.rate_limit or any(map(_has_delays, parts))

    @property
    def has_faults(self) -> bool:
        """Whether any fault is injected. Checkpoints alone are none."""
        return bool(self.faults.schedule or self.faults.rates)


def _has_delays(options: BaseModel) -> bool:
    """Return whether any delay in ``options``, at any depth, is non-zero."""
    values = [getattr(options, name) for name in type(options).model_fields]
    return any(
        not value.is_zero if isinstance(value, Constant | Exponential | LogNormal | Uniform) else _has_delays(value)
        for value in values
        if isinstance(value, BaseModel)
    )
