"""Estimates of how long pods run, with an error that is set: what policies are told instead of the truth."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from statistics import NormalDist
from typing import Any, Literal

from pydantic import Field, model_validator

from ksched.common import randomness
from ksched.common.options import Options
from ksched.objects.wellknown import ESTIMATED_RUN
from ksched.traces.pod_metadata import seconds_text
from ksched.traces.pod_templates import with_pods
from ksched.traces.replay import Arrival, Replay
from ksched.traces.run_time_history import predicted_run_times
from ksched.traces.trace import Trace, column, valid
from ksched.units import SECOND

_NORMAL = NormalDist()


class Estimates(Options):
    """Where estimates come from, and how far off they are. A text alone is the ``source``.

    An estimate is what the source says, times ``factor``, times two draws: one for ``error``, one for ``spread``. Both
    follow from the seed and the workload alone, so all policies are told the same. Pods that are submitted together
    share an estimate: that of the longest of them.
    """

    source: Literal["run-time", "requested", "history"] = Field(
        "run-time",
        description="the true run time (run-time), what its user asked for (requested), or the mean of the workloads "
        "most like it (same user, app and GPUs) that had ended before, as Helios QSSF does (history)",
    )
    error: float = Field(0.0, ge=0, lt=1, description="relative error: 0.2 is up to 20 % too low or too high")
    spread: float = Field(
        1.0, ge=1, le=1000, description="log-normal error: two of three estimates are off by less than this factor"
    )
    factor: float = Field(1.0, gt=0, description="bias: 2 makes every estimate twice as long")

    @model_validator(mode="before")
    @classmethod
    def _short(cls, value: Any) -> Any:
        return {"source": value} if isinstance(value, str) else value

    def of(self, seconds: float, workload: int, seed: int) -> float:
        """The estimate for a workload of which the source says ``seconds``."""
        key = randomness.key(seed, "estimate", workload)
        even, normal = ((randomness.draw(key, counter) + 0.5) / 2**64 for counter in (0, 1))
        off = 1 + self.error * (2 * even - 1)
        if self.spread > 1:
            off *= self.spread ** _NORMAL.inv_cdf(min(normal, 1 - 2**-53))
        return seconds * self.factor * off


def with_estimates(replay: Replay, trace: Trace, estimates: Estimates, seed: int) -> Replay:
    """The same arrivals; pods that end by themselves carry an estimate, where the source says something of them."""
    says = _SOURCES[estimates.source](trace)

    def estimated(arrival: Arrival) -> Arrival:
        run_ns = [ns for ns in arrival.run_ns if ns is not None]
        seconds = says(arrival.workload_id, max(run_ns) / SECOND) if run_ns else None
        if seconds is None:
            return arrival
        text = seconds_text(round(estimates.of(seconds, arrival.workload_id, seed) * 1e6))
        objects = tuple(with_pods(obj, lambda pod: _annotated(pod, text)) for obj in arrival.objects)
        return replace(arrival, objects=objects)

    return replay.changed(estimated)


_Says = Callable[[int, float], float | None]
"""(workload id, true run time in seconds) -> what a source says."""


def _requested(trace: Trace) -> _Says:
    workloads = trace.workloads
    known = valid(workloads, "requested_runtime_us")
    ids, asked = column(workloads, "workload_id")[known], column(workloads, "requested_runtime_us")[known] / 1e6
    by_id = dict(zip(ids.tolist(), asked.tolist(), strict=True))
    return lambda workload, true: by_id.get(workload)


def _predicted(trace: Trace) -> _Says:
    by_id = predicted_run_times(trace)
    return lambda workload, true: by_id.get(workload)


_SOURCES: dict[str, Callable[[Trace], _Says]] = {
    "run-time": lambda trace: lambda workload, true: true,
    "requested": _requested,
    "history": _predicted,
}


def _annotated(pod: Any, text: str) -> dict[str, Any]:
    """``pod`` is a Pod or a template for pods."""
    meta = pod.metadata
    return {"metadata": meta.replaced(annotations={**meta.annotations, ESTIMATED_RUN: text})}
