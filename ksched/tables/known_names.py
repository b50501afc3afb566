"""The resources, labels, annotations and columns that an input has, and the warning for one that it lacks."""

from __future__ import annotations

import difflib
import re
from collections import defaultdict
from collections.abc import Collection, Iterable
from typing import TYPE_CHECKING, Literal

from ksched.errors import nearest
from ksched.objects import CPU, EPHEMERAL_STORAGE, MEMORY, PODS, Node, Pod, PodSpec, node_devices, pod_requests
from ksched.objects.gpu import ANY_GPU, GPU_MILLI, GPU_RESOURCES, means_whole_gpus
from ksched.objects.machinery.selectors import NodeSelectorRequirement, requirement_matches
from ksched.objects.resources import pod_limits
from ksched.objects.wellknown import (
    APP_LABEL,
    DEADLINE,
    ESTIMATED_RUN,
    MODEL,
    PRICE_ANNOTATION,
    QUEUE_LABEL,
    REQUESTED_RUN,
    TENANT_LABEL,
    USER_LABEL,
)
from ksched.tables.remedies import REPLAY, Remedies

if TYPE_CHECKING:
    from ksched.tables.node_table import NodeTable

Kind = Literal[
    "resource",
    "literal resource",
    "limit",
    "label",
    "label value",
    "preference",
    "annotation",
    "pod label",
    "pod annotation",
    "column",
    "empty column",
    "usage",
    "traffic",
    "estimate",
    "unshown",
    "field",
]
"""A plain label or annotation is a node's. A field is one that imports drop. An "unshown" name is a warning.
The name of a label value or a preference is ``key=value``, and that of an empty column is like ``job NAME``.
A literal resource is also noted as a resource, and is missing only if the input has those GPUs under another name."""

COLUMN_KEYS = {
    "user": USER_LABEL,
    "tenant": TENANT_LABEL,
    "queue": QUEUE_LABEL,
    "app": APP_LABEL,
    "model": MODEL,
    "deadline": DEADLINE,
    "requested run time": REQUESTED_RUN,
}
"""The optional columns of a trace, and the label or annotation in which a pod carries each."""
OWNERS = ("queue", "tenant", "user")
_WORDING: dict[Kind, tuple[str, str, str]] = {
    "resource": ("node", "a resource", ": it reads as 0 everywhere"),
    "label": ("node", "a label", ': it reads as "" everywhere'),
    "annotation": ("node", "an annotation", ""),
    "limit": ("pod", "a limit of", ": it reads as 0 everywhere"),
    "pod label": ("pod", "a label", ""),
    "pod annotation": ("pod", "an annotation", ""),
}
"""What lacks a name, what the name is, and the effect."""
_MAX_LISTED = 8
_NATIVE_RESOURCES = (CPU, MEMORY, EPHEMERAL_STORAGE, PODS)
_USUAL_NAMES = {"disk": EPHEMERAL_STORAGE, "storage": EPHEMERAL_STORAGE, "ram": MEMORY, "core": CPU, "cores": CPU}
"""The resources that tables call by an unlike word."""
_MIN_SIMILARITY = 0.9
"""Of a misspelt name with a domain. The resources of one vendor are alike in most of their letters."""
_IMPORT_MEANINGS = {"requested run time": "time_limit", "owner": "user"}
"""The names that ``--column`` has for optional columns, where they differ."""
_REMEDIES: dict[Kind, str] = {
    "label": "give the nodes that label, or the node table a column of that name",
    "annotation": "give the nodes that annotation",
    "pod label": "give the pods that label, or read a column of the job table with pod.column",
    "pod annotation": "give the pods that annotation, or read a column of the job table with pod.column",
}
DROPPED_COLUMN = "the import dropped that column: import a plain table without --drop-column"


