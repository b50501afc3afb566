"""What Trimaran's plugins share: their arguments (upstream: TrimaranSpec), a pod's amounts, and load-watcher's data."""

from __future__ import annotations

import warnings
from collections.abc import Callable, Mapping
from typing import Any

import numpy as np
from pydantic import Field, field_validator

from ksched.framework import Cycle
from ksched.objects import Container, ManifestWarning, PodSpec
from ksched.objects.machinery.quantity import Quantity
from ksched.objects.resources import amount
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


def request_of(spec: PodSpec, resource: str) -> int:
    """Return the pod's request."""
    return _effective(spec, resource, lambda container: container.resources.requests)


def limit_of(spec: PodSpec, resource: str) -> int:
    """Return the pod's limit, at least its request."""
    return max(_effective(spec, resource, lambda container: container.resources.limits), request_of(spec, resource))


def _effective(spec: PodSpec, resource: str, of: Callable[[Container], Mapping[str, Quantity]]) -> int:
    """Add up amounts as Trimaran does (upstream: GetEffectiveResource in pkg/trimaran).

    Unlike the scheduler, it takes sidecars for ordinary init containers, and ignores pod-level resources.
    """

    def named(quantities: Mapping[str, Quantity]) -> int:
        return amount(resource, quantities[resource]) if resource in quantities else 0

    running = sum(named(of(container)) for container in spec.containers)
    starting = max((named(of(container)) for container in spec.init_containers), default=0)
    return max(running, starting) + named(spec.overhead or {})
