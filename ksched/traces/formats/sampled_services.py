"""Build the trace of services that have one pod each, and a sample of their usage every five minutes."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, NamedTuple

import numpy as np
import pandas as pd
import pyarrow as pa

from ksched.traces.build import US_PER_S, table_of
from ksched.traces.formats.raw_files import proposed_hosts
from ksched.traces.jobs import from_jobs
from ksched.traces.schema import PODS, WORKLOADS, Manifest, WorkloadKind
from ksched.traces.trace import Array, Trace
from ksched.traces.usage_windows import pod_windows, rounded_down

STEP_S = 300
_STEP_US = STEP_S * US_PER_S


class Service(NamedTuple):
    """A service. Its size is both request and limit; ``usage`` has millicores and bytes for each step of its life."""

    name: str
    cpu_milli: int
    memory_b: int
    first_step: int
    usage: Array


def services_trace(services: Sequence[Service], manifest: dict[str, Any], where: str) -> Trace:
    """Build the trace, with proposed nodes. Usage above a service's size is lowered to that size."""
    services = sorted(services, key=lambda service: service.first_step)
    count = len(services)
    first = np.array([service.first_step for service in services])
    end = first + [len(service.usage) for service in services]
    cpu_milli = np.array([service.cpu_milli for service in services])
    memory_b = np.array([service.memory_b for service in services])

    shared = {"workload_id": np.arange(count), "t_submit": first * _STEP_US, "t_end": end * _STEP_US}
    workloads = {
        "name": [service.name for service in services],
        "kind": np.full(count, WorkloadKind.SERVICE.value),
        **dict.fromkeys(("gang_min", "n_pods"), np.ones(count)),
    }
    pods = {
        "pod_id": np.arange(count),
        **dict.fromkeys(("index", "attempt", "gpu_count", "gpu_milli", "quality"), np.zeros(count)),
        **dict.fromkeys(("censor_left", "censor_right"), np.zeros(count, dtype=np.bool_)),
        **dict.fromkeys(("cpu_milli", "cpu_limit"), cpu_milli),
        **dict.fromkeys(("memory_b", "memory_limit"), memory_b),
    }
    stays = {"submit": first * STEP_S, "run": (end - first) * STEP_S, "cpu": cpu_milli / 1000, "memory": memory_b}
    jobs = pd.DataFrame(stays)
    hosts, proposal = proposed_hosts(jobs, "B")
    usage, lowered = _windows(services, first, end)
    tables = {
        "nodes": from_jobs(jobs, hosts, units={"memory": "B"}).nodes,
        "workloads": table_of(WORKLOADS, shared | workloads),
        "pods": table_of(PODS, shared | pods),
        "usage": usage,
    }
    changes = {**manifest["changes"], "usage above the limit: lowered to it": lowered, proposal: 1}
    times = {"t_start_us": int(first.min()) * _STEP_US, "t_end_us": int(end.max()) * _STEP_US}
    return Trace.from_tables(
        Manifest(**manifest | times | {"changes": changes}, has_proposed_nodes=True), tables, where
    )


def _windows(services: Sequence[Service], first: Array, end: Array) -> tuple[pa.Table, int]:
    """Write the samples straight into their order of time, and count those that were lowered."""
    steps = int(end.max()) + 1
    alive = np.cumsum(np.bincount(first, minlength=steps) - np.bincount(end, minlength=steps))
    next_row = np.cumsum(alive) - alive
    pod_ids = np.empty(alive.sum(), dtype=np.int64)
    amounts = np.empty((2, len(pod_ids)), dtype=np.float32)
    lowered = 0
    for pod_id, service in enumerate(services):
        life = slice(first[pod_id], end[pod_id])
        limits = rounded_down(np.array([service.cpu_milli, service.memory_b]))
        lowered += int((service.usage > limits).any(axis=1).sum())
        pod_ids[next_row[life]] = pod_id
        amounts[:, next_row[life]] = np.minimum(service.usage, limits).T
        next_row[life] += 1
    begins = np.repeat(np.arange(steps) * _STEP_US, alive)
    return pod_windows(pod_ids, begins, begins + _STEP_US, cpu_mean=amounts[0], mem_mean=amounts[1]), lowered