class KnownNames:
    """The names in an input, starting with those of a table's nodes and of some pods."""

    def __init__(self, table: NodeTable, pods: Iterable[Pod] = ()) -> None:
        self.names: defaultdict[Kind, set[str]] = defaultdict(set)
        self.is_imported = False
        """Whether an import has removed the annotations that are not on its allow-list."""
        self.has_own_annotations = False
        """Whether it has nevertheless kept those that the user wrote."""
        self.kept_columns: dict[str, Collection[str]] = {}
        """The headers of the own columns, by "node" or "pod"."""
        self.dropped_columns: dict[str, Collection[str]] = {}
        """The headers of the columns that the import left out, by "node" or "pod"."""
        self._requested: set[str] = set()
        self._preferences: list[NodeSelectorRequirement] = []
        self._has_gpus = bool(table.devices.count.any())
        self._labels = table.labels
        self._has_metrics = table.metrics is not None
        self.names["resource"].update(table.offered())
        self.names["label"].update(table.labels.keys())
        self.add_nodes(table.nodes)
        for pod in pods:
            self.names["pod label"].update(pod.metadata.labels)
            self.names["pod annotation"].update(pod.metadata.annotations)
            self.add_spec(pod.spec)

    def add_nodes(self, nodes: Iterable[Node]) -> None:
        """Add the labels and annotations of nodes."""
        for node in nodes:
            self.names["label"].update(node.metadata.labels)
            self.names["label value"].update(f"{key}={value}" for key, value in node.metadata.labels.items())
            self.names["annotation"].update(node.metadata.annotations)
            self._has_gpus |= node_devices(node).count > 0

    def add_spec(self, spec: PodSpec) -> None:
        """Add the resources that a pod requests and limits, and its preferences."""
        self._preferences += preferred_labels(spec)
        self._requested.update(pod_requests(spec))
        self.names["limit"].update(pod_limits(spec))

    def has(self, kind: Kind, name: str) -> bool:
        """Return whether any node or pod has a name."""
        if kind == "field":
            return not self.is_imported or (self.has_own_annotations and name.endswith("annotations"))
        key, _, value = name.partition("=")
        if kind == "label value":  # a missing key has a warning of its own
            return key not in self.names["label"] or value in self._values(key)
        if kind == "preference":
            of_key = (one for one in self._preferences if one.key == key)
            return any(requirement_matches(one.operator, one.values, value) for one in of_key)
        if kind == "column":
            wanted = OWNERS if name == "owner" else (name,)
            return any(column in wanted for column in self._columns())
        if kind == "estimate":
            return ESTIMATED_RUN in self.names["pod annotation"]
        if kind == "literal resource":
            return not self._counts_gpus(name)
        if kind in ("resource", "limit") and self._counts_gpus(name):
            return True
        return name in self.names[kind] or (kind == "resource" and name in self._requested)

    def _counts_gpus(self, name: str) -> bool:
        """Return whether a name stands for whole GPUs, and some node or pod has any."""
        present = self.names["resource"] | self._requested
        has_gpus = self._has_gpus or not present.isdisjoint(GPU_RESOURCES)
        return has_gpus and means_whole_gpus(name, present)

    def resource_correction(self, kind: Kind, name: str) -> str:
        """Say what to read in place of a resource that no node or pod has; "" if the input has nothing like it."""
        present = self.names["resource"] | self._requested
        if kind == "literal resource":
            written = None if self.has(kind, name) else _similar_resource(name, present)
            return f'write "{written}": as in Kubernetes, this plugin takes names literally' if written else ""
        if name in present or name in self.names["limit"] or self._counts_gpus(name):
            return ""
        meant = _meant_resource(name, present)
        if meant == ANY_GPU:
            return f'write "{meant}", which counts whole GPUs under any name'
        if meant:
            return f'write "{meant}"'
        for holder, headers in self.kept_columns.items():
            if name in headers:
                return self._column_remedy(holder, name)
        return ""

    def _values(self, key: str) -> set[str]:
        """Return the values of a label, including those of nodes that have left the table."""
        values = {name.partition("=")[2] for name in self.names["label value"] if name.startswith(f"{key}=")}
        if key in self._labels:
            values.update(filter(None, self._labels[key].values.values))
        return values

    def _describe_value(self, kind: Kind, name: str) -> str:
        key, _, value = name.partition("=")
        if kind == "preference":
            preferred = {
                f"{one.key}={text}" for one in self._preferences if one.operator == "In" for text in one.values
            }
            return f"no pod prefers {name}; pods prefer: {_listed(preferred)}"
        text = f'no node has the value "{value}" for the label "{key}"'
        if close := nearest(value, self._values(key)):
            return f'{text}; did you mean "{close}"?'
        return f"{text}; nodes have: {_listed(self._values(key))}"

    def _columns(self) -> list[str]:
        keys = self.names["pod label"] | self.names["pod annotation"]
        return [column for column, key in COLUMN_KEYS.items() if key in keys]

    def describe_missing(self, kind: Kind, name: str, remedies: Remedies = REPLAY) -> str:
        """Say that a name is missing, and what there is instead."""
        if kind == "unshown":
            return name
        if kind == "literal resource":
            return f'no node has a resource "{name}"; {self.resource_correction(kind, name) or "it reads as 0"}'
        if kind in ("label value", "preference"):
            return self._describe_value(kind, name)
        if kind == "field" and name.endswith("annotations"):
            return (
                f"{name} is incomplete: snapshot, record and traces import remove most unless given --keep-annotation"
            )
        if kind == "field":
            return f"{name} is not that of the cluster: an import drops it"
        if kind == "empty column":
            subject, _, header = name.partition(" ")
            return f'the column "{header}" is empty for every {subject}, so it reads as NaN: fill it in'
        if (kind, name) == ("traffic", "round trips"):
            return f"the input has no round trips, so all zones are equally far apart: {remedies.round_trips}"
        if kind == "traffic":
            return f"the input has no calls, so no pod has peers: {remedies.calls}"
        if kind == "usage":
            reason = f"there is no metrics server; {remedies.usage}"
            if self._has_metrics:
                reason = "the metrics server reports only cpu and memory"
            return f'usage of "{name}" reads as NaN everywhere, or as `unknown=` says: {reason}'
        if kind == "estimate":
            pods = "some pods" if self.has(kind, name) else "pods"
            return f"{pods} have no estimated run time: {remedies.estimates}"
        if kind == "column":
            missing = "queue, tenant or user" if name == "owner" else name
            present = ", ".join(self._columns()) or "no optional column"
            return f"the input has no {missing} for any job; jobs have: {present}"
        if kind == "annotation" and name == PRICE_ANNOTATION:
            return f"no node has a price, so nodes.price reads as 0 everywhere: {remedies.prices}"
        holder, noun, effect = _WORDING[kind]
        text = f'no {holder} has {noun} "{name}"'
        if remedy := self._column_remedy(holder, name):
            return f"{text}; {remedy}"
        present_names = self.names[kind]
        if kind in ("annotation", "pod annotation"):
            present_names = {key for key in present_names if not key.startswith("ksched.dev/")}
            if self.is_imported:
                text += f"; snapshot, record and traces import remove it unless given --keep-annotation {name}"
        close = _closest_name(name, present_names)
        if kind == "resource":
            close = _meant_resource(name, present_names)
        if kind == "resource" and close == ANY_GPU:
            return f'{text}; did you mean "{close}", which counts whole GPUs under any name?'
        if close is not None:
            return f'{text}; did you mean "{close}"?'
        return f"{text}{effect}; {holder}s have: {_listed(present_names)}"

    def describe_with_remedy(self, kind: Kind, name: str, remedies: Remedies) -> str:
        """Say that a name is missing and how to provide it, unless the description itself has the remedy."""
        text = self.describe_missing(kind, name, remedies)
        if kind == "column":
            meaning = _IMPORT_MEANINGS.get(name, name)
            key = COLUMN_KEYS.get(name, USER_LABEL)  # any owner will do
            return f"{text}; {remedies.column.format(meaning=meaning, key=key)}"
        if kind not in _REMEDIES or name == PRICE_ANNOTATION or self._column_remedy(_WORDING[kind][0], name):
            return text
        if _closest_name(name, self.names[kind]) or (self.is_imported and kind.endswith("annotation")):
            return text
        return f"{text}; {_REMEDIES[kind]}"

    def _column_remedy(self, holder: str, name: str) -> str:
        """Say what became of a column of this name in the table of a "node" or a "pod"; "" if there was none."""
        if name in self.kept_columns.get(holder, ()):
            view = "nodes" if holder == "node" else "pod"
            return f'it is a column: read {view}.column("{name}")'
        if name in self.dropped_columns.get(holder, ()):
            return DROPPED_COLUMN
        return ""


