"""Keep what a table says of each service: its namespace, kind and name, and the containers of its pods."""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple

import numpy as np
import pandas as pd
import pyarrow as pa
import pyarrow.compute as pc

from ksched.common.csv_files import column_key
from ksched.objects import CPU, MEMORY, PodSpec, pod_requests
from ksched.objects.validation.names import dns_label
from ksched.objects.wellknown import DEFAULT_NAMESPACE
from ksched.traces.jobs.job_rows import JobRows
from ksched.traces.jobs.joined_rows import identity
from ksched.traces.jobs.services import OWNER_HEADERS
from ksched.traces.jobs.slurm import InputTable
from ksched.traces.jobs.usage_windows import container_parts, for_each_pod
from ksched.traces.replaying.service_identity import IDENTITY, ServiceId
from ksched.traces.replaying.specs import IMAGE, resources_of_row
from ksched.traces.rows import translated
from ksched.traces.table_reader.usual_columns import Taken
from ksched.traces.trace import with_column

_NAME = "(name of the service)"
_KIND = "(kind of the service)"
_CONTAINER = "(container of the service)"
"""Added columns, which keep these cells while rows are joined and names are made unique."""
_KINDS = ("Deployment", "DeploymentConfig", "StatefulSet", "DaemonSet", "ReplicaSet", "ReplicationController",
          "Rollout", "CronJob")  # fmt: skip
_AMOUNTS = {"cpu": "cpu_milli", "memory": "memory_b", "cpu_limit": "cpu_limit", "memory_limit": "memory_limit"}
"""The columns of ``pods`` that each container has for itself, by meaning."""
_OF_WHOLE_POD = ("disk_b", "gpu_count", "gpu_milli", "extended")


def _kind_named(text: str) -> str | None:
    """Return the kind that a cell such as ``stateful_set`` names, or a header such as ``k8s.deployment.name``."""
    letters = "".join(filter(str.isalnum, text.casefold())).removeprefix("k8s").removesuffix("name")
    return next((kind for kind in _KINDS if kind.casefold() == letters), None)


def note_identities(table: InputTable, taken: Mapping[str, Taken]) -> None:
    """Copy the cells that identify services and CronJobs, before the rows are joined. Updates ``table``."""
    if "service" not in taken:
        return
    rows = table.rows
    service = taken["service"].column
    names = rows.text(service)
    kinds = pa.repeat(pa.scalar(_kind_named(service), pa.utf8()), len(rows))
    for key, kind_headers in {column_key(service): OWNER_HEADERS["workload"], **OWNER_HEADERS}.items():
        header = table.first(*kind_headers)
        if key not in rows or not header or not rows.conflicting.isdisjoint((key, header)):
            continue
        given = translated(rows.text(header), _kind_named, pa.utf8())
        names = pc.coalesce(names, pc.if_else(pc.equal(given, "CronJob"), rows.text(key), None))
        kinds = pc.coalesce(pc.if_else(pc.equal(names, rows.text(key)), given, None), kinds)
        if given.null_count < len(given):
            table.counted.add(header)
    added = {_NAME: names, _KIND: kinds}
    if "container" in taken:
        added[_CONTAINER] = rows.text(taken["container"].column)
    table.rows = rows.with_columns(added)
    table.counted.update(map(column_key, added))
    _separate_kinds(table, taken)


def _separate_kinds(table: InputTable, taken: Mapping[str, Taken]) -> None:
    """Keep a Deployment apart from a StatefulSet of the same name."""
    rows = table.rows
    service = taken["service"].column
    named = identity(rows, [taken[name].column for name in ("namespace", "service") if name in taken])
    kinds = pd.Series(rows.text(_KIND).dictionary_encode().indices)
    is_shared = kinds.groupby(named).transform("nunique").to_numpy() > 1
    if is_shared.any():
        qualified = pc.binary_join_element_wise(rows.text(service), rows.text(_KIND).fill_null(""), " ")
        names = pc.if_else(is_shared, qualified, rows.text(service))
        table.rows = rows.with_columns({rows.names[column_key(service)]: names})


def with_identities(workloads: pa.Table, jobs: JobRows) -> pa.Table:
    """Add each service's identity to the column ``source_meta``."""
    if _NAME not in jobs.rows:
        return workloads
    namespaces = jobs.texts("namespace").fill_null(DEFAULT_NAMESPACE)
    columns = (namespaces, jobs.rows.text(_KIND).fill_null(""), jobs.rows.text(_NAME))
    identities = map(ServiceId, *(cells.take(jobs.first).to_pylist() for cells in columns))
    texts = _cells(workloads, "source_meta")
    for row, service in enumerate(identities):
        if service.name:
            texts[row] = json.dumps(json.loads(texts[row] or "{}") | {IDENTITY: service._asdict()})
    return _with_texts(workloads, "source_meta", texts)


