"""Run time estimates with a configurable error, which policies see in place of the true run time."""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping
from dataclasses import replace
from functools import cache
from itertools import repeat
from statistics import NormalDist
from typing import Any, Literal

import numpy as np
from pydantic import Field, model_validator

from ksched.common import randomness
from ksched.common.options import Options
from ksched.objects.wellknown import ESTIMATED_RUN, ESTIMATED_SHARES
from ksched.runs.jobs.least_times import top_speeds
from ksched.traces.named.named_workloads import is_named_workload
from ksched.traces.replaying.dependencies import has_transfers
from ksched.traces.replaying.pod_metadata import seconds_text
from ksched.traces.replaying.pod_templates import with_annotations
from ksched.traces.replaying.replay import Arrival, PlainJobs, Replay
from ksched.traces.speeds import has_derived_speeds, has_speeds
from ksched.traces.trace import Array, Trace, column, valid, workload_rows
from ksched.units import SECOND

MAX_TASKS = 8000
"""The most tasks of a job whose estimates fit into the 256 KiB of a pod's annotations."""
_NORMAL = NormalDist()
_Key = tuple[object, ...]


class Estimates(Options):
    """Source and error of run time estimates. A plain string sets ``source``.

    An estimate is the source's value times ``factor`` times two random draws, for ``error`` and ``spread``. The
    draws depend only on the seed and the workload, so all policies see the same errors. Pods that are submitted
    together share the estimate of the longest, except for the true run times of up to 8,000 tasks of a job table's job.
    """

    source: Literal["run-time", "requested", "history"] = Field(
        "run-time",
        description="the true run time (run-time), the user's request (requested), or the mean of the most similar "
        "workloads that have completed in this run, by user, app and GPUs, as in Helios QSSF (history)",
    )
    missing: Literal["none", "longest"] = Field(
        "none",
        description="with `requested`, the estimate of a job without a time limit: none, or the longest limit. If no "
        "job has one, `longest` takes the true run times",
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

    @property
    def is_exact(self) -> bool:
        """Whether there is no random error."""
        return not self.error and self.spread == 1

    def without_limits(self) -> Estimates:
        """Return the estimates of a table in which no job has a time limit."""
        return self.model_copy(update={"source": "run-time", "missing": "none"})

    def of(self, seconds: float, workload: int, seed: int) -> float:
        """Apply bias and random error to the source's value ``seconds``."""
        if self.is_exact:
            return seconds * self.factor
        key = randomness.key(seed, "estimate", workload)
        uniform, normal = ((randomness.draw(key, counter) + 0.5) / 2**64 for counter in (0, 1))
        noise = 1 + self.error * (2 * uniform - 1)
        if self.spread > 1:
            noise *= self.spread ** _NORMAL.inv_cdf(min(normal, 1 - 2**-53))
        return seconds * self.factor * noise

    def of_all(self, seconds: Array, workloads: Array, seed: int) -> Array:
        """Do :meth:`of` for several workloads."""
        if self.is_exact:
            return seconds * self.factor
        return np.array(list(map(self.of, seconds.tolist(), workloads.tolist(), repeat(seed))))


def default_estimates(trace: Trace) -> Estimates | None:
    """Return the estimates of a timestamp replay that sets none: a named workload may bring its own."""
    has_requests = valid(trace.workloads, "requested_runtime_us").any()
    if (has_speeds(trace) or has_transfers(trace)) and not has_requests:  # such a study takes the jobs' sizes as known
        return Estimates()
    if has_requests and (is_named_workload(trace) or has_derived_speeds(trace)):
        return Estimates(source="requested")
    return None


def with_estimates(replay: Replay, trace: Trace, estimates: Estimates, seed: int) -> Replay:
    """Annotate pods with the estimates that are known before the run. :class:`LearnedEstimates` adds the others."""
    if estimates.source == "history":
        return replay
    requested = _requested(trace, estimates) if estimates.source == "requested" else None
    bags = _bags_of_tasks(trace) if requested is None else set()

    @cache
    def requested_by_id() -> dict[int, float]:
        assert requested is not None
        return dict(zip(column(trace.workloads, "workload_id").tolist(), requested.tolist(), strict=True))

    def estimated(arrival: Arrival) -> Arrival:
        if requested is not None:
            return _estimated(arrival, requested_by_id()[arrival.workload_id], estimates, seed)
        if arrival.workload_id in bags:
            arrival = _with_shares(arrival)
        return _estimated(arrival, max(ns or 0 for ns in arrival.run_ns) / SECOND, estimates, seed)

    def of_pods(plain: PlainJobs) -> Array:
        """Return what ``pod.estimated_run_s`` reads from those annotations."""
        workloads = column(trace.workloads, "workload_id")[plain.workloads]
        longest_ns = np.maximum.reduceat(plain.run_ns, plain.sizes.cumsum() - plain.sizes)
        given_s = longest_ns / SECOND if requested is None else requested[plain.workloads]
        seconds = (np.rint(estimates.of_all(given_s, workloads, seed) * 1e6) / 1e6)[plain.job]
        for pod in np.flatnonzero(np.isin(workloads, list(bags))[plain.job]).tolist():
            longest = longest_ns.item(plain.job.item(pod))
            if plain.run_ns.item(pod) < longest:
                seconds[pod] = round(seconds.item(pod) * (plain.run_ns.item(pod) / longest), 6)
        return seconds

    return replace(replay.changed(estimated, only_annotates=True), estimates_s=of_pods)


def _bags_of_tasks(trace: Trace) -> set[int]:
    """Return the workloads of a user's table whose pods are tasks that start one by one."""
    if trace.manifest.importer != "ksched.traces.from_jobs":
        return set()
    pods = column(trace.workloads, "n_pods")
    is_bag = (pods > 1) & (pods <= MAX_TASKS) & (column(trace.workloads, "gang_min") == 1)
    return set(column(trace.workloads, "workload_id")[is_bag].tolist())


def _with_shares(arrival: Arrival) -> Arrival:
    """Annotate the pods with their run times relative to the longest, if these differ."""
    times_ns = [ns or 0 for ns in arrival.run_ns]
    longest_ns = max(times_ns)
    shares = {index: ns / longest_ns for index, ns in zip(arrival.indexes, times_ns, strict=True) if ns < longest_ns}
    if not shares:
        return arrival
    added = {ESTIMATED_SHARES: json.dumps(shares, separators=(",", ":"))}
    return arrival.with_objects(tuple([with_annotations(obj, added) for obj in arrival.objects]))


class RunTimeHistory:
    """The run times of completed workloads. It reads who submits what from the trace, but no times.

    They predict the run times of other jobs, as in QSSF (Hu et al., SC 2021).
    """

    def __init__(self, trace: Trace) -> None:
        pods, workloads, rows = trace.pods, trace.workloads, workload_rows(trace)
        replicas = np.unique(np.stack([rows, column(pods, "index")]), axis=1, return_index=True)[1]
        milli_gpus = (column(pods, "gpu_count").astype(np.int64) * column(pods, "gpu_milli"))[replicas]
        self._open = np.bincount(rows[replicas], minlength=len(workloads))
        self._gpus = np.bincount(rows[replicas], milli_gpus, minlength=len(workloads))
        self._longest_ns = np.zeros(len(workloads), dtype=np.int64)
        self._rows = {number: row for row, number in enumerate(column(workloads, "workload_id").tolist())}
        self._users, self._apps = (workloads.column(name).cast("string").to_pylist() for name in ("user", "app"))
        self._totals: dict[_Key, tuple[int, int]] = {}
        """Sum (ns) and number of the run times that belong to a key."""

    def completed(self, workload: int, run_ns: int) -> None:
        """Count a completed replica. Once all of a workload's are, the longest gives its run time."""
        row = self._rows[workload]
        self._longest_ns[row] = max(self._longest_ns.item(row), run_ns)
        self._open[row] -= 1
        if not self._open[row]:
            for key in self._keys(row):
                total, count = self._totals.get(key, (0, 0))
                self._totals[key] = (total + self._longest_ns.item(row), count + 1)

    def estimate(self, workload: int) -> float | None:
        """Return the mean run time in seconds of the most similar completed workloads; None before the first."""
        known = next(filter(None, map(self._totals.get, self._keys(self._rows[workload]))), None)
        return None if known is None else known[0] / known[1] / SECOND

    def _keys(self, row: int) -> Iterator[_Key]:
        """Yield the groups that a workload belongs to, the most specific first."""
        user, app = self._users[row], self._apps[row]
        if app is not None:
            if user is not None:
                yield "user, app, GPUs", user, app, self._gpus.item(row)
                yield "user, app", user, app
            yield "app", app
        if user is not None:
            yield "user", user
        yield ("all",)


class LearnedEstimates:
    """Estimates from the jobs that have completed so far in one run."""

    def __init__(self, trace: Trace, estimates: Estimates, seed: int) -> None:
        self._history = RunTimeHistory(trace)
        self._estimates = estimates
        self._seed = seed

    def completed(self, arrival: Arrival, number: int) -> None:
        """Learn from the completed replica ``number`` of an arrival."""
        run_ns = arrival.run_ns[arrival.indexes.index(number)]
        if run_ns is not None:
            self._history.completed(arrival.workload_id, run_ns)

    def annotated(self, arrival: Arrival) -> Arrival:
        """Return an arrival with the estimate that the history gives now."""
        return _estimated(arrival, self._history.estimate(arrival.workload_id), self._estimates, self._seed)


def learned_estimates(trace: Trace, options: Mapping[str, Any], seed: int) -> LearnedEstimates | None:
    """Start an empty history if the resolved replay options ask for one."""
    estimates = Estimates.model_validate(options.get("estimates", {}))
    return LearnedEstimates(trace, estimates, seed) if estimates.source == "history" else None


def _requested(trace: Trace, estimates: Estimates) -> Array:
    """Return the requested run time by row of ``workloads``; infinite if there is none."""
    workloads = trace.workloads
    known = valid(workloads, "requested_runtime_us")
    requested = column(workloads, "requested_runtime_us") / 1e6
    if estimates.missing == "longest" and known.any():
        requested = np.where(known, requested, requested[known].max())
        known = np.ones_like(known)
    if has_derived_speeds(trace):  # an estimate holds at speed 1, and the request on the job's fastest node
        speeds = np.zeros(len(requested))
        np.maximum.at(speeds, workload_rows(trace), top_speeds(trace, True))
        requested = requested * speeds
    return np.where(known, requested, np.inf)


def _estimated(arrival: Arrival, seconds: float | None, estimates: Estimates, seed: int) -> Arrival:
    """Annotate the pods with the source's value and its error, unless there is none or they run until deleted."""
    if seconds is None or seconds == np.inf or arrival.run_ns.count(None) == len(arrival.run_ns):
        return arrival
    text = seconds_text(round(estimates.of(seconds, arrival.workload_id, seed) * 1e6))
    return arrival.with_objects(tuple([with_annotations(obj, {ESTIMATED_RUN: text}) for obj in arrival.objects]))
