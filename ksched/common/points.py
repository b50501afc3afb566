"""The points of scores, as values and as text. They are floats, but most are whole."""

from __future__ import annotations

_SHOWN_DIGITS = 6


def plain_points(points: float) -> float:
    """Return whole points as an int, whichever type of array held them."""
    is_whole = abs(points) < 2**53 and points == int(points)
    return int(points) if is_whole else points


def points_text(points: float, flags: str = "") -> str:
    """Format whole points in full, and others to six digits. ``flags`` begin the format specification, such as "+"."""
    points = plain_points(points)
    if isinstance(points, int):
        return f"{points:{flags}d}"
    return f"{points:{flags}.{_SHOWN_DIGITS}g}"
