"""Find out what a server has: the time that its scrapes cover, their interval and their gaps.

A missing metric, or a time without data, gives an empty result and no error. So nothing is assumed.

Time is divided into steps of one scrape interval, and queries report in which steps a series had a sample. The function
``timestamp`` would give the sample's own time, but is slow on older servers. So it only measures
where in a step the scrapes are, once an hour.
"""

from __future__ import annotations

import json
import statistics
from bisect import bisect_right
from dataclasses import dataclass, replace
from functools import cached_property
from itertools import groupby, pairwise

from ksched.common.times import parse_duration, unix_timestamp
from ksched.errors import InputError
from ksched.traces.kubernetes.cluster_record import seconds
from ksched.traces.prometheus.exporters import require_one_cluster
from ksched.traces.prometheus.queries import Queries, Span
from ksched.units import SECOND

_HOUR_S = 3600
_DAY_S = 24 * _HOUR_S
DEFAULT_DAYS = 7
_SEARCHED_DAYS = 400
_USUAL_INTERVAL_S = 60
_PODS = "kube_pod_info{$selected}"
_ANY = f"count(count_over_time({_PODS}[$range]))"


@dataclass(frozen=True)
class Coverage:
    """The scrapes of a cluster, in Unix seconds.

    Attributes:
        span: The steps from the first scrape to the last.
        scrapes: Some scrapes, in order. Those in between are a whole number of intervals later.
        gaps: The scrapes before and after each time in which several are missing.
    """

    span: Span
    interval_s: int
    scrapes: tuple[float, ...]
    gaps: tuple[tuple[float, float], ...] = ()

    @cached_property
    def begin(self) -> float:
        """The first scrape."""
        return self.scrape_in(self.span.begin + self.interval_s)

    @cached_property
    def end(self) -> float:
        """The last scrape."""
        return self.scrape_in(self.span.end)

    def scrape_in(self, step: float) -> float:
        """Return the time of the scrape in the step that ends at a time."""
        known = self.scrapes[max(bisect_right(self.scrapes, step) - 1, 0)]
        return round(step - (step - known) % self.interval_s, 3)

    def scrape_after(self, scrape: float) -> float:
        """Return the time of the next scrape."""
        due = scrape + self.interval_s
        return next((until for since, until in self.gaps if since + self.interval_s / 2 < due < until), due)

    def is_first(self, scrape: float) -> bool:
        """Return whether an object that was first seen at this time was there from the start."""
        return scrape <= self.span.begin + self.interval_s

    def is_last(self, scrape: float) -> bool:
        """Return whether an object that was last seen at this time is still there."""
        return scrape > self.span.end - self.interval_s

    def has_scrapes_between(self, earlier: float, later: float) -> bool:
        """Return whether an object that was seen at these times, and not in between, was really absent."""
        margin = 2 * self.interval_s
        if later - earlier < margin + self.interval_s:
            return False
        return not any(since - margin <= earlier and later <= until + margin for since, until in self.gaps)

    def __str__(self) -> str:
        length = self.end - self.begin
        amount = f"{length / _DAY_S:.1f} days" if length > 3 * _DAY_S else f"{length / _HOUR_S:.1f} h"
        times = f"{unix_timestamp(self.begin)} to {unix_timestamp(self.end)}"
        return f"{amount} of scrapes from {times}, one every {self.interval_s} s"


