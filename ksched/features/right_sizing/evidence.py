"""Compare the requests of a patch with the whole history of usage, which the replay of a policy must not foresee."""

from __future__ import annotations

import math
import re
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from functools import cached_property
from typing import NamedTuple

import numpy as np

from ksched.features.right_sizing.objections import Effect, Objection, rounded_up
from ksched.features.right_sizing.templates import (
    Observed,
    Template,
    current_templates,
    observed_usage,
    spans_by_container,
)
from ksched.features.usage.recorded import Recorded
from ksched.framework.extensions.requests import Sizes
from ksched.objects import CPU, MEMORY
from ksched.objects.resources import amounts, container_requests, lasting_containers
from ksched.tables.arrays import AnyArray
from ksched.traces.kubernetes.recorded import is_cluster
from ksched.traces.recorded.recorded_sizing import RecordedOwner
from ksched.traces.replaying.specs import shapes_of
from ksched.traces.times import daemon_rows, observed_end, recorded_stays, services
from ksched.traces.trace import Array, Trace, column, valid, workload_rows
from ksched.traces.usage_windows import REUSED_NAME

_NEAR_LIMIT = 0.95
"""A sample covers five minutes, and a scrape misses peaks, so a capped container stays a little below its limit."""
_MIN_HOURS_OF_RELEASE = 1
_HOURS_A_DAY = 24
_FAR_MORE = 4
_MIN_START_MILLI = 250
"""A start is named if it needs this many times the new CPU request, and at least these millicores."""
_MAX_EARLY_EXCESS = 0.1
_MIN_RISE = 0.01
_MIN_LATE_RISE = 0.25
_MIN_SAMPLES_OF_TREND = 12
_MIN_SAMPLED_OF_SERVICE = 0.9
_MIN_SAMPLED_OF_PODS = 0.6
"""Replicas may differ, as a primary does from its standby, so one of two cannot stand for both."""
_REACH_US = 300_000_000
"""A sample also counts for this time before and after its window, so a missed scrape is no gap."""


