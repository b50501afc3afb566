"""Substitute ``${name}`` in an experiment, where the name is that of an axis or of a tuned argument."""

from __future__ import annotations

import re
from collections.abc import Callable
from typing import Any

from ksched.common.documents import KeyPath

PLACEHOLDER = re.compile(r"\$\{([^}]*)\}")


def filled(
    data: Any, value_of: Callable[[str, KeyPath], Any], text_of: Callable[[str, KeyPath], str], at: KeyPath = ()
) -> Any:
    """Replace the placeholders in nested data.

    Args:
        data: Mappings, lists and scalars.
        value_of: Returns what replaces a value that is one placeholder, given its name and place. It keeps its type.
        text_of: Likewise for a placeholder in a key or within a longer string.
        at: The place of ``data``.
    """

    def spelled(text: Any, place: KeyPath) -> Any:
        if not isinstance(text, str):
            return text
        return PLACEHOLDER.sub(lambda match: text_of(match[1], place), text)

    if isinstance(data, dict):
        return {spelled(key, (*at, key)): filled(value, value_of, text_of, (*at, key)) for key, value in data.items()}
    if isinstance(data, list):
        return [filled(item, value_of, text_of, (*at, index)) for index, item in enumerate(data)]
    if isinstance(data, str) and (whole := PLACEHOLDER.fullmatch(data)):
        return value_of(whole[1], at)
    return spelled(data, at)


def scalar_text(value: object) -> str:
    """Write a value as YAML does, so that a boolean is ``true`` or ``false``."""
    return str(value).lower() if isinstance(value, bool) else str(value)
