"""Build one shared PodSpec for each shape: each distinct combination of the columns that go into a spec.

Shapes that differ only in their amounts share a template, which is built and validated once.
"""

from __future__ import annotations

import json
import math
import re
from collections.abc import Iterable, Iterator, Mapping
from typing import Any

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc
from pydantic import ValidationError

from ksched.errors import InputError
from ksched.objects import PodSpec, PriorityClass, gpu_request, pod_requests
from ksched.objects.apis.devices import ResourceClaimTemplate
from ksched.objects.apis.scheduling import SYSTEM_CLASSES
from ksched.objects.gpu import GPU_MILLI, GPU_RESOURCES, MODEL_LABEL
from ksched.objects.node_labels import PARTITION_LABEL
from ksched.objects.spec_templates import template_of, with_amounts
from ksched.traces.build import MAX_US
from ksched.traces.replaying.amounts import AMOUNT_COLUMNS, Amounts
from ksched.traces.replaying.gpu_claims import GPU_CLAIM, gpu_template
from ksched.traces.replaying.nodes import DEFAULT_MAX_PODS, cluster_nodes, names_gpus, whole_millicores
from ksched.traces.schema import ConstraintOp
from ksched.traces.trace import Array, Trace, column, per_trace, valid, workload_rows

IMAGE = "workload"
_SYSTEM_CLASS_NAMES = {value: name for name, value in SYSTEM_CLASSES.items()}

_NUMERIC = ("cpu_milli", "cpu_limit", "memory_b", "memory_limit", "disk_b", "gpu_count", "gpu_milli",
            "constraint_set", "spec_ref")  # fmt: skip
_SPEC_COLUMNS = [*_NUMERIC, "gpu_models", "extended", "affinity", "containers", "pod_id"]
_BLOCK = 1024
_MAX_SPECS = 1 << 13
"""Shapes whose specs are kept. Another copy of a template is cheap."""
_ADD_TO_REQUESTS = frozenset({"initContainers", "overhead", "resources", "runtimeClassName"})
"""Fields with which a pod's request may differ from that of its container."""
_VALID_NAME = re.compile(r"[a-z0-9](?:[a-z0-9-]{0,48}[a-z0-9])?")
_INVALID_NAME = re.compile(r"[^a-z0-9-]+")
_OPERATORS = {
    ConstraintOp.EQ: "In",
    ConstraintOp.IN: "In",
    ConstraintOp.NE: "NotIn",
    ConstraintOp.NOTIN: "NotIn",
    ConstraintOp.EXISTS: "Exists",
    ConstraintOp.NOTEXISTS: "DoesNotExist",
    ConstraintOp.LT: "Lt",
    ConstraintOp.LE: "Lt",
    ConstraintOp.GT: "Gt",
    ConstraintOp.GE: "Gt",
}


