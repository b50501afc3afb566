"""Dotted paths to values, as Kubernetes writes them in messages."""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Final

KeyPath = tuple[str | int, ...]
"""The path of a value in a document: map keys and list positions from the top."""

_KEY: Final = re.compile(r"[A-Za-z_$][A-Za-z0-9_${}-]*", re.ASCII)


def dotted(path: Sequence[str | int]) -> str:
    """Format a path as ``spec.containers[0].name``, with keys that have special characters in brackets."""
    text = ""
    for step in path:
        if isinstance(step, str) and _KEY.fullmatch(step):
            text += f".{step}" if text else step
        else:
            text += f"[{step}]"
    return text