class Evidence:
    """The ``series`` of a trace's usage; empty if that is not what is replayed."""

    def __init__(self, trace: Trace, series: Mapping[str, Recorded]) -> None:
        self.series = series
        self._trace = trace
        self._observed: dict[tuple[int, ...], dict[tuple[str, str], Observed]] = {}

    def observed(self, rows: tuple[int, ...]) -> dict[tuple[str, str], Observed]:
        """Summarize the usage of some pods, by container and resource."""
        if rows not in self._observed:
            self._observed[rows] = observed_usage(self._trace, self.series, rows)
        return self._observed[rows]

    def against(self, template: Template, sizes: Sizes) -> Iterator[Objection]:
        """Yield the objections to some new requests."""
        yield from self._against_release(template)
        yield from self._hidden_needs(template, sizes)
        observed = self.observed(template.release)
        for (name, resource), amount in sizes.items():
            if self.series:
                yield from self._gaps(template, name, resource)
            if (name, resource) in observed and template.is_cut(sizes, name, resource):
                yield from _against_cut(name, resource, amount, observed[name, resource])
                if resource == CPU:
                    yield from self._early_peak(template, name, amount)
                else:
                    yield from self._rising_memory(template, name, amount)

    def _rising_memory(self, template: Template, name: str, request: int) -> Iterator[Objection]:
        """Object to a cut of memory that is still rising. Withhold it if that pace would soon exceed the request."""
        recorded = self.series[MEMORY]
        spans = spans_by_container(self._trace, recorded, template.release)[name]
        longest_us = max(span.end_us - span.start_us for span in spans)
        for span in sorted(spans, key=lambda span: -span.peak):
            samples = recorded.values[span.first : span.last + 1]
            # A young pod may still be warming up to the level that older ones have shown.
            if 2 * (span.end_us - span.start_us) < longest_us:
                continue
            expected = _extrapolated_peak(samples)
            if expected is not None:
                text = f"its memory was still rising at {rounded_up(MEMORY, samples.max())}, so its peak is unknown"
                yield Objection("rising", Effect.WITHHOLD if expected > request else Effect.NOTE, text, name, MEMORY)
                return

    def _early_peak(self, template: Template, name: str, request: int) -> Iterator[Objection]:
        """Object to a cut of CPU below a large peak that only the first half has.

        A replay of that half can miss its harm: the spare nodes may not be gone yet, or retired services keep them.
        """
        recorded = self.series[CPU]
        whole = spans_by_container(self._trace, recorded, template.owner.pod_rows)[name]
        middle_us = (min(span.start_us for span in whole) + max(span.end_us for span in whole)) / 2
        demand = np.zeros(2)
        excess = np.zeros(2)
        for span in spans_by_container(self._trace, recorded, template.release)[name]:
            windows = slice(span.first, span.last + 1)
            begins_us = span.start_us + (recorded.keys[windows] - recorded.keys[span.first])
            lengths_us = np.diff(begins_us, append=span.end_us).astype(np.float64)
            half = begins_us >= middle_us
            values = recorded.values[windows]
            demand += np.bincount(half, values * lengths_us, minlength=2)
            excess += np.bincount(half, np.maximum(values - request, 0) * lengths_us, minlength=2)
        early, late = excess / np.maximum(demand, 1)
        if early > max(_MAX_EARLY_EXCESS, 2 * late):
            text = f"{early:.0%} of its CPU demand on the first days is above the new request"
            yield Objection("early-peak", Effect.WITHHOLD, text, name, CPU)

    def _hours(self, rows: tuple[int, ...]) -> float:
        return max((usage.hours for usage in self.observed(rows).values()), default=0)

    @cached_property
    def _hours_of_history(self) -> float:
        return max(self._hours(template.owner.pod_rows) for template in current_templates(self._trace).values())

    def _is_young(self, owner: RecordedOwner) -> bool:
        """Return whether a service has less than a day of usage, although the history is much longer."""
        hours = self._hours(owner.pod_rows)
        return hours < _HOURS_A_DAY and hours < self._hours_of_history / 2

    def _against_release(self, template: Template) -> Iterator[Objection]:
        hours = self._hours(template.release)
        is_lasting = template.owner.kind != "CronJob"
        is_young = self._is_young(template.owner)
        is_new = is_young or len(template.release) < len(template.owner.pod_rows)
        if not hours or (is_lasting and is_new and hours < _MIN_HOURS_OF_RELEASE):
            yield Objection("too-new", Effect.CHECK, "its current release has too little measured usage")
        elif is_lasting and is_young:
            yield Objection("young", Effect.NOTE, "sized from less than a day")

    def _hidden_needs(self, template: Template, sizes: Sizes) -> Iterator[Objection]:
        """Object to a cut where a container may need more than the history shows."""

        def objection(kind: str, text: str, name: str, resource: str) -> Objection:
            effect = Effect.WITHHOLD if template.is_cut(sizes, name, resource) else Effect.NOTE
            return Objection(kind, effect, text, name, resource)

        observed = self.observed(template.release)
        changed = {name for name, _ in sizes}
        for container in lasting_containers(template.spec):
            name = container.name or ""
            if name not in changed:
                continue
            if template.owner.oom_kills.get(name):
                yield objection("oom-killed", "usage capped by an OOM kill", name, MEMORY)
            for resource, limit in amounts(container.resources.limits).items():
                if (name, resource) in observed and observed[name, resource].sustained >= _NEAR_LIMIT * limit > 0:
                    yield objection("capped", f"it reached its {resource} limit, and may need more", name, resource)

    @cached_property
    def _coverage(self) -> SampleCoverage:
        return SampleCoverage(self._trace, self.series)

    def _gaps(self, template: Template, name: str, resource: str) -> Iterator[Objection]:
        # The samples of former releases must not make up for the gaps of the current one.
        for rows in dict.fromkeys([template.owner.pod_rows, template.release]):
            shares = self._coverage.shares(rows, name, resource)
            if shares.of_service < _MIN_SAMPLED_OF_SERVICE or shares.of_pods < _MIN_SAMPLED_OF_PODS:
                text = f"samples of {resource} cover only {math.floor(100 * min(shares))}% of its running time"
                yield Objection("gaps", Effect.WITHHOLD, text, name, resource)
                return


def _against_cut(name: str, resource: str, amount: int, usage: Observed) -> Iterator[Objection]:
    if resource == MEMORY:
        if amount < usage.peak:
            text = f"memory below its peak of {rounded_up(MEMORY, usage.peak)}"
            yield Objection("below-peak", Effect.WITHHOLD, text, name, resource)
    elif amount < usage.median:
        text = f"cpu below its median of {rounded_up(CPU, usage.median)}"
        yield Objection("below-median", Effect.WITHHOLD, text, name, resource)
    elif usage.at_start >= max(_FAR_MORE * amount, _MIN_START_MILLI):
        text = f"it uses {rounded_up(CPU, usage.at_start)} at its start"
        yield Objection("slow-start", Effect.NOTE, text, name, resource)