class Shapes:
    """The distinct pod shapes of a trace.

    ``code`` int32[pods] is each row's shape. ``first`` is each shape's first row, and ``count`` its number of rows.
    ``template`` int64[shapes] is each shape's position in :meth:`templates`.
    """

    def __init__(self, trace: Trace) -> None:
        self._trace = trace
        self._priority = pod_priorities(trace)
        self._constraints = _constraint_terms(trace)
        self._stored_specs = _template_specs(trace)
        self._names_gpus = names_gpus(trace)
        self._templates: dict[tuple[int, str, bool], PodSpec] = {}
        self._specs: dict[tuple[int, str, bool], PodSpec] = {}
        self._examples: dict[int, list[dict[str, Any]]] = {}
        codes = _column_codes(trace, self._priority)
        keys = _combined(codes.values(), trace.pods.num_rows)
        _, first, code, count = np.unique(keys, return_index=True, return_inverse=True, return_counts=True)
        self.code: Array = code.astype(np.int32)
        self.first: Array = first
        self.count: Array = count
        self._amounts = Amounts.read(trace.pods.select(AMOUNT_COLUMNS).take(first))
        keys = _combined(self._template_codes(codes), len(first))
        _, example, template, members = np.unique(keys, return_index=True, return_inverse=True, return_counts=True)
        self.template: Array = template
        self._template_rows: Array = first[example]
        self.is_shared: Array = members > 1
        """By template: whether it has several shapes."""

    def _template_codes(self, codes: Mapping[str, Array]) -> Iterator[Array]:
        """Yield codes that are all equal for the shapes of one template."""
        pods = self._trace.pods
        adding = [number for number, spec in self._stored_specs.items() if not _ADD_TO_REQUESTS.isdisjoint(spec)]
        is_composite = valid(pods, "containers") | np.isin(column(pods, "spec_ref", -1), adding)
        yield _codes(np.arange(len(self)), is_composite[self.first])
        for name, of_rows in codes.items():
            if name not in AMOUNT_COLUMNS:
                yield of_rows[self.first]
        yield from map(_ranks, self._amounts.classes())

    def __len__(self) -> int:
        return len(self.first)

    def spec(self, shape: int, restart_policy: str = "Always", *, claims: bool = False) -> PodSpec:
        """Return a shape's spec. Raise InputError for a row that Kubernetes cannot express.

        With ``claims`` it claims its GPUs (:mod:`ksched.traces.replaying.gpu_claims`) instead of requesting a resource.
        """
        key = shape, restart_policy, claims
        spec = self._specs.get(key)
        number = self.template.item(shape)
        is_shared = self.is_shared.item(number)
        # The link to its template is in a cache, which may have been cleared since.
        if spec is None or (is_shared and template_of(spec) is None):
            spec = self._template(number, restart_policy, claims)
            if is_shared:
                spec = with_amounts(spec, self._amounts.resources(shape, spec.containers[0].resources))
            if len(self._specs) >= _MAX_SPECS:
                self._specs.clear()
            self._specs[key] = spec
        return spec

    def templates(self) -> list[PodSpec]:
        """List the templates, each with the amounts of one of its shapes."""
        return [self._template(number, "Always", False) for number in range(len(self._template_rows))]

    def requests(self, resource: str) -> Array:
        """Return each shape's effective request, int64[shapes], without building its spec."""
        of_templates = [pod_requests(spec).get(resource, 0) for spec in self.templates()]
        requests = np.array(of_templates, dtype=np.int64)[self.template]
        own = self._amounts.requests.get(resource)
        if own is None:
            return requests
        return np.where(self.is_shared[self.template] & (own > 0), own, requests)

    def _template(self, number: int, restart_policy: str, claims: bool) -> PodSpec:
        key = number, restart_policy, claims
        if key not in self._templates:
            self._templates[key] = self._build(*key)
        return self._templates[key]

    def gpu_templates(self) -> list[ResourceClaimTemplate]:
        """List the claim templates that the specs refer to."""
        wanted = self._trace.pods.select(["gpu_count", "gpu_milli", "gpu_models"]).take(self.first).to_pylist()
        found = (_gpu_template(pod) for pod in wanted if pod["gpu_count"])
        return list({template.name: template for template in found}.values())

    def _example(self, number: int) -> dict[str, Any]:
        """Return the row of a template's example pod. Arrow converts a block of rows almost as fast as one."""
        block, position = divmod(number, _BLOCK)
        if block not in self._examples:
            rows = self._template_rows[block * _BLOCK : (block + 1) * _BLOCK]
            self._examples[block] = self._trace.pods.select(_SPEC_COLUMNS).take(rows).to_pylist()
        return dict(self._examples[block][position])

    def _build(self, number: int, restart_policy: str, claims: bool) -> PodSpec:
        row = self._template_rows.item(number)
        pod = self._example(number)
        data: dict[str, Any] = dict(self._stored_specs.get(pod["spec_ref"], {}))
        template = _gpu_template(pod) if claims and pod["gpu_count"] else None
        if template is not None:
            pod.update(gpu_count=None, gpu_models=None)
        resources: dict[str, Any] = resources_of_row(pod)
        if template is not None:
            claim = {"name": GPU_CLAIM, "resourceClaimTemplateName": template.name}
            data["resourceClaims"] = [*data.get("resourceClaims", ()), claim]
            resources["claims"] = [{"name": GPU_CLAIM}]
        container: dict[str, Any] = {"name": "main", "image": IMAGE}
        if resources:
            container["resources"] = resources
        data.update(containers=[container], restartPolicy=restart_policy)
        if pod["containers"]:
            data |= self._recorded_containers(pod, container, claims_gpus=template is not None)
        affinity = self._affinity(pod, data.get("affinity") or {})
        if affinity:
            data["affinity"] = affinity
        if self._priority[1][row]:
            data["priority"] = int(self._priority[0][row])
            data["priorityClassName"] = priority_class_name(data["priority"], preempts=_preempts(data))
            if data["priority"] in _SYSTEM_CLASS_NAMES:  # these classes always preempt
                data.pop("preemptionPolicy", None)
        try:
            return PodSpec.model_validate(data)
        except ValidationError as error:
            fault = error.errors()[0]
            place = ".".join(str(part) for part in fault["loc"])
            text = f"row {row + 1} is not a valid pod spec: {place}: {fault['msg']}"
            raise InputError(text, where=f"{self._trace.where}: pods") from None

    def _recorded_containers(
        self, pod: Mapping[str, Any], of_columns: dict[str, Any], *, claims_gpus: bool
    ) -> dict[str, Any]:
        """Return a Kubernetes pod's own containers or, if they contradict the columns, only their ports and image."""
        where = f"{self._trace.where}: pods, column containers, pod_id {pod['pod_id']}"
        recorded = _json_object(pod["containers"], where)
        try:
            own, plain = (PodSpec.model_validate(one) for one in (recorded, {"containers": [of_columns]}))
        except ValidationError as error:
            raise InputError(f"not the containers of a pod: {error.errors()[0]['msg']}", where=where) from None
        asked = [{k: v for k, v in pod_requests(one).items() if v and k not in GPU_RESOURCES} for one in (own, plain)]
        are_offered = self._names_gpus or not pod["gpu_count"] or GPU_MILLI in pod_requests(own)
        keeps_gpus = gpu_request(own) == gpu_request(plain) and are_offered
        if own.containers and asked[0] == asked[1] and keeps_gpus and not claims_gpus:
            return recorded
        ports = [port.to_dict() for container in own.containers for port in container.ports]
        image = own.containers[0].image if own.containers else IMAGE
        return {"containers": [{**of_columns, "image": image, **({"ports": ports} if ports else {})}]}

    def _affinity(self, pod: Mapping[str, Any], of_template: dict[str, Any]) -> dict[str, Any]:
        where = f"{self._trace.where}: pods, column affinity, pod_id {pod['pod_id']}"
        affinity = _json_object(pod["affinity"], where) if pod["affinity"] else of_template
        required, preferred = self._constraints.get(pod["constraint_set"], ([], []))
        if pod["gpu_models"]:
            required = [*required, {"key": MODEL_LABEL, "operator": "In", "values": list(pod["gpu_models"])}]
        if not required and not preferred:
            return affinity
        node = dict(affinity.get("nodeAffinity", {}))
        if required:
            selector = node.get("requiredDuringSchedulingIgnoredDuringExecution", {"nodeSelectorTerms": [{}]})
            # Terms are alternatives, so what the trace requires goes into each of them.
            terms = [
                {**term, "matchExpressions": [*term.get("matchExpressions", ()), *required]}
                for term in selector["nodeSelectorTerms"]
            ]
            node["requiredDuringSchedulingIgnoredDuringExecution"] = {"nodeSelectorTerms": terms}
        if preferred:
            wishes = [{"weight": 1, "preference": {"matchExpressions": [r]}} for r in preferred]
            key = "preferredDuringSchedulingIgnoredDuringExecution"
            node[key] = [*node.get(key, ()), *wishes]
        return {**affinity, "nodeAffinity": node}


