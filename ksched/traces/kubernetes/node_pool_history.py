"""Karpenter's NodePools in an import: the last state of each, and which of them changed during a history."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any

from ksched.errors import InputError
from ksched.traces.kubernetes.queue_structure import check_structure
from ksched.traces.kubernetes.reduction import Json, at, picked, reduced_object

_SPEC = {
    "limits": dict,
    "disruption": {"budgets": [dict]},
    "template": {
        "metadata": {"labels": dict},
        "spec": {"requirements": [{"key": str, "values": list}], "taints": [dict], "startupTaints": [dict]},
    },
}


class NodePoolHistory:
    """Collects the states of NodePools. Times are Unix seconds."""

    def __init__(self) -> None:
        self._pools: dict[str, Json] = {}
        self._created: dict[str, float] = {}
        self._changed: set[str] = set()

    def add(self, manifest: Mapping[str, Any]) -> None:
        """Add or replace a NodePool. Raise InputError if it is malformed."""
        name = at(manifest, "metadata.name")
        if not name or not isinstance(name, str):
            raise InputError("a NodePool has no metadata.name", hint="correct this object, or remove it from the input")
        check_structure(manifest, f"NodePool {name}", _SPEC)
        if at(manifest, "metadata.deletionTimestamp"):  # Karpenter launches no more nodes for it
            self.delete(manifest)
            return
        pool = picked(reduced_object(manifest), ("apiVersion", "kind", "spec")) | {"metadata": {"name": name}}
        if self._pools.get(name, pool).get("spec") != pool.get("spec"):
            self._changed.add(name)
        self._pools[name] = pool

    def create(self, time: float, manifest: Mapping[str, Any]) -> None:
        """Note when a NodePool that was added came to exist; NaN if that is unknown."""
        name = str(at(manifest, "metadata.name"))
        if name in self._pools:
            self._created.setdefault(name, time)

    def delete(self, manifest: Mapping[str, Any]) -> None:
        """Remove a NodePool. Only its name is read."""
        name = at(manifest, "metadata.name")
        if self._pools.pop(name, None):
            self._changed.add(name)
            self._created.pop(name, None)

    def changed_since(self, begin: float) -> set[str]:
        """Name the NodePools that got another spec, were deleted, or were created after ``begin``."""
        return self._changed | {name for name, time in self._created.items() if time > begin}

    def existing(self, end: float | None) -> list[Json]:
        """List the NodePools at the ``end`` of a history, whose snapshot may have newer ones. A dump has no end."""
        newer = {name for name, time in self._created.items() if end is not None and time > end}
        return [self._pools[name] for name in sorted(self._pools.keys() - newer)]

    def label_keys(self) -> Iterator[str]:
        """Yield the node labels that the NodePools set or require."""
        for pool in self._pools.values():
            yield from at(pool, "spec.template.metadata.labels") or ()
            for requirement in at(pool, "spec.template.spec.requirements") or ():
                if "key" in requirement:
                    yield requirement["key"]
