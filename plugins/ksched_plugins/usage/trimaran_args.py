"""What Trimaran's plugins share: their arguments (upstream: TrimaranSpec), and the data of paypal/load-watcher."""

from __future__ import annotations

import warnings
from typing import Any

import numpy as np
from pydantic import Field, field_validator

from ksched.framework import Cycle
from ksched.objects import ManifestWarning
from ksched.tables import NodeView
from ksched.tables.arrays import FloatArray
from ksched.units import SECOND
from ksched_plugins.plugin_args import PluginArgs

_METRICS_SERVER = "KubernetesMetricsServer"
_PROMETHEUS = "Prometheus"
_PROVIDERS = (_METRICS_SERVER, _PROMETHEUS, "SignalFx", "Datadog")
_WATCHER_PERIOD = 60 * SECOND
_PLUGIN_PERIOD = 30 * SECOND


class TrimaranArgs(PluginArgs):
    """Where the metrics come from. Addresses and tokens stay out of the effective configuration."""

    metric_provider: dict[str, Any] | None = Field(
        {"type": _METRICS_SERVER},
        description="its `type`: `KubernetesMetricsServer` gives the latest usage, `SignalFx` and `Datadog` its mean "
        "over 15 minutes, and `Prometheus` also its deviation",
    )
    watcher_address: str | None = Field(
        None, exclude=True, repr=False, description="ignored: name that load-watcher's provider in `metricProvider`"
    )

    @field_validator("metric_provider")
    @classmethod
    def _only_its_type(cls, provider: dict[str, Any] | None) -> dict[str, Any]:
        kind = (provider or {}).get("type") or _METRICS_SERVER
        for known in _PROVIDERS:
            if known.casefold() == str(kind).casefold():
                return {"type": known}
        text = f"metricProvider: the type {kind!r} is none of {', '.join(_PROVIDERS)}; using {_METRICS_SERVER}"
        warnings.warn(text, ManifestWarning, stacklevel=1)
        return {"type": _METRICS_SERVER}


class LoadWatcher:
    """The usage of nodes as a plugin gets it. load-watcher polls its provider, and the plugin polls load-watcher."""

    def __init__(self, args: TrimaranArgs) -> None:
        self._provider = (args.metric_provider or {}).get("type")

    def polled_at(self, cycle: Cycle) -> int:
        """Return when the plugin's values were taken from the provider (ns)."""
        # The watcher sleeps after each answer, so the plugin's poll of the same instant still gets the previous one.
        seen = max(cycle.now - _PLUGIN_PERIOD, 0)
        # A real watcher has values from before the start, for which those of the first minute stand.
        return max(seen - seen % _WATCHER_PERIOD, min(cycle.now, _WATCHER_PERIOD))

    def mean(self, cycle: Cycle, nodes: NodeView, resource: str) -> FloatArray:
        """Return what Trimaran takes for the mean usage, float64[n]."""
        read = nodes.usage if self._provider == _METRICS_SERVER else nodes.usage_mean
        return read(resource, at=self.polled_at(cycle))

    def deviation(self, cycle: Cycle, nodes: NodeView, resource: str) -> FloatArray:
        """Return the standard deviation, float64[n]; 0 if the provider has none."""
        if self._provider == _PROMETHEUS:
            return nodes.usage_deviation(resource, at=self.polled_at(cycle))
        return np.zeros(len(nodes))
