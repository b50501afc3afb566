"""Indexes of a Job's pods as its status and its policies write them: ``1,3-5,7``."""

from __future__ import annotations

import re


def count_indexes(text: str, completions: int) -> int:
    """Count the indexes in a text. Raise ValueError with upstream's message if malformed."""
    total, last = 0, None
    for first, end in _intervals(text, completions):
        if last is not None and last >= first:
            raise ValueError(f"non-increasing order, previous: {last}, current: {first}")
        total += end - first + 1
        last = end
    return total


def _intervals(text: str, completions: int) -> list[tuple[int, int]]:
    return [_interval(part, completions) for part in text.split(",")] if text else []


def _interval(text: str, completions: int) -> tuple[int, int]:
    parts = text.split("-")
    if len(parts) > 2:
        raise ValueError(
            f'the fragment "{text}" violates the requirement that an index interval can have at most two parts '
            "separated by '-'"
        )
    first, end = _index(parts[0], completions), _index(parts[-1], completions)
    if len(parts) == 2 and first >= end:
        raise ValueError(f"non-increasing order, previous: {first}, current: {end}")
    return first, end


def _index(text: str, completions: int) -> int:
    if not re.fullmatch(r"[+-]?[0-9]{1,18}", text, re.ASCII):
        raise ValueError(f'cannot convert string to integer for index: "{text}"')
    if int(text) >= completions:
        raise ValueError(f'too large index: "{text}"')
    return int(text)


def first_common(one: str, other: str, completions: int) -> int | None:
    """Return the first index in both texts, ignoring malformed parts."""
    found = [valid_intervals(text, completions) for text in (one, other)]
    common = [max(a, c) for a, b in found[0] for c, d in found[1] if a <= d and c <= b]
    return min(common, default=None)


def valid_intervals(text: str, completions: int) -> list[tuple[int, int]]:
    """Parse inclusive intervals, skipping those that are malformed or reach ``completions``."""
    intervals = []
    for part in text.split(",") if text else ():
        try:
            intervals.append(_interval(part, completions))
        except ValueError:
            continue
    return intervals