def _cells(table: pa.Table, name: str) -> list[Any]:
    return list(table[name].to_pylist()) if name in table.column_names else [None] * len(table)


def _with_texts(table: pa.Table, name: str, texts: Sequence[str | None]) -> pa.Table:
    others = table.select([other for other in table.column_names if other != name])
    return others.append_column(name, pa.array(texts, pa.utf8()).dictionary_encode())


def named_containers(jobs: JobRows, table: InputTable) -> pd.DataFrame | None:
    """List the containers of the services' pods: ``pod``, ``container``, ``part``, ``is_init`` and their amounts.

    A pod has none here if a name is one that no container can have, such as an image.
    """
    if _CONTAINER not in jobs.rows or jobs.total:
        return None
    if table.containers is None:  # each pod has one row
        amounts = {"cpu": jobs.cpu, "memory": jobs.memory, **jobs.measures}
        containers = pd.DataFrame(amounts).assign(container=jobs.rows.text(_CONTAINER).to_pandas(), is_init=False)
        row = np.arange(len(containers))
    else:
        containers = table.containers
        row = pd.Index(jobs.rows.origins()).get_indexer(pd.Index(containers["origin"]))
    unoffered = [column for name in jobs.unoffered for column in (name, f"{name}_limit")]
    containers = containers.drop(columns=unoffered, errors="ignore")
    valid_names = [name for name in containers["container"].dropna().unique() if not dns_label(name)]
    is_valid = containers["container"].isin(valid_names).groupby(row).transform("all").to_numpy()
    is_kept = is_valid & (row >= 0) & np.asarray(jobs.rows.text(_NAME).is_valid())[row]
    if not is_kept.any():
        return None
    containers = containers[is_kept].reindex(columns=["container", "is_init", *_AMOUNTS])
    containers["part"] = container_parts(pa.array(containers["container"].tolist(), pa.utf8()))
    return for_each_pod(jobs, containers, row[is_kept]).sort_values(["pod", "container"])


class _Container(NamedTuple):
    """Amounts are in the order of ``_AMOUNTS``, and -1 where the table has none."""

    name: str
    is_init: bool
    amounts: tuple[float, ...]


def with_containers(pods: pa.Table, containers: pd.DataFrame) -> pa.Table:
    """Fill in the column ``containers``. A pod's requests become the sum of its containers' rounded ones."""
    by_pod: dict[int, list[_Container]] = {}
    listed = containers[["pod", "container", "is_init", *_AMOUNTS]].fillna(dict.fromkeys(_AMOUNTS, -1))
    for pod, name, is_init, *amounts in listed.itertuples(index=False):
        by_pod.setdefault(pod, []).append(_Container(name, is_init, tuple(amounts)))
    columns = {name: _cells(pods, name) for name in (*_OF_WHOLE_POD, "cpu_milli", "memory_b", "containers")}
    built: dict[str, dict[str, Any]] = {}
    for pod, own in by_pod.items():
        of_whole_pod = {name: columns[name][pod] for name in _OF_WHOLE_POD}
        shape = repr((own, of_whole_pod))
        if shape not in built:
            built[shape] = _pod_cells(own, of_whole_pod)
        for name, value in built[shape].items():
            columns[name][pod] = value
    for name in filter(pods.column_names.__contains__, ("cpu_milli", "memory_b")):
        pods = with_column(pods, name, pa.array(columns[name], pods[name].type))
    return _with_texts(pods, "containers", columns["containers"])


def _pod_cells(containers: Sequence[_Container], of_whole_pod: Mapping[str, Any]) -> dict[str, Any]:
    """Build a pod's cells. Its first container gets the GPUs and the other resources that are not sized."""
    spec: dict[str, list[dict[str, Any]]] = {"containers": []}
    for container in containers:
        row = dict.fromkeys(_OF_WHOLE_POD) | _amounts(container)
        if not (container.is_init or spec["containers"]):
            row |= of_whole_pod
        field = "initContainers" if container.is_init else "containers"
        spec.setdefault(field, []).append({"name": container.name, "image": IMAGE, "resources": resources_of_row(row)})
    requests = pod_requests(PodSpec.model_validate(spec))
    return {"containers": json.dumps(spec), "cpu_milli": requests.get(CPU), "memory_b": requests.get(MEMORY)}


def _amounts(container: _Container) -> dict[str, int | None]:
    """Round a container's amounts, and drop the limits that Kubernetes would refuse or take as the request."""
    given = dict(zip(_AMOUNTS.values(), map(round, container.amounts), strict=True))
    amounts: dict[str, int | None] = dict.fromkeys(given)
    for request, limit in (("cpu_milli", "cpu_limit"), ("memory_b", "memory_limit")):
        if given[request] < 0:
            continue
        amounts[request] = given[request]
        if given[limit] >= max(given[request], 1):
            amounts[limit] = given[limit]
    return amounts