def find_coverage(queries: Queries, since: str | None, until: str | None) -> Coverage:
    """Survey the scrapes in a range, and set the step of ``queries``.

    Args:
        queries: The server and the cluster.
        since: A date, or a duration before the end. By default, seven days.
        until: A date, or a duration before now. By default, the newest scrape.

    Raises:
        InputError: The range is invalid, or has no pods, or has those of several clusters.
    """
    now = queries.now()
    end = now if until is None else _moment(until, now, "--to")
    begin = _moment(since or f"{DEFAULT_DAYS}d", end, "--from")
    if begin >= min(end, now):
        raise InputError("the range is empty, or in the future", where="--from", hint="give an earlier time")
    is_movable = until is None and (since is None or _duration_s(since) is not None)
    earliest = end - _SEARCHED_DAYS * _DAY_S if is_movable else begin
    recent = _last_hour_with_pods(queries, Span(earliest, min(end, now)))
    if recent is None:
        raise _no_pods(queries, Span(earliest, end))
    interval_s = _scrape_interval(queries, Span(recent.begin - _HOUR_S, recent.end))
    queries.set_step(interval_s)
    if is_movable:
        begin -= end - max(_steps_with_pods(queries, Span(recent.begin, recent.end + interval_s)), default=end)
    surveyed = Span(begin - 1, recent.end + interval_s)
    require_one_cluster(queries, surveyed)
    steps = [step for piece in surveyed.pieces() for step in _steps_with_pods(queries, piece)]
    steps = [step for step in steps if step <= now] or steps  # the current step may lack some exporters yet
    firsts = [next(own) for _, own in groupby(steps, key=lambda step: step // _HOUR_S)]
    whole = Coverage(Span(begin, end), interval_s, tuple(_scrape_at(queries, step) for step in firsts))
    steps = [step for step in steps if begin <= whole.scrape_in(step) <= end]
    if not steps:
        raise _no_pods(queries, Span(begin, end))
    # One empty step may only be a scrape that came late.
    holes = (pair for pair in pairwise(steps) if pair[1] - pair[0] > 2 * interval_s)
    gaps = tuple((whole.scrape_in(last), whole.scrape_in(resumed)) for last, resumed in holes)
    return replace(whole, span=Span(steps[0] - interval_s, steps[-1]), gaps=gaps)


def _duration_s(text: str) -> int | None:
    try:
        return parse_duration(text.strip().removeprefix("-")) // SECOND
    except ValueError:
        return None


def _moment(text: str, reference: int, option: str) -> int:
    """Read a date, Unix seconds, or a duration before ``reference``."""
    if (duration := _duration_s(text)) is not None:
        return max(reference - duration, 0)
    if text.isdecimal() and len(text) in (9, 10):
        return int(text)
    try:
        return max(int(seconds(text.strip())), 0)
    except (InputError, ValueError):
        hint = "write a date such as 2026-01-31 or 2026-01-31T08:00Z, or a duration such as 3d"
        raise InputError(f"{text!r:.60} is not a time", where=option, hint=hint) from None


def _last_hour_with_pods(queries: Queries, span: Span) -> Span | None:
    """Search backwards in growing steps, and then halve the step that has data."""
    end = span.end
    length = _HOUR_S
    while end > span.begin:
        window = Span(max(end - length, span.begin), end)
        if any(queries.over(_ANY, window)):
            while window.end - window.begin > _HOUR_S:
                earlier, later = window.halves()
                window = later if any(queries.over(_ANY, later)) else earlier
            return window
        end = window.begin
        length = min(2 * length, 30 * _DAY_S)  # Mimir's usual limit is 32 days
    return None


def _scrape_interval(queries: Queries, span: Span) -> int:
    """Measure the time between the samples of the pod that has the most."""
    labels, _ = max(queries.over(f"topk(1, count_over_time({_PODS}[$range]))", span), key=lambda row: row[1])
    if "uid" not in labels:
        hint = "ksched needs kube-state-metrics 2.1 or later, and a scrape configuration that keeps this label"
        raise InputError("kube_pod_info lacks the label uid", where=queries.address, hint=hint)
    selector = f"kube_pod_info{{uid={json.dumps(labels['uid'])},$selected}}"
    intervals = [later - earlier for times in queries.samples(selector, span) for earlier, later in pairwise(times)]
    if not intervals:
        return _USUAL_INTERVAL_S
    return max(round(statistics.median_low(intervals)), 1)


def _steps_with_pods(queries: Queries, span: Span) -> list[int]:
    """List the ends of the steps that have a scrape."""
    series = queries.stepwise(f"count(count_over_time({_PODS}[$window]))", span)
    return sorted(round(moment) for _, points in series for moment, _ in points)


def _scrape_at(queries: Queries, moment: float) -> float:
    """Return the time of the last scrape until a moment."""
    return next((value for _, value in queries.at(f"max(timestamp({_PODS}))", moment)), moment)


def _no_pods(queries: Queries, span: Span) -> InputError:
    series = f"kube_pod_info{{{queries.selected}}}".removesuffix("{}")
    message = f"has no samples of {series} from {unix_timestamp(span.begin)} to {unix_timestamp(span.end)}"
    hint = "check --from, --to and --select, and that it scrapes kube-state-metrics; by default it keeps 15 days"
    return InputError(message, where=queries.address, hint=hint)
