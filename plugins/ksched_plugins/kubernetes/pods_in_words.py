"""Formatting of pod lists for messages."""

from __future__ import annotations

from collections.abc import Iterable

from ksched.tables import PodView

_NAMED = 3


def first(pods: Iterable[PodView]) -> str:
    """Format up to three pods as ``default/a, default/b``, followed by the number of others."""
    keys = [pod.key for pod in pods]
    more = len(keys) - _NAMED
    return ", ".join(keys[:_NAMED]) + (f" and {more} more" if more > 0 else "")
