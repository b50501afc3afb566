"""Restore the case of label values. Azure's service ignores case, and may answer in any."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping

from ksched.objects.protection import AUTOSCALER_MARKS
from ksched.traces.kubernetes.inventory import SERVICE_OWNERS
from ksched.traces.kubernetes.reduction import Json, at, selected_labels

_KINDS = (*SERVICE_OWNERS, "DaemonSet", "Deployment", "Job", "CronJob", "Node", "Pod")
_API_WORDS = {
    "created_by_kind": _KINDS,
    "owner_kind": _KINDS,
    "effect": ("NoSchedule", "PreferNoSchedule", "NoExecute"),
    "operator": ("Exists", "Equal", "Gt", "Lt"),
    "phase": ("Succeeded", "Failed"),
    "type": ("Always", "OnFailure", "Never"),
    "restart_policy": ("Always",),
    "reason": (
        *("PreemptionByScheduler", "DeletionByTaintManager", "EvictionByEvictionAPI", "DeletionByPodGC"),
        *("TerminationByKubelet", "Evicted", "Shutdown", "NodeLost"),
    ),
}
"""By the label of a series, the values that Kubernetes defines."""
_TAINT_KEYS = (*AUTOSCALER_MARKS, "CriticalAddonsOnly", "NodeWithImpairedVolumes")
_OF_TARGETS = ("namespace", "pod", "node", "container")
_LOWER_CASE = frozenset(
    {*_OF_TARGETS, *(f"exported_{name}" for name in _OF_TARGETS)}
    | {"uid", "name", "node_name", "created_by_name", "owner_name", "replicaset", "job_name", "priority_class"}
    | {"provider_id", "kubelet_version", "role"}
)
"""The labels whose values have no capitals, as far as they are read."""
_RESOURCES = ("cpu", "memory", "pods", "ephemeral_storage", "hugepages_2Mi", "hugepages_1Gi")


class Spelling:
    """Spells values as the API and a snapshot do.

    Values that users choose may differ only in case. So they are changed only after the server has misspelled a word
    of the API. If the snapshot lacks one, it is in lower case.
    """

    def __init__(self, snapshot: Iterable[Json] = ()) -> None:
        self._is_needed = False
        self._api_words = {label: {word.lower(): word for word in words} for label, words in _API_WORDS.items()}
        self._spellings: dict[tuple[str, str], list[str]] = {}
        """By the label that a value belongs to, and the value in lower case."""
        self._learn(("key", key) for key in _TAINT_KEYS)
        self._learn(("resource", name) for name in _RESOURCES)
        for manifest in snapshot:
            self._read(manifest)

    def _read(self, manifest: Json) -> None:
        self._learn((at(manifest, "metadata.labels") or {}).items())
        self._learn(selected_labels(manifest))
        self._learn(("resource", re.sub(r"\W", "_", name)) for name in at(manifest, "status.allocatable") or ())
        for reference in at(manifest, "metadata.ownerReferences") or ():
            self._learn((label, reference.get("kind")) for label in ("created_by_kind", "owner_kind"))
        for taint in at(manifest, "spec.taints") or at(manifest, "spec.tolerations") or ():
            if key := taint.get("key"):
                self._learn([("key", key), (key, taint.get("value"))])
        if template := at(manifest, "spec.template") or at(manifest, "spec.jobTemplate"):
            self._read(template)

    def _learn(self, pairs: Iterable[tuple[str, str | None]]) -> None:
        for label, value in pairs:
            if value:
                spellings = self._spellings.setdefault(_folded(label, value), [])
                if value not in spellings:
                    spellings.append(value)

    def value(self, label: str, value: str) -> str:
        """Restore the value of a label or a taint. Case and punctuation in the name ``label`` do not matter."""
        if not self._is_needed:
            return value
        spellings = self._spellings.get(_folded(label, value), [value.lower()])
        return value if value in spellings else min(spellings)

    def restore(self, series: list[dict[str, str]]) -> None:
        """Restore the labels of the series in one answer, in place."""
        self._is_needed = self._is_needed or any(map(self._is_misspelled, series))
        if self._is_needed:
            for labels in series:
                labels.update({name: self._restored(name, labels) for name in labels})

    def _is_misspelled(self, labels: Mapping[str, str]) -> bool:
        for name, value in labels.items():
            if name in self._api_words and self._api_words[name].get(value.lower(), value) != value:
                return True
        return False

    def _restored(self, name: str, labels: Mapping[str, str]) -> str:
        value = labels[name]
        if name in _LOWER_CASE:
            return value.lower()
        if word := self._api_words.get(name, {}).get(value.lower()):
            return word
        if name == "value":
            return self.value(labels.get("key", ""), value)
        return self.value(name.removeprefix("label_").removeprefix("nodeselector_"), value)


def _folded(label: str, value: str) -> tuple[str, str]:
    return re.sub(r"[\W_]", "", label).lower(), value.lower()
