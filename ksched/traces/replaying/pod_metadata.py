"""Convert a workload's columns to pod labels, if selectors may match them, or else to annotations.

Policies read them through :class:`~ksched.tables.PodView`. They never reveal a pod's true run time.
"""

from __future__ import annotations

import hashlib
import json
import re
from collections.abc import Sequence
from functools import lru_cache

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from ksched.objects.validation.names import label_value
from ksched.objects.wellknown import (
    APP_LABEL,
    DEADLINE,
    GANG,
    GANG_MIN,
    MAX_PER_NODE_LABEL,
    MODEL,
    ONE_PER_NODE_LABEL,
    PREEMPTIBLE_LABEL,
    QUEUE_LABEL,
    REQUESTED_RUN,
    TENANT_LABEL,
    USER_LABEL,
)
from ksched.traces.schema import ReplayMode
from ksched.traces.times import first_submission
from ksched.traces.trace import Array, Trace, column, valid

LABELS = {"app": APP_LABEL, "user": USER_LABEL, "tenant": TENANT_LABEL, "queue": QUEUE_LABEL}
"""Columns of ``workloads`` that become labels of the pods."""
BATCH_LABEL = "batch"
"""The label of jobs that were submitted together."""
POD_LABELS = "pod_labels"
"""The key of further labels in ``workloads.source_meta``."""
WorkloadRows = np.ndarray[tuple[int], np.dtype[np.int64]]
_NO_LABEL_TEXT = re.compile(r"[^A-Za-z0-9_.-]+")


class PodMetadata:
    """Labels and annotations by row of ``workloads``. Workloads with equal labels share one dict.

    Deadlines need a timestamp replay, and gangs one in which their pods coexist. ``siblings`` int64[workloads] is the
    number of pods that a replay creates for each.
    """

    def __init__(self, trace: Trace, mode: ReplayMode, siblings: WorkloadRows) -> None:
        workloads = trace.workloads
        self._columns = [
            (key, _Texts(workloads.column(name)))
            for name, key in LABELS.items()
            if workloads.column(name).null_count < workloads.num_rows
        ]
        if (is_protected := _is_protected(trace)).any():
            self._columns.append(
                (PREEMPTIBLE_LABEL, _Texts(pa.chunked_array([pc.if_else(is_protected, "false", None)])))
            )
        models = workloads.column("model")
        self._models = _Texts(models) if models.null_count < workloads.num_rows else None
        self._sets: dict[int, tuple[dict[str, str], dict[str, str]]] = {}
        self._set_of = np.zeros(workloads.num_rows, dtype=np.int64)
        meta = workloads.column("source_meta")
        labelled = any(pc.any(pc.match_substring(part.dictionary, f'"{POD_LABELS}"')).as_py() for part in meta.chunks)
        self._meta = _Texts(meta) if labelled else None
        for texts in filter(None, [*(texts for _, texts in self._columns), self._meta]):
            _, self._set_of = np.unique(self._set_of * len(texts.values) + texts.codes, return_inverse=True)
        due = np.maximum(column(workloads, "deadline") - first_submission(trace), 0)
        times = [(REQUESTED_RUN, column(workloads, "requested_runtime_us"), valid(workloads, "requested_runtime_us"))]
        times += [(DEADLINE, due, valid(workloads, "deadline"))] if mode == "timestamp" else []
        self._times = [one for one in times if one[2].any()]
        least = np.minimum(column(workloads, "gang_min"), siblings)
        self._gang_min = least if mode != "inflate" and (least > 1).any() else None
        self._limits = node_limits(trace) * (mode != "inflate")

    def gang_min(self, workloads: WorkloadRows) -> WorkloadRows:
        """Return how many pods of some workloads start together."""
        return np.ones_like(workloads) if self._gang_min is None else self._gang_min[workloads]

    def seconds(self, key: str, workloads: WorkloadRows) -> Array:
        """Return the time in an annotation of some workloads' pods; infinite where they lack it."""
        for name, times, known in self._times:
            if name == key:
                return np.where(known[workloads], times[workloads] / 1e6, np.inf)
        return np.full(len(workloads), np.inf)

    def models(self, workloads: WorkloadRows) -> WorkloadRows:
        """Return a number for the model of each of some workloads."""
        return np.zeros_like(workloads) if self._models is None else self._models.codes[workloads]

    def of_many(self, workloads: WorkloadRows, names: Sequence[str]) -> list[tuple[dict[str, str], dict[str, str]]]:
        """Return the labels and annotations of the pods of the ``workloads`` with these ``names``.

        The labels are shared and read-only; the annotations are new.
        """
        rows, sets = workloads.tolist(), self._sets
        named = [sets.get(n) or self._named(row) for n, row in zip(self._set_of[workloads].tolist(), rows, strict=True)]
        annotations = [own.copy() for _, own in named]
        if self._models is not None:
            for own, model in zip(annotations, map(self._models.of, rows), strict=True):
                if model:
                    own[MODEL] = model
        for key, times, known in self._times:
            for own, time, is_known in zip(annotations, times[workloads].tolist(), known[workloads], strict=True):
                if is_known:
                    own[key] = seconds_text(time)
        if self._gang_min is not None:
            for position in (self._gang_min[workloads] > 1).nonzero()[0].tolist():
                annotations[position] |= {GANG: names[position], GANG_MIN: str(self._gang_min.item(rows[position]))}
        labels = [shared for shared, _ in named]
        for position in self._limits[workloads].nonzero()[0].tolist():
            labels[position] = labels[position] | {ONE_PER_NODE_LABEL: names[position]}
            if (limit := self._limits.item(rows[position])) > 1:
                labels[position][MAX_PER_NODE_LABEL] = str(limit)
        return list(zip(labels, annotations, strict=True))

    def label_sets(self, workloads: WorkloadRows) -> tuple[WorkloadRows, list[dict[str, str]]]:
        """Return the position of each workload's labels among the distinct ones, and those. Node limits add others."""
        _, firsts, positions = np.unique(self._set_of[workloads], return_index=True, return_inverse=True)
        return positions, [self._named(workload)[0] for workload in workloads[firsts].tolist()]

    def _named(self, workload: int) -> tuple[dict[str, str], dict[str, str]]:
        """Return the labels, and annotations for texts that are not valid label values."""
        number = self._set_of.item(workload)
        made = self._sets.get(number)
        if made is None:
            cells = [(key, texts.of(workload)) for key, texts in self._columns]
            labels = {key: label_text(text) for key, text in cells if text}
            if self._meta is not None:
                labels = json.loads(self._meta.of(workload) or "{}").get(POD_LABELS, {}) | labels
            made = self._sets[number] = (labels, {key: text for key, text in cells if text and labels[key] != text})
        return made


