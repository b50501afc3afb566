"""Combine the rows that describe one pair of services: the reports of its two ends, and its samples over time."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Sequence
from itertools import pairwise
from statistics import fmean
from typing import Any, NamedTuple

from ksched.common.warning_record import WarningRecord

_PER_REQUEST = ("request", "answer", "work")
_MIN_COUNTER_SAMPLES = 3
_Key = tuple[Any, ...]


class Sample(NamedTuple):
    """One row of a table of calls.

    Attributes:
        call: The keys of its call.
        time: Its cells in the columns of times.
        reporter: The end that measured it, if the table says so.
        labels: Its cells in the columns that divide a pair's requests, such as the response code.
    """

    call: dict[str, Any]
    time: _Key
    reporter: str | None
    labels: _Key

    @property
    def pair(self) -> _Key:
        """The two ends, and the period for which the row holds."""
        ends = tuple(map(self.call.get, ("caller", "called", "zone")))
        if "end" in self.call:
            return (*ends, self.call.get("begin"), self.call["end"])
        return ends


def pair_name(call: dict[str, Any]) -> str:
    """Name the two ends of a call in a message."""
    return f"{call.get('caller', 'clients')} to {call['called']}"


def drop_second_reports(samples: Sequence[Sample]) -> list[Sample]:
    """Keep one reporter for each pair: the one that saw more, since either end may lack a proxy."""
    totals: defaultdict[_Key, defaultdict[str | None, float]] = defaultdict(lambda: defaultdict(float))
    for sample in samples:
        totals[sample.pair][sample.reporter] += sample.call["rate"]
    chosen = {pair: max(rates, key=rates.__getitem__) for pair, rates in totals.items()}
    return [sample for sample in samples if sample.reporter == chosen[sample.pair]]


def _time_series(samples: Sequence[Sample]) -> dict[_Key, dict[_Key, float]]:
    """Sum the rates by pair and time."""
    series: dict[_Key, dict[_Key, float]] = defaultdict(lambda: defaultdict(float))
    for sample in samples:
        series[sample.pair][sample.time] += sample.call["rate"]
    return series


def average_over_time(samples: Sequence[Sample], *, are_counts: bool) -> list[dict[str, Any]]:
    """Merge the samples of each call into one with the mean rate, and the mean sizes of its requests.

    If the rows ``are_counts``, their rates already refer to the period of the whole table.
    """
    series = _time_series(samples)
    groups: defaultdict[_Key, list[Sample]] = defaultdict(list)
    for sample in samples:
        if sample.call["rate"]:
            key = tuple(item for item in sample.call.items() if item[0] not in ("rate", *_PER_REQUEST))
            groups[key].append(sample)
    calls = []
    for key, group in groups.items():
        call = dict(key)
        call["rate"] = sum(sample.call["rate"] for sample in group)
        if not are_counts:
            call["rate"] /= len(series[group[0].pair])
        for name in _PER_REQUEST:
            if known := [sample.call for sample in group if name in sample.call]:
                call[name] = round(fmean([row[name] for row in known], [row["rate"] for row in known]))
        calls.append(call)
    return calls


def check_repeats(samples: Sequence[Sample]) -> Iterator[WarningRecord]:
    """Warn of rows that add up although no known column tells them apart. They may be samples."""
    seen = set()
    for sample in samples:
        route = map(sample.call.get, ("caller_zone", "called_zone", "protocol"))
        key = (sample.pair, sample.time, sample.labels, *route)
        if key in seen:
            text = f"calls: repeated rows of one pair, such as {pair_name(sample.call)}, are added up"
            yield WarningRecord("repeated-calls", text, hint="if they are samples, give them a column named time")
            return
        seen.add(key)


def check_gaps(samples: Sequence[Sample]) -> Iterator[WarningRecord]:
    """Warn of pairs that lack some samples of their rate, which could mean zero or unknown."""
    series = _time_series(samples)
    most = max(map(len, series.values()))
    sparsest = min(samples, key=lambda sample: len(series[sample.pair]))
    fewest = len(series[sparsest.pair])
    if fewest < most:
        text = f"calls: {pair_name(sparsest.call)} has only {fewest:,} of {most:,} samples, and gets their mean"
        yield WarningRecord("missing-call-samples", text, hint="add rows with 0 for the times without calls")


def check_counters(samples: Sequence[Sample]) -> Iterator[WarningRecord]:
    """Warn of values that only grow, like those of a Prometheus counter."""
    steps: list[float] = []
    for rates in _time_series(samples).values():
        if len(rates) >= _MIN_COUNTER_SAMPLES:
            steps += [later - earlier for earlier, later in pairwise(rates.values())]
    if any(steps) and min(steps) >= 0:
        text = "calls: the values only grow over time, but each is read as a separate sample"
        yield WarningRecord("cumulative-calls", text, hint="if they are cumulative, export their rate instead")
