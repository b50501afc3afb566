"""The keys of a cluster in an experiment file."""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING, Any, Literal

from pydantic import BaseModel, Field, SerializerFunctionWrapHandler, create_model, model_serializer, model_validator

from ksched.cluster.cluster import ClusterConfig
from ksched.cluster.scheduler.scheduler_model import SchedulerModel
from ksched.runs.feature import feature_classes
from ksched.sim.delays import Constant, Exponential, LogNormal, Uniform

FEATURE_KEYS = {feature.key: feature for feature in feature_classes() if feature.key}
"""The features that have options, by key."""

REALISTIC: dict[str, dict[str, Any]] = {
    "apiserver": {"request": "8ms", "response": "2ms", "watch": "1ms"},
    "scheduler": {"decision": "500us", "rate_limit": True},
    "controllers": {"client": {}, "job_sync_batch": "1s"},
}
"""The preset ``realistic``. docs/conformance.md says how it was measured."""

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

    preset: Literal["ideal", "realistic"] = Field(
        "ideal",
        description="`realistic` gives the api-server's latencies and the scheduler's decision time measured values, "
        "and applies the rate limits of kube-scheduler and of the controllers, and the Job controller's batching; "
        "keys that are set take precedence",
    )
    scheduler: SchedulerModel = SchedulerModel()
    full_model: bool = Field(
        False,
        description="send pods through the api-server, controllers and kubelets even where the faster direct path "
        "gives the same results",
    )

    @model_validator(mode="before")
    @classmethod
    def _with_preset(cls, keys: Any) -> Any:
        """Fill in the values of the preset for keys that are not set."""
        if not isinstance(keys, dict) or keys.get("preset") != "realistic":
            return keys
        filled = dict(keys)
        for component, values in REALISTIC.items():
            given = keys.get(component, {})
            if isinstance(given, BaseModel):
                given = {name: getattr(given, name) for name in given.model_fields_set}
            filled[component] = {**values, **given} if isinstance(given, dict) else given
        return filled

    @model_serializer(mode="wrap")
    def _without_unset(self, dump: SerializerFunctionWrapHandler) -> dict[str, Any]:
        """Omit later additions that are unset, so that they leave stored configurations unchanged."""
        dumped: dict[str, Any] = dump(self)
        if self.preset == "realistic" and "controllers" in dumped:  # or the preset would restore a lifted limit
            dumped["controllers"].setdefault("client", None)
        for key in ("full_model", "preset"):
            if getattr(self, key) == type(self).model_fields[key].default:
                dumped.pop(key, None)
        return {key: value for key, value in dumped.items() if value is not None or key not in FEATURE_KEYS}

    @property
    def measured_from(self) -> int:
        """The time before which a feature lets nothing be measured (ns)."""
        return max(getattr(part, "measured_from", 0) for _, part in self)

    @property
    def replayed_from(self) -> int:
        """The time before which a feature needs no replay (ns)."""
        return max(getattr(part, "replayed_from", 0) for _, part in self)

    def located(self, folder: Path) -> ClusterOptions:
        """Return these options with the files they name resolved relative to ``folder``."""
        return self.model_copy(update={key: part.located(folder) for key, part in self if hasattr(part, "located")})

    @property
    def has_latencies(self) -> bool:
        """Whether any component has a non-zero latency or a rate limit."""
        return self.has_slow_components or not self.scheduler.decides_at_once

    @property
    def has_slow_components(self) -> bool:
        """Whether anything but the scheduler's decisions takes time."""
        parts = (self.etcd, self.apiserver, self.runtime)
        is_limited = self.scheduler.rate_limit or self.controllers.client is not None
        return self.images is not None or is_limited or any(map(_has_delays, parts))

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