def metadata_keys(trace: Trace, mode: ReplayMode) -> tuple[set[str], set[str]]:
    """Return the keys of the labels and of the annotations that a trace's optional columns give to some pod."""
    workloads = trace.workloads

    def filled(keys: dict[str, str]) -> set[str]:
        return {key for name, key in keys.items() if workloads.column(name).null_count < workloads.num_rows}

    labels = filled(LABELS)
    if _is_protected(trace).any():
        labels.add(PREEMPTIBLE_LABEL)
    for part in workloads.column("source_meta").chunks:
        texts = part.dictionary
        for text in texts.filter(pc.match_substring(texts, f'"{POD_LABELS}"')).to_pylist():
            labels.update(json.loads(text).get(POD_LABELS, ()))
    annotations = filled({"model": MODEL, "requested_runtime_us": REQUESTED_RUN})
    if mode == "timestamp":
        annotations |= filled({"deadline": DEADLINE})
    return labels, annotations


def _is_protected(trace: Trace) -> Array:
    return ~column(trace.workloads, "preemptible", True)


def node_limits(trace: Trace) -> WorkloadRows:
    """Return how many pods of each workload may share a node; 0 if it has no limit that its pods could exceed."""
    workloads = trace.workloads
    limits = column(workloads, "max_per_node").astype(np.int64)
    limits[limits >= column(workloads, "n_pods")] = 0
    limits[column(workloads, "one_per_node", False)] = 1
    return limits


def gang_count(trace: Trace) -> int:
    """Count the gang-scheduled workloads."""
    return int((column(trace.workloads, "gang_min") > 1).sum())


def has_pod_key(trace: Trace, key: str) -> bool:
    """Return whether some pod may have a label or an annotation with this key."""
    parts = [*trace.workloads.column("source_meta").chunks, *trace.pods.column("metadata").chunks]
    return any(pc.any(pc.match_substring(part.dictionary, f'"{key}"')).as_py() for part in parts)


class _Texts:
    """A dictionary column: ``values[codes[row]]``, None where null."""

    def __init__(self, chunked: object) -> None:
        encoded = pc.dictionary_encode(pc.cast(chunked, "string")).combine_chunks()
        self.values: Sequence[str | None] = [*encoded.dictionary.to_pylist(), None]
        self.codes = pc.fill_null(encoded.indices, len(self.values) - 1).to_numpy(zero_copy_only=False)

    def of(self, row: int) -> str | None:
        """Return the text of a row."""
        text: str | None = self.values[self.codes.item(row)]
        return text


def label_text(text: str) -> str:
    """Return ``text`` if it is a valid label value, or else its valid characters and a hash."""
    if label_value(text) is None:
        return text
    digest = hashlib.sha256(text.encode()).hexdigest()[:8]
    return f"{_NO_LABEL_TEXT.sub('-', text)[:40].strip('-_.')}-{digest}".lstrip("-")


@lru_cache(maxsize=4096)
def seconds_text(us: int) -> str:
    """Format microseconds as seconds."""
    return f"{us / 1e6:.6f}".rstrip("0").rstrip(".")