def _extrapolated_peak(samples: AnyArray) -> float | None:
    """Return where a rise to the highest sample leads in as much time again; None if there is no such rise.

    A rise is one of both median and peak over the last three quarters of the series, or of its last quarter.
    """
    windows = [samples]
    late = 3 * len(samples) // 4
    # The morning of a daily cycle is a late rise too, but ends near the earlier peak.
    if late and samples.max() > (1 + _MIN_LATE_RISE) * samples[:late].max():
        windows.append(samples[late:])
    for window in windows:
        if len(window) < _MIN_SAMPLES_OF_TREND:
            break
        quarters = np.array_split(window, 4)[1:]
        levels = np.array([(np.median(quarter), quarter.max()) for quarter in quarters])
        if (levels[1:] > (1 + _MIN_RISE) * levels[:-1]).all() and quarters[-1].max() == samples.max():
            return float(levels[-1, 1] + 4 * (levels[-1, 0] - levels[-2, 0]))
    return None


class SampledShares(NamedTuple):
    """The share of a service's running time in which any of its pods was sampled, and that of its pods' summed time."""

    of_service: float
    of_pods: float


class SampleCoverage:
    """Compares the lives of a trace's pods with their ``series``, of which there is at least one.

    *Intervals* are an array with a begin and an end (us) in each row.
    """

    def __init__(self, trace: Trace, series: Mapping[str, Recorded]) -> None:
        self._shapes = shapes_of(trace)
        self._series = series
        self._lives = _lives(trace)

    def shares(self, rows: Sequence[int], container: str, resource: str) -> SampledShares:
        """Measure one resource of a container in some rows of ``pods``."""
        lives = []
        sampled = []
        for row in rows:
            names = container_requests(self._shapes.spec(self._shapes.code.item(row)))
            begin, end = self._lives[row]
            if container in names and begin < end:
                lives.append((begin, end))
                sampled.append(self._sampled(row, container, resource, is_alone=len(names) == 1).clip(begin, end))
        if not lives:
            return SampledShares(1, 1)
        of_service = _length(np.concatenate(sampled)) / _length(np.array(lives))
        of_pods = sum(map(_length, sampled)) / sum(int(end - begin) for begin, end in lives)
        return SampledShares(of_service, of_pods)

    def _sampled(self, row: int, container: str, resource: str, *, is_alone: bool) -> Array:
        recorded = self._series[resource]
        intervals: list[Array] = [np.empty((0, 2), np.int64)]
        for name, _, span in recorded.of_row(row):
            if name == container or (is_alone and not name):
                intervals.append(recorded.sampled_intervals(span))
        return np.asarray(np.concatenate(intervals) + np.array([-_REACH_US, _REACH_US]))


def _length(intervals: Array) -> int:
    """Return the length of the union of some intervals."""
    begins = np.sort(intervals[:, 0])
    ends = np.sort(intervals[:, 1])
    begins[1:] = np.maximum(begins[1:], ends[:-1])
    return int((ends - begins).sum())


def _lives(trace: Trace) -> Array:
    """Return the interval in which each row of ``pods`` ran, within the observed time."""
    pods = trace.pods
    usage = trace.table("usage")
    assert usage is not None
    # A table may list pods that are much older than its samples.
    first_us = column(usage, "t0").min()
    last_us = column(usage, "t1").max()
    if is_cluster(trace):
        first_us = min(first_us, trace.manifest.t_start_us)
        last_us = observed_end(trace) or last_us

    is_lasting = services(trace)[workload_rows(trace)]
    begins, ends = recorded_stays(pods)
    if is_cluster(trace):
        has_run = valid(pods, "t_start") | valid(pods, "node_id") | daemon_rows(trace)
        ends = np.where(has_run, ends, begins)
    else:
        for rows in _parts_of_pods(trace, np.flatnonzero(is_lasting)):
            rows.sort(key=begins.item)
            ends[rows[:-1]] = np.maximum(ends[rows[:-1]], begins[rows[1:]])
    return np.asarray(np.column_stack([begins, ends]).clip(first_us, last_us))


def _parts_of_pods(trace: Trace, rows: Array) -> list[list[int]]:
    """Group the rows that had one name in a table. Nothing shows that their pod stopped between them."""
    parts: defaultdict[tuple[int, str], list[int]] = defaultdict(list)
    pods = trace.pods.select(["workload_id", "name"]).take(rows).to_pylist()
    for row, pod in zip(rows.tolist(), pods, strict=True):
        if match := re.match(REUSED_NAME, pod["name"] or ""):
            parts[pod["workload_id"], match[1]].append(row)
    return list(parts.values())