def preferred_labels(spec: PodSpec) -> list[NodeSelectorRequirement]:
    """List the requirements on labels in a pod's preferred node affinity."""
    if spec.affinity is None or spec.affinity.node_affinity is None:
        return []
    terms = spec.affinity.node_affinity.preferred_during_scheduling_ignored_during_execution
    return [wanted for term in terms if term.preference is not None for wanted in term.preference.match_expressions]


def _listed(names: Collection[str]) -> str:
    text = ", ".join(sorted(names)[:_MAX_LISTED]) or "none"
    if len(names) > _MAX_LISTED:
        text += f" and {len(names) - _MAX_LISTED} more"
    return text


def _meant_resource(name: str, present: Collection[str]) -> str | None:
    """Return the name to read in place of a missing resource. For GPUs, that is the one that works on any input."""
    similar = _similar_resource(name, present)
    return ANY_GPU if similar in GPU_RESOURCES else similar


def _similar_resource(name: str, present: Collection[str]) -> str | None:
    """Return the resource that a missing name stands for. A well-formed name may also be that of other hardware."""
    if name in GPU_RESOURCES:  # vendors differ, but a job table counts the GPUs of any vendor in thousandths
        others = GPU_RESOURCES if name == GPU_MILLI else (GPU_MILLI,)
        return next((other for other in others if other in present), None)
    if name in _NATIVE_RESOURCES or name.startswith("hugepages-"):
        return None
    if "/" in name:
        # Names of one family, such as MIG profiles, differ in their digits.
        misspelt = [other for other in (*present, *GPU_RESOURCES) if _digits(other) == _digits(name)]
        for close in difflib.get_close_matches(name.lower(), misspelt, n=1, cutoff=_MIN_SIMILARITY):
            return close if close in present else _similar_resource(close, present)
        return None
    usual = _USUAL_NAMES.get(re.split("[-_ ]", name.lower())[0])
    if usual is not None:
        return usual if usual in present else None
    if name.lower() in ("gpu", "gpus"):
        return next((other for other in GPU_RESOURCES if other in present), None)
    if "gpu" in name.lower():  # it differs from "cpu" by one letter
        present = [other for other in present if other not in _NATIVE_RESOURCES]
    return _closest_name(name, present)


def _digits(name: str) -> list[str]:
    return re.findall(r"\d+", name)


def _closest_name(name: str, known: Iterable[str]) -> str | None:
    """Return the known name most similar to ``name``, ignoring the domain."""
    by_ending = {_ending(other): other for other in sorted(known, reverse=True)}
    ending = _ending(name)
    within = [other for other in by_ending if len(ending) > 2 and (ending in other or other in ending)]
    close = min(within, key=lambda other: (len(other), other)) if within else nearest(ending, by_ending)
    return None if close is None else by_ending[close]


def _ending(name: str) -> str:
    return name.rpartition("/")[2].lower()
