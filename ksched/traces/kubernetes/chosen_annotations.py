"""The annotations that a user keeps in addition to the allow-list, with ``--keep-annotation`` or by writing them.

A snapshot or recording lists them on each object that has any, so its later import keeps them without the option.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from contextvars import ContextVar
from typing import Any

from ksched.objects import KubeObject, Node, Pod

KEPT_ANNOTATIONS = "ksched.dev/kept-annotations"
_RESERVED = re.compile(r"([\w.-]+\.)?(kubernetes\.io|k8s\.io|ksched\.dev|alibabacloud\.com)/")
"""The allow-list decides on these: they change what the model does, or hold a copy of the whole object."""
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


def written_annotations(objects: Sequence[KubeObject]) -> list[str]:
    """List the keys in the nodes, pods and templates that a user wrote. Those from a cluster may hold its secrets."""
    if any(isinstance(obj, Pod) and (obj.metadata.is_exported or obj.metadata.controller) for obj in objects):
        return []
    keys: set[str] = set()
    for obj in objects:
        holder = obj if isinstance(obj, Node | Pod) else getattr(getattr(obj, "spec", None), "template", None)
        if holder is None:
            continue
        if KEPT_ANNOTATIONS in holder.metadata.annotations:  # a snapshot has its own choice
            return []
        if not obj.metadata.is_exported:
            keys.update(holder.metadata.annotations)
    return sorted(key for key in keys if not _RESERVED.match(key))
