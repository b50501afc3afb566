"""Weigh calls against each other: by bytes or by requests and, in a replay without times, by their duration."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from ksched.common.warning_record import WarningRecord
from ksched.features.traffic.options import Call, Unit


def _has_size(call: Call) -> bool:
    """Tell a size of zero from a missing one. This works only while planning: stored options have all keys."""
    return not call.model_fields_set.isdisjoint(("request", "answer"))


def has_bytes(calls: Sequence[Call]) -> bool:
    """Return whether any call has a size above zero."""
    return any(call.request or call.answer for call in calls)


def choose_unit(calls: Sequence[Call]) -> Unit:
    """Measure traffic in bytes if the user gave each call a size."""
    return "bytes" if has_bytes(calls) and all(map(_has_size, calls)) else "requests"


def check_sizes(calls: Sequence[Call]) -> Iterator[WarningRecord]:
    """Warn if only some calls have a size."""
    unsized = [call for call in calls if not _has_size(call)]
    if unsized and has_bytes(calls):
        example = f"{unsized[0].caller or 'clients'} to {unsized[0].called}"
        text = f"traffic means requests and not bytes, since the call from {example} has no size"
        yield WarningRecord("unsized-calls", text, hint="give each call a size, which may be 0, or set `traffic.unit`")


def traffic_of(calls: Sequence[Call], unit: Unit | None) -> list[float]:
    """Return the bytes or requests per second of each call. The runs of 0.12.0 have no stored unit."""
    volumes = [call.rate * (call.request + call.answer) for call in calls]
    if unit == "bytes" or (unit is None and all(volumes)):
        return volumes
    return [call.rate for call in calls]


def has_periods(calls: Sequence[Call]) -> bool:
    """Return whether any call holds for only a part of the time."""
    return any(call.begin or call.end for call in calls)


def average_periods(calls: Sequence[Call]) -> Sequence[Call]:
    """Replace each call's begin and end by its mean rate over the period that all calls cover."""
    if not has_periods(calls):
        return calls
    begins = {call.begin for call in calls}
    edges = sorted(begins | {call.end for call in calls if call.end is not None})
    last = edges[-1]
    if last in begins:
        # Nothing ends the last phase, so it lasts as long as the one before it.
        previous = edges[-2] if len(edges) > 1 else 0
        last += last - previous
    averaged = []
    for call in calls:
        share = ((call.end or last) - call.begin) / (last - edges[0])
        averaged.append(call.model_copy(update={"rate": call.rate * share, "begin": 0, "end": None}))
    return averaged
