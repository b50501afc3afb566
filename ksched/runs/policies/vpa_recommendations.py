"""Read the targets in ``kubectl get vpa -o yaml`` or ``-o json`` as the rows of a table of requests."""

from __future__ import annotations

import warnings
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any

from ksched.common.documents import Document
from ksched.common.nouns import first_of
from ksched.errors import InputError, PluginWarning
from ksched.objects.resources import CPU, MEMORY

KIND = "VerticalPodAutoscaler"
_EXPORT = "export the objects once the recommender has run: kubectl get vpa -A -o yaml"
_MAX_NAMED = 5


def vpa_rows(documents: Sequence[Document]) -> list[tuple[str, dict[str, str]]] | None:
    """Return the place and the cells of each container; None if the documents are not about such objects."""
    objects = [located for document in documents for located in _objects(document)]
    autoscalers = [(where, obj) for where, obj in objects if obj.get("kind") == KIND]
    if not autoscalers:
        return None
    rows = []
    lacking = []
    for where, autoscaler in autoscalers:
        own = [(where, cells) for cells in _containers(autoscaler, where)]
        rows += own
        if not own:
            lacking.append(where)
    if not rows and len(autoscalers) < len(objects):  # the chart of a scheduler or autoscaler may bring its own
        return None
    if not rows:
        hint = f"{_EXPORT}; or simulate it with --policy {KIND}"
        raise InputError(f"no {KIND} has a recommendation", where=lacking[0], hint=hint)
    if lacking:
        places = [Path(where).name for where in lacking]
        text = f"{KIND}s without a recommendation change no request: {first_of(places, _MAX_NAMED)}"
        warnings.warn(text, PluginWarning, stacklevel=1)
    return rows


def _objects(document: Document) -> Iterator[tuple[str, dict[str, Any]]]:
    match document.data:
        case {"items": list(items)}:
            for number, item in enumerate(items):
                if isinstance(item, dict):
                    yield document.where(("items", number)), item
        case dict(single):
            yield document.where(("kind",)), single


def _containers(autoscaler: dict[str, Any], where: str) -> Iterator[dict[str, str]]:
    """Yield each target. The recommender has already applied the object's ``resourcePolicy`` to it."""
    match autoscaler:
        case {"status": {"recommendation": {"containerRecommendations": list(recommendations)}}}:
            workload = _workload(autoscaler, where)
        case _:
            return
    for recommendation in recommendations:
        match recommendation:
            case {"containerName": str(container), "target": dict(target)}:
                amounts = {resource: str(target.get(resource, "")) for resource in (CPU, MEMORY)}
                yield workload | {"container": container} | amounts
            case _:
                raise InputError("expected 'containerName' and 'target' in a recommendation", where=where, hint=_EXPORT)


def _workload(autoscaler: dict[str, Any], where: str) -> dict[str, str]:
    match autoscaler:
        case {"metadata": dict(metadata), "spec": {"targetRef": {"kind": str(kind), "name": str(name)}}}:
            return {"namespace": str(metadata.get("namespace") or ""), "kind": kind, "name": name}
    raise InputError("expected 'metadata', and a kind and name in 'spec.targetRef'", where=where, hint=_EXPORT)
