"""Scale what pods request, and keep what they use and their limits."""

from __future__ import annotations

import json
from collections import defaultdict
from collections.abc import Mapping
from functools import lru_cache
from typing import Annotated, Any

import numpy as np
import pyarrow as pa
from pydantic import BeforeValidator, Field, ValidationError, model_validator

from ksched.common.nouns import count
from ksched.common.options import Options
from ksched.errors import InputError
from ksched.objects import PodSpec, pod_requests
from ksched.objects.resources import lasting_containers
from ksched.traces.edit.tables import Change, Tables
from ksched.traces.kubernetes.reduction import Json, at, canonical
from ksched.traces.replaying.nodes import whole_millicores
from ksched.traces.schema import USAGE, QosClass
from ksched.traces.trace import Array, column, valid, with_column
from ksched.traces.usage_windows import (
    ABSOLUTE,
    MEANS,
    OF_POD,
    PEAKS,
    concatenated,
    in_absolute_units,
    pod_rows,
    pod_windows,
    rounded_down,
)

_COLUMNS = {"cpu": ("cpu_milli", "cpu_limit"), "memory": ("memory_b", "memory_limit")}
_LARGEST_FACTOR = 10


def _factor(given: object) -> float:
    text = str(given).strip()
    numerator, slash, denominator = (f"{text[:-1]}/100" if text.endswith("%") else text).partition("/")
    try:
        factor = float(numerator) / (float(denominator) if slash else 1)
    except (ValueError, ZeroDivisionError):
        factor = 0
    if not 0 < factor <= _LARGEST_FACTOR:
        raise ValueError(f"expected a factor above 0 and up to {_LARGEST_FACTOR}, such as 0.5, 50% or 1/3")
    return factor


_Factor = Annotated[float, BeforeValidator(_factor)]


class RequestFactors(Options):
    """The factors of the requests, each as `0.5`, `50%` or `1/3`. A single value applies to both resources."""

    cpu: _Factor = Field(1, description="the factor of CPU requests")
    memory: _Factor = Field(1, description="the factor of memory requests")

    @model_validator(mode="before")
    @classmethod
    def _from_text(cls, given: Any) -> Any:
        if isinstance(given, Mapping | RequestFactors):
            return given
        if "=" not in str(given):
            return dict.fromkeys(_COLUMNS, _factor(given))
        pairs = (part.partition("=") for part in str(given).split(","))
        texts = {name.strip().lower(): text for name, _, text in pairs}
        if not texts.keys() <= _COLUMNS.keys():
            raise ValueError(f"expected factors of cpu and memory, such as cpu=0.5,memory=80%, found {given!r}")
        return {resource: _factor(text) for resource, text in texts.items()}

    @property
    def changed(self) -> dict[str, float]:
        """The factors other than 1, by resource."""
        return {resource: factor for resource, factor in self if factor != 1}

    def __str__(self) -> str:
        if self.cpu == self.memory:
            return f"{self.cpu * 100:.4g}%"
        return ",".join(f"{resource}={factor * 100:.4g}%" for resource, factor in self.changed.items())


def scaled_requests(tables: Tables, factors: Mapping[str, float]) -> Change:
    """Multiply the requests, up to the limits. A pod without measured usage goes on using its former request."""
    before = tables["pods"]
    pods = _with_scaled_containers(_with_scaled_columns(before, factors), before, factors)
    changes = {request: column(pods, request) != column(before, request) for request in MEANS.values()}
    is_changed = np.logical_or.reduce(list(changes.values()))
    classes = column(pods, "qos")
    classes = np.where(is_changed & (classes == QosClass.GUARANTEED), QosClass.BURSTABLE.value, classes)
    pods = with_column(pods, "qos", pa.array(classes, mask=~valid(pods, "qos")))

    usage = in_absolute_units(tables.get("usage", USAGE.arrow().empty_table()), before)
    steady = _former_requests(usage, before, changes)
    added = [part for part in (steady, _former_container_requests(usage, before, changes)) if part.num_rows]
    result = tables | {"pods": pods, "usage": concatenated([usage, *added]) if added else usage}
    if "controllers" in tables:  # they create the replacements of evicted pods
        manifests = [_scaled_controller(text, factors) for text in tables["controllers"]["manifest"].to_pylist()]
        result["controllers"] = with_column(tables["controllers"], "manifest", manifests)

    summary = f"changed for {int(is_changed.sum()):,} of {count(pods.num_rows, 'pod', ',')}"
    if max(factors.values()) > 1:
        summary += ", up to their limits"
    if steady.num_rows:
        summary += f"; {steady.num_rows:,} without measured usage use their former request"
    return Change(result, summary, is_warning=not is_changed.any())