@per_trace
def shapes_of(trace: Trace) -> Shapes:
    """Return the cached shapes of a trace, so that its replays share their specs."""
    return Shapes(trace)


def _column_codes(trace: Trace, priority: tuple[Array, Array]) -> dict[str, Array]:
    """Number the distinct values of each column that goes into a spec."""
    pods = trace.pods
    filled = [name for name in _NUMERIC if pods[name].null_count < len(pods)]
    codes = {name: _codes(column(pods, name), valid(pods, name)) for name in filled}
    codes["priority"] = _codes(*priority)
    codes["gpu_models"] = _text_codes(pc.binary_join(pods.column("gpu_models").combine_chunks(), "|"))
    codes["affinity"] = _text_codes(pods.column("affinity").combine_chunks().cast(pa.utf8()))
    if pods["containers"].null_count < pods.num_rows:
        codes["containers"] = _text_codes(pods["containers"].combine_chunks().cast(pa.utf8()))
    extended = pods.column("extended")
    if extended.null_count < pods.num_rows:
        texts = [None if value is None else json.dumps(value) for value in extended.to_pylist()]
        codes["extended"] = _text_codes(pa.array(texts, pa.utf8()))
    return codes


def _combined(columns: Iterable[Array], rows: int) -> Array:
    """Label the rows so that those with the same codes in all columns are equal."""
    keys = np.zeros(rows, dtype=np.int64)
    for codes in columns:
        if highest := int(codes.max(initial=0)):
            keys = _ranks(keys * (highest + 1) + codes)
    return keys


