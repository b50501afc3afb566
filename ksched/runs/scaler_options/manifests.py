"""Translate Karpenter's NodePool manifests, of ``karpenter.sh/v1`` and ``v1beta1``, into the keys of a pool."""

from __future__ import annotations

import difflib
from collections.abc import Iterable, Iterator, Sequence
from typing import Any

from ksched.common.documents import Document, KeyPath, dotted, validated
from ksched.errors import InputError
from ksched.runs.scaler_options.karpenter import NodePool

_FIELDS = {
    "spec.weight": "weight",
    "spec.limits": "limits",
    "spec.disruption.consolidationPolicy": "consolidation_policy",
    "spec.disruption.consolidateAfter": "consolidate_after",
    "spec.disruption.budgets": "budgets",
    "spec.disruption.expireAfter": "expire_after",
    "spec.template.metadata.labels": "labels",
    "spec.template.spec.requirements": "requirements",
    "spec.template.spec.taints": "taints",
    "spec.template.spec.expireAfter": "expire_after",
    "spec.template.spec.terminationGracePeriod": "termination_grace_period",
}
_PARENTS = ("spec", "spec.disruption", "spec.template", "spec.template.metadata", "spec.template.spec")
_UNMODELLED = ("annotations", "kubelet", "nodeClassRef", "replicas", "resources", "startupTaints")
_TYPO_SIMILARITY = 0.8


def misspelt(name: str, known: Iterable[str]) -> str | None:
    """Return the known name that is so similar that it was probably meant."""
    return next(iter(difflib.get_close_matches(name, known, n=1, cutoff=_TYPO_SIMILARITY)), None)


class _PoolKeys(Document):
    """The keys of a pool. A message names the field of the manifest that each one came from."""

    def __init__(self, manifest: Document) -> None:
        super().__init__({"requirements": [], "unmodelled": []}, manifest.file)
        self._manifest = manifest
        self._origins: dict[str | int, KeyPath] = {}
        self._take(manifest.data.get("spec"), ("spec",))

    def _take(self, value: Any, path: tuple[str, ...]) -> None:
        field = dotted(path)
        if field in _PARENTS:
            if not isinstance(value, dict):
                raise InputError("expected a mapping", where=self._manifest.where(path))
            for key, inner in value.items():
                if inner not in (None, {}):
                    self._take(inner, (*path, str(key)))
        elif field in _FIELDS:
            self.data[_FIELDS[field]] = value
            self._origins[_FIELDS[field]] = path
        else:
            self._refuse_mistake(path)
            self.data["unmodelled"].append(path[-1])

    def _refuse_mistake(self, path: tuple[str, ...]) -> None:
        """Refuse a field that is misspelt or misplaced. Any other may be one of a later release."""
        known = {field.rpartition(".")[2]: field for field in (*_FIELDS, *_PARENTS)}
        similar = misspelt(path[-1], known)
        if similar and path[-1] not in _UNMODELLED:
            hint = f"did you mean {known[similar]}?"
            raise InputError("a NodePool has no such field", where=self._manifest.where(path), hint=hint)

    def _origin(self, path: Sequence[str | int]) -> KeyPath:
        return (*self._origins.get(path[0], ()), *path[1:]) if path else ()

    def place(self, path: Sequence[str | int] = ()) -> str | None:
        return self._manifest.place(self._origin(path))

    def name(self, path: Sequence[str | int]) -> str:
        return dotted(self._origin(path))


def pools_of(documents: Iterable[Document]) -> dict[str, dict[str, Any]]:
    """Return the keys of each NodePool among some documents, by name. Raise InputError if one is invalid."""
    pools: dict[str, dict[str, Any]] = {}
    for manifest in _node_pools(documents):
        match manifest.data:
            case {"metadata": {"name": str(name)}} if name not in pools:
                keys = _PoolKeys(manifest)
                validated(NodePool, keys)
                pools[name] = keys.data | {"is_manifest": True}
            case _:
                raise InputError("each NodePool needs a name of its own", where=manifest.where(("metadata", "name")))
    return pools


def _is_karpenters(document: Document) -> bool:
    return str(document.data.get("apiVersion", "karpenter.sh/")).startswith("karpenter.")


def _node_pools(documents: Iterable[Document]) -> Iterator[Document]:
    for document in documents:
        match document.data:
            case {"items": list(items)}:
                yield from _node_pools(document.part(item, ("items", number), "") for number, item in enumerate(items))
            case {"kind": "NodePool"} if _is_karpenters(document):
                yield document
            case {"kind": str(kind)} if _is_karpenters(document) and misspelt(kind.lower(), ["nodepool"]):
                hint = "write kind: NodePool; Kubernetes also needs this exact spelling"
                raise InputError(f"there is no kind {kind!r}", where=document.where(("kind",)), hint=hint)
            case {"kind": "Provisioner"}:
                hint = "convert it to a NodePool, as Karpenter has required since 0.33"
                raise InputError("a Provisioner cannot be read", where=document.where(("kind",)), hint=hint)
