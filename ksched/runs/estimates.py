"""Run time estimates with a configurable error, which policies see in place of the true run time."""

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
    """Source and error of run time estimates. A plain string sets ``source``.

    An estimate is the source's value times ``factor`` times two random draws, for ``error`` and ``spread``. The
    draws depend only on the seed and the workload, so all policies see the same estimates. Pods that are submitted
    together share the estimate of the longest.
    """

    source: Literal["run-time", "requested", "history"] = Field(
        "run-time",
        description="the true run time (run-time), the user's request (requested), or the mean of finished workloads "
        "with the same user, app and GPUs, as in Helios QSSF (history)",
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
        """Apply bias and random error to the source's value ``seconds``."""
        if not self.error and self.spread == 1:
            return seconds * self.factor
        key = randomness.key(seed, "estimate", workload)
        uniform, normal = ((randomness.draw(key, counter) + 0.5) / 2**64 for counter in (0, 1))
        noise = 1 + self.error * (2 * uniform - 1)
        if self.spread > 1:
            noise *= self.spread ** _NORMAL.inv_cdf(min(normal, 1 - 2**-53))
        return seconds * self.factor * noise


def with_estimates(replay: Replay, trace: Trace, estimates: Estimates, seed: int) -> Replay:
    """Annotate pods that have a finite run time with an estimate, where the source provides one."""
    estimator = _SOURCES[estimates.source](trace)

    def estimated(arrival: Arrival) -> Arrival:
        run_ns = [ns for ns in arrival.run_ns if ns is not None]
        seconds = estimator(arrival.workload_id, max(run_ns) / SECOND) if run_ns else None
        if seconds is None:
            return arrival
        text = seconds_text(round(estimates.of(seconds, arrival.workload_id, seed) * 1e6))
        objects = tuple(with_pods(obj, lambda pod: _annotated(pod, text)) for obj in arrival.objects)
        return replace(arrival, objects=objects)

    return replay.changed(estimated)


_Estimator = Callable[[int, float], float | None]
"""(workload id, true run time in seconds) -> the source's estimate in seconds, or None."""


def _requested(trace: Trace) -> _Estimator:
    workloads = trace.workloads
    known = valid(workloads, "requested_runtime_us")
    ids, requested = column(workloads, "workload_id")[known], column(workloads, "requested_runtime_us")[known] / 1e6
    by_id = dict(zip(ids.tolist(), requested.tolist(), strict=True))
    return lambda workload, true: by_id.get(workload)


def _predicted(trace: Trace) -> _Estimator:
    by_id = predicted_run_times(trace)
    return lambda workload, true: by_id.get(workload)


_SOURCES: dict[str, Callable[[Trace], _Estimator]] = {
    "run-time": lambda trace: lambda workload, true: true,
    "requested": _requested,
    "history": _predicted,
}


def _annotated(pod: Any, text: str) -> dict[str, Any]:
    """Return the fields that add the estimate annotation to a Pod or pod template."""
    meta = pod.metadata
    return {"metadata": meta.replaced(annotations={**meta.annotations, ESTIMATED_RUN: text})}