def _codes(values: Array, present: Array) -> Array:
    return np.asarray(np.where(present, _ranks(values) + 1, 0))


def _ranks(values: Array) -> Array:
    """Rank each value among the distinct ones. There are few, so hashing beats sorting the column."""
    return np.asarray(np.searchsorted(np.unique(pc.unique(pa.array(values)).to_numpy()), values))


def _text_codes(texts: pa.Array) -> Array:
    encoded = texts.dictionary_encode()
    return np.asarray(pc.fill_null(encoded.indices, -1).to_numpy(zero_copy_only=False)).astype(np.int64) + 1


def pod_priorities(trace: Trace) -> tuple[Array, Array]:
    """Return (priority, known) per pod: its own, or else its workload's."""
    pods, workloads = trace.pods, trace.workloads
    rows = workload_rows(trace)
    own, has_own = column(pods, "priority"), valid(pods, "priority")
    values = np.where(has_own, own, column(workloads, "priority")[rows])
    return values, has_own | valid(workloads, "priority")[rows]


def _gpu_template(pod: Mapping[str, Any]) -> ResourceClaimTemplate:
    return gpu_template(pod["gpu_count"], pod["gpu_milli"], tuple(pod["gpu_models"] or ()))


def resources_of_row(pod: Mapping[str, Any]) -> dict[str, dict[str, str]]:
    """Return the requests and limits of one container that stands for a row of ``pods``."""
    requests, limits = {}, {}
    if pod["cpu_milli"] is not None:
        requests["cpu"] = f"{whole_millicores(pod['cpu_milli'])}m"
    if pod["cpu_limit"] is not None:
        limits["cpu"] = f"{whole_millicores(pod['cpu_limit'])}m"
    for name, request, limit in (("memory", "memory_b", "memory_limit"), ("ephemeral-storage", "disk_b", None)):
        if pod[request] is not None:
            requests[name] = str(pod[request])
        if limit and pod[limit] is not None:
            limits[name] = str(pod[limit])
    # Extended resources cannot be overcommitted: the api-server wants limit and request equal.
    if pod["gpu_count"]:
        requests[GPU_MILLI] = limits[GPU_MILLI] = str(pod["gpu_count"] * pod["gpu_milli"])
    for entry in pod["extended"] or ():
        requests[entry["name"]] = limits[entry["name"]] = str(math.ceil(entry["qty"]))
    return {name: values for name, values in (("requests", requests), ("limits", limits)) if values}


def _constraint_terms(trace: Trace) -> dict[int, tuple[list[dict[str, Any]], list[dict[str, Any]]]]:
    """Collect the required and preferred node selector requirements of each constraint set."""
    table = trace.table("constraints")
    sets: dict[int, tuple[list[dict[str, Any]], list[dict[str, Any]]]] = {}
    for row, entry in enumerate(table.to_pylist() if table is not None else ()):
        requirement = _requirement(entry, f"{trace.where}: constraints, row {row + 1}")
        sets.setdefault(entry["constraint_set"], ([], []))[0 if entry["hard"] else 1].append(requirement)
    return sets