def _scaled(requests: Any, factor: float, limits: Any) -> Array:
    """Scale millicores or bytes. Rounding down lets three thirds fit where the whole did."""
    return np.asarray(np.minimum(whole_millicores(requests * factor), limits))


def _with_scaled_columns(pods: pa.Table, factors: Mapping[str, float]) -> pa.Table:
    for resource, factor in factors.items():
        request, limit = _COLUMNS[resource]
        limits = np.where(column(pods, limit) > 0, column(pods, limit), np.inf)
        amounts = _scaled(column(pods, request), factor, limits)
        pods = with_column(pods, request, pa.array(amounts, mask=~valid(pods, request)))
    return pods


def _with_scaled_containers(pods: pa.Table, before: pa.Table, factors: Mapping[str, float]) -> pa.Table:
    """Scale each container of Kubernetes pods. The columns get their sums, or a replay would ignore the containers."""
    has_containers = valid(pods, "containers")
    if not has_containers.any():
        return pods
    texts = pods["containers"].combine_chunks()
    codes = texts.indices.fill_null(0).to_numpy()
    try:
        specs = [json.loads(text) for text in texts.dictionary.to_pylist()]
        former = [pod_requests(PodSpec.model_validate(spec)) for spec in specs]
    except (json.JSONDecodeError, ValidationError):
        raise InputError("the column containers is damaged", hint="see `ksched traces check`") from None
    for spec in specs:
        _scale_spec(spec, factors)
    sums = [pod_requests(PodSpec.model_validate(spec)) for spec in specs]
    for resource in factors:
        request, _ = _COLUMNS[resource]
        old, new = (np.array([asked.get(resource, 0) for asked in each])[codes] for each in (former, sums))
        agrees = has_containers & (old == whole_millicores(column(before, request)))
        amounts = np.where(agrees, new, column(pods, request))
        pods = with_column(pods, request, pa.array(amounts, mask=~valid(pods, request)))
    scaled_texts = pa.DictionaryArray.from_arrays(texts.indices, list(map(canonical, specs)))
    return with_column(pods, "containers", scaled_texts)


def _scaled_controller(text: str, factors: Mapping[str, float]) -> str:
    manifest = json.loads(text)
    holder = at(manifest, "spec.jobTemplate") or manifest
    _scale_spec(at(holder, "spec.template.spec") or {}, factors)
    return canonical(manifest)


def _scale_spec(spec: Json, factors: Mapping[str, float]) -> None:
    """Scale the requests of a pod and of its containers in place. The overhead belongs to the runtime, and stays."""
    for holder in (spec, *spec.get("containers", ()), *spec.get("initContainers", ())):
        resources = holder.get("resources") or {}
        limits = _amounts(resources.get("limits"))
        requests = _amounts(resources.get("requests"))
        if holder is not spec:  # a container that names no request gets its limit
            requests = limits | requests
        for resource, factor in factors.items():
            if resource in requests:
                amount = int(_scaled(requests[resource], factor, limits.get(resource) or np.inf))
                resources.setdefault("requests", {})[resource] = f"{amount}m" if resource == "cpu" else str(amount)


def _amounts(quantities: Json | None) -> dict[str, int]:
    container = {"name": "main", "resources": {"requests": quantities or {}}}
    return pod_requests(PodSpec.model_validate({"containers": [container]}))


