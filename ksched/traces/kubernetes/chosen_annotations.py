"""The annotations that a user keeps in addition to the allow-list, with ``--keep-annotation``.

A snapshot or recording lists them on each object that has any, so its later import keeps them without the option.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from contextvars import ContextVar
from typing import Any

KEPT_ANNOTATIONS = "ksched.dev/kept-annotations"
_keys: ContextVar[Sequence[str] | None] = ContextVar("chosen annotations", default=None)


@contextmanager
def keeping_annotations(keys: Sequence[str] | None) -> Iterator[None]:
    """Keep exactly these further annotations, whatever the objects list. None keeps those that they list."""
    token = _keys.set(keys)
    try:
        yield
    finally:
        _keys.reset(token)


def chosen_annotations(annotations: Mapping[str, Any] | None) -> dict[str, str]:
    """Return the chosen ones of an object's annotations, along with the annotation that lists them."""
    if not annotations:
        return {}
    keys = _keys.get()
    if keys is None:
        if KEPT_ANNOTATIONS not in annotations:
            return {}
        keys = str(annotations[KEPT_ANNOTATIONS]).split(",")
    chosen = {key: annotations[key] for key in sorted(keys) if isinstance(annotations.get(key), str)}
    if chosen:
        chosen[KEPT_ANNOTATIONS] = ",".join(chosen)
    return chosen