def _requirement(entry: Mapping[str, Any], where: str) -> dict[str, Any]:
    op = ConstraintOp(entry["op"])
    values = list(entry["values"] or ())
    if op in (ConstraintOp.LT, ConstraintOp.LE, ConstraintOp.GT, ConstraintOp.GE):
        try:
            (bound,) = (int(value) for value in values)
        except ValueError:
            raise InputError(f"{op.name} needs one whole number, not {values}", where=where) from None
        # Kubernetes has only the strict comparisons.
        values = [str(bound + {ConstraintOp.LE: 1, ConstraintOp.GE: -1}.get(op, 0))]
    requirement = {"key": entry["key"], "operator": _OPERATORS[op]}
    return {**requirement, "values": values} if op not in (ConstraintOp.EXISTS, ConstraintOp.NOTEXISTS) else requirement


def _template_specs(trace: Trace) -> dict[int, dict[str, Any]]:
    table = trace.table("templates")
    specs: dict[int, dict[str, Any]] = {}
    for row, entry in enumerate(table.to_pylist() if table is not None else ()):
        where = f"{trace.where}: templates, column spec, row {row + 1}"
        specs[entry["spec_ref"]] = _json_object(entry["spec"], where)
        if "containers" in specs[entry["spec_ref"]]:
            raise InputError("containers come from the columns of pods, a template has none", where=where)
    return specs


def _json_object(text: str, where: str) -> dict[str, Any]:
    try:
        value = json.loads(text)
    except json.JSONDecodeError as error:
        raise InputError(f"not JSON: {error}", where=where) from None
    if not isinstance(value, dict):
        raise InputError("expected a JSON object", where=where)
    return value


def priority_classes(trace: Trace) -> list[PriorityClass]:
    """List the PriorityClasses of the trace's pods, by ascending value."""
    values, known = pod_priorities(trace)
    waiting = [number for number, spec in _template_specs(trace).items() if not _preempts(spec)]
    never = np.isin(column(trace.pods, "spec_ref", -1), waiting) & ~np.isin(values, list(_SYSTEM_CLASS_NAMES))
    return [
        PriorityClass.model_validate(
            {
                "apiVersion": "scheduling.k8s.io/v1",
                "kind": "PriorityClass",
                "metadata": {"name": priority_class_name(value, preempts=preempts)},
                "value": value,
                **({} if preempts else {"preemptionPolicy": "Never"}),
            }
        )
        for preempts in (True, False)
        for value in np.unique(values[known & (never != preempts)]).tolist()
    ]


def _preempts(spec: Mapping[str, Any]) -> bool:
    return bool(spec.get("preemptionPolicy") != "Never")


def priority_class_name(value: int, *, preempts: bool = True) -> str:
    """Name the PriorityClass of a numeric priority."""
    name = f"trace-{value}" if value >= 0 else f"trace-minus-{-value}"
    return _SYSTEM_CLASS_NAMES.get(value, name if preempts else f"{name}-non-preempting")


# ----------------------------------------------------------------------------------------------------- names


def object_name(name: str | None, workload_id: int) -> str:
    """Return a valid, unique workload name of at most 50 characters."""
    if not name:
        return f"w-{workload_id}"
    if _VALID_NAME.fullmatch(name):
        return name
    clean = _INVALID_NAME.sub("-", name.lower()).strip("-")[:50].strip("-")
    return f"{clean[:40].strip('-') or 'w'}-{workload_id}"


@per_trace
def object_names(trace: Trace) -> pa.Array:
    """Return :func:`object_name` of each workload."""
    names = trace.workloads["name"].cast(pa.string()).combine_chunks()
    is_valid = pc.match_substring_regex(names, f"^{_VALID_NAME.pattern}$")
    is_renamed = pc.invert(is_valid.fill_null(False))
    numbers = trace.workloads["workload_id"].filter(is_renamed)
    renamed = map(object_name, names.filter(is_renamed).to_pylist(), numbers.to_pylist())
    return pc.replace_with_mask(names, is_renamed, pa.array(renamed, pa.string()))


def us_to_ns(us: Array, where: str) -> Array:
    """Convert to int64 nanoseconds. Raise InputError on overflow."""
    if us.size and int(us.max()) > MAX_US:
        raise InputError(f"time {int(us.max())} us is too large: at most {MAX_US} us", where=where)
    return np.asarray(us * 1000)


__all__ = ["DEFAULT_MAX_PODS", "PARTITION_LABEL", "Shapes", "cluster_nodes", "object_name", "object_names",
           "priority_class_name", "priority_classes", "shapes_of", "us_to_ns", "workload_rows"]  # fmt: skip
