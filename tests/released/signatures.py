"""Record the signatures of documented Python names, and check that calls written against them still bind."""

from __future__ import annotations

import inspect
from collections.abc import Iterator
from typing import Any

_STARS = {inspect.Parameter.VAR_POSITIONAL: "*", inspect.Parameter.VAR_KEYWORD: "**"}


def signature(value: Any) -> str | None:
    """Format parameters as ``a b= ; c=``: ``=`` marks a default, keyword-only ones follow ``;``. None: no function."""
    if not (inspect.isroutine(value) or inspect.isclass(value)):
        return None
    try:
        parameters = inspect.signature(value).parameters.values()
    except (TypeError, ValueError):
        return None
    positional: list[str] = []
    keyword: list[str] = []
    for parameter in parameters:
        text = _STARS.get(parameter.kind) or parameter.name + ("" if parameter.default is parameter.empty else "=")
        (positional if parameter.kind < parameter.KEYWORD_ONLY else keyword).append(text)
    return " ".join([*positional, ";", *keyword] if keyword else positional)


def incompatibilities(released: str, current: str) -> Iterator[str]:
    """Yield the parameters that break a call written for the ``released`` signature."""
    old, new = (text.replace(";", "").split() for text in (released, current))
    old_order, new_order = (text.partition(";")[0].replace("=", "").split() for text in (released, current))
    yield from (name for name in old if name not in new and f"{name}=" not in new and name[0] != "_")
    yield from (name for name in new if name not in old and not name.endswith(("=", "*")))
    yield from (name for position, name in enumerate(old_order) if new_order[position : position + 1] != [name])
