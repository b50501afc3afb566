"""Read the cluster M3 that ByteDance published with RASA (ICDE 2024): services, machines, placement and traffic.

- Amounts are normalised. The largest machine gets 128 cores and 1 TiB, and all calls 100,000 requests per second.
- A pair of services has no direction. The first is taken to call the second.
- There are no times. All pods are running at the start, and stay for a week.
"""

from __future__ import annotations

import json
from collections import Counter
from pathlib import Path
from typing import Any

import numpy as np
import pyarrow as pa

from ksched.errors import InputError
from ksched.traces.build import US_PER_S, table_of
from ksched.traces.formats import found_files
from ksched.traces.formats.fields import KEY, LEFT_OUT, Fields, RawFiles
from ksched.traces.formats.raw_files import file_format
from ksched.traces.replaying.service_identity import CALLS, IDENTITY, ServiceId
from ksched.traces.schema import NODES, PODS, WORKLOADS, Manifest, WorkloadKind
from ksched.traces.trace import Trace

SERVICES = Fields("ServiceList", {
    "Service": "job", "RequestCPU": "cpu", "RequestMem": "memory", "ContainerList": "pods",
    "CompatibleMachines": LEFT_OUT,
})  # fmt: skip
MACHINES = Fields("MachineList", {
    "MachineIP": LEFT_OUT, "TotalCPU": "nodes.cpu", "TotalMem": "nodes.memory", "InitialDeployingContainers": KEY,
})  # fmt: skip
TRAFFIC = Fields("TrafficList", {"Service1": KEY, "Service2": KEY, "Traffic": "calls"})
_LARGEST = (128_000, 1 << 40)
_TOTAL_RATE = 100_000
_WEEK_US = 7 * 86_400 * US_PER_S
_FILE = "M3.json"


def _variants(data: Path) -> dict[str, Path]:
    for path in found_files(data, _FILE):
        return {"cluster": path}
    return {}


def _read(path: Path, variant: str) -> Trace:
    files = RawFiles(__name__)
    try:
        cluster = json.loads(path.read_bytes())
        tables = _tables(cluster)
        for fields in (SERVICES, MACHINES, TRAFFIC):
            files.add(path, fields, dict.fromkeys(key for entry in cluster[fields.file] for key in entry))
    except (ValueError, LookupError, TypeError, AttributeError) as error:
        problem = f"expected JSON with a ServiceList, a MachineList and a TrafficList that agree ({error!s:.80})"
        raise InputError(problem, where=str(path), hint=f"use the published {_FILE}") from None
    manifest = Manifest(
        name="bytedance-m3",
        source="ByteDance's cluster M3",
        licence="Apache-2.0",
        citation="Resource Allocation with Service Affinity in Large-Scale Cloud Environments, ICDE 2024",
        changes={"normalised sizes: scaled to machines of up to 128 cores and 1 TiB": tables["nodes"].num_rows},
        t_start_us=0,
        t_end_us=_WEEK_US,
        **files.facts(),
    )
    return Trace.from_tables(manifest, tables, str(path))


def _tables(cluster: dict[str, Any]) -> dict[str, pa.Table]:
    machines = cluster["MachineList"]
    services = cluster["ServiceList"]
    capacities = np.array([[machine["TotalCPU"], machine["TotalMem"]] for machine in machines], np.float64)
    scale = _LARGEST / capacities.max(axis=0)
    # With this rounding, whatever fits in the source fits here.
    capacities = np.ceil(capacities * scale)
    requests = np.floor([[service["RequestCPU"], service["RequestMem"]] for service in services] * scale)
    nodes = {
        "node_id": np.arange(len(machines)),
        "name": [f"node-{number:03}" for number in range(len(machines))],
        "cpu_milli": capacities[:, 0],
        "memory_b": capacities[:, 1],
        "gpu_count": np.zeros(len(machines)),
        "count": np.ones(len(machines)),
    }
    hosts = {name: row for row, machine in enumerate(machines) for name in machine["InitialDeployingContainers"]}
    replicas = [len(service["ContainerList"]) for service in services]
    owners = np.repeat(np.arange(len(services)), replicas)
    zeros = np.zeros(len(owners), np.int64)
    pods = {
        "pod_id": np.arange(len(owners)),
        "workload_id": owners,
        "index": np.concatenate([np.arange(count) for count in replicas]),
        "node_id": [hosts[name] for service in services for name in service["ContainerList"]],
        "cpu_milli": requests[owners, 0],
        "memory_b": requests[owners, 1],
        "t_end": zeros + _WEEK_US,
        "censor_left": np.ones(len(owners), np.bool_),
        "censor_right": np.zeros(len(owners), np.bool_),
        **dict.fromkeys(("t_submit", "t_sched", "attempt", "gpu_count", "gpu_milli", "quality"), zeros),
    }
    return {"nodes": table_of(NODES, nodes), "workloads": _workloads(cluster, replicas), "pods": table_of(PODS, pods)}


def _workloads(cluster: dict[str, Any], replicas: list[int]) -> pa.Table:
    names = [service["Service"].lower() for service in cluster["ServiceList"]]
    rates: dict[str, Counter[str]] = {name: Counter() for name in names}
    for pair in cluster["TrafficList"]:
        rates[pair["Service1"].lower()][pair["Service2"].lower()] += pair["Traffic"] * _TOTAL_RATE
    facts = [{IDENTITY: ServiceId("default", "", name)._asdict(), CALLS: rates[name]} for name in names]
    columns = {
        "workload_id": np.arange(len(names)),
        "name": names,
        "kind": np.full(len(names), WorkloadKind.SERVICE.value),
        "gang_min": np.ones(len(names)),
        "n_pods": replicas,
        "t_submit": np.zeros(len(names)),
        "t_end": np.full(len(names), _WEEK_US),
        "source_meta": list(map(json.dumps, facts)),
    }
    return table_of(WORKLOADS, columns)


FORMAT = file_format("bytedance-m3", "ByteDance's services and their traffic", _variants, _read, files=_FILE)