def _former_requests(usage: pa.Table, pods: pa.Table, changes: Mapping[str, Array]) -> pa.Table:
    """Build one window for each pod whose changed request stood for its usage. Its attempts share their series."""
    rows = pod_rows(usage, pods)
    is_replayed = (rows >= 0) & (column(usage, "unit") == ABSOLUTE)
    keys = np.column_stack([column(pods, "workload_id"), column(pods, "index")])
    replicas = np.unique(keys, axis=0, return_inverse=True)[1].ravel()
    lacks = {}
    for name, request in MEANS.items():
        has_series = np.zeros(pods.num_rows, dtype=np.bool_)
        is_known = valid(usage, name) | valid(usage, PEAKS[name]) | valid(usage, "container")
        has_series[rows[is_replayed & is_known]] = True
        lacks[name] = changes[request] & ~np.isin(replicas, replicas[has_series])
    chosen = np.flatnonzero(np.logical_or.reduce(list(lacks.values())))
    if not len(chosen):
        return usage.slice(0, 0)

    # A job's series counts from its first window, which therefore must not move.
    never = np.iinfo(np.int64).max
    firsts = np.full(pods.num_rows, never)
    np.minimum.at(firsts, replicas[rows[is_replayed]], column(usage, "t0")[is_replayed])
    begins = np.where(firsts[replicas] < never, firsts[replicas], column(pods, "t_submit"))
    ends = np.maximum(begins + column(pods, "run_us"), column(pods, "t_end"))
    amounts = {
        name: pa.array(rounded_down(column(pods, request)[chosen]), mask=~lacks[name][chosen])
        for name, request in MEANS.items()
    }
    return pod_windows(column(pods, "pod_id")[chosen], begins[chosen], ends[chosen], **amounts)


def _former_container_requests(usage: pa.Table, pods: pa.Table, changes: Mapping[str, Array]) -> pa.Table:
    """Do the same for the containers that lack a series, in pods that were measured by container."""
    if usage["container"].null_count == usage.num_rows:
        return usage.slice(0, 0)
    rows = pod_rows(usage, pods)
    series = pa.table({"row": rows, "container": usage["container"].cast(pa.utf8()), "t0": usage["t0"]})
    for name in MEANS:
        series = series.append_column(name, pa.array(valid(usage, name) | valid(usage, PEAKS[name])))
    series = series.filter(pa.array((rows >= 0) & valid(usage, "container")))
    groups = series.group_by(["row", "container"], use_threads=False)
    by_row: defaultdict[int, list[Json]] = defaultdict(list)
    for own in groups.aggregate([("t0", "min"), *((name, "any") for name in MEANS)]).to_pylist():
        by_row[own["row"]].append(own)

    windows = []
    for row, measured in sorted(by_row.items()):
        begin = min(own["t0_min"] for own in measured)
        pod_id = pods["pod_id"][row].as_py()
        window = {"t0": begin, "t1": begin, "subject": OF_POD, "subject_id": pod_id, "unit": ABSOLUTE}
        for container, name, request in _container_requests(pods["containers"][row].as_py()):
            has_series = any(own["container"] == container and own[f"{name}_any"] for own in measured)
            if changes[MEANS[name]][row] and not has_series:
                windows.append(window | {"container": container, name: float(rounded_down(np.array(request)))})
    return pa.Table.from_pylist(windows, USAGE.arrow())


@lru_cache(maxsize=1024)
def _container_requests(text: str | None) -> list[tuple[str, str, int]]:
    """List the requests of the lasting containers in a cell of ``containers``, each with its column of ``usage``."""
    requests = []
    for container in lasting_containers(PodSpec.model_validate_json(text or "{}")):
        amounts = _amounts(dict(container.resources.requests))
        for resource, name in zip(_COLUMNS, MEANS, strict=True):
            if resource in amounts:
                requests.append((container.name or "", name, amounts[resource]))
    return requests
