"""Invent a daily rollout for services, so that a policy keeps placing them."""

from __future__ import annotations

import json

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from ksched.common import randomness
from ksched.common.nouns import count
from ksched.errors import InputError
from ksched.traces.edit.tables import ENDLESS, Change, Tables
from ksched.traces.replaying.service_identity import source_facts
from ksched.traces.trace import Array, column, with_column, workload_rows
from ksched.traces.usage_windows import pod_rows

_MARK = "invented_rollouts"
"""The key in ``source_meta`` of a service whose rollouts may be drawn again."""
_REPLICAS = "rolled_replicas"
"""The key there of the number of replicas. A service without it has one pod at a time."""
_DAY_US = 86_400_000_000
_STEP_US = 300_000_000


def with_rollouts(tables: Tables) -> Tables:
    """Replace the pod of every service once a day."""
    workloads = tables["workloads"]
    marked = with_column(workloads, "source_meta", [json.dumps({_MARK: "daily"})] * workloads.num_rows)
    return _replaced_daily(tables | {"workloads": marked}, 0, ENDLESS)


def with_rolling_updates(tables: Tables) -> Tables:
    """Replace the replicas of every service once a day, one after the other. The first keep their recorded nodes."""
    workloads = tables["workloads"]
    marks = []
    for row in workloads.select(["source_meta", "n_pods"]).to_pylist():
        facts = json.loads(row["source_meta"] or "{}")
        marks.append(json.dumps(facts | {_MARK: "daily", _REPLICAS: row["n_pods"]}))
    return _replaced_daily(tables | {"workloads": with_column(workloads, "source_meta", marks)}, 0, ENDLESS)


def has_rollouts(workloads: pa.Table) -> Array:
    """Mark the services whose rollouts are invented."""
    meta = workloads["source_meta"].combine_chunks()
    return np.asarray(pc.match_substring(meta.dictionary, f'"{_MARK}"').take(meta.indices).fill_null(False))


def redrawn_rollouts(tables: Tables, draw: int) -> Change:
    """Draw each service's time of day again, and the order of pods that arrive together. All usage stays as it is."""
    services = int(has_rollouts(tables["workloads"]).sum())
    if not services:
        raise InputError(
            "the trace has no invented rollouts", hint="resample days, or use a workload such as bitbrains"
        )
    # The pods of a window outlast it, but none arrives after it.
    last_us = int(column(tables["pods"], "t_submit").max())
    return Change(_replaced_daily(tables, draw, last_us), f"other times of day for {count(services, 'service', ',')}")


def _replaced_daily(tables: Tables, draw: int, last_us: int) -> Tables:
    pods = tables["pods"]
    workloads = tables["workloads"]
    is_marked = has_rollouts(workloads)
    owners = workload_rows(tables)
    ids = column(workloads, "workload_id")
    begins = column(workloads, "t_submit")
    ends = np.zeros_like(begins)
    np.maximum.at(ends, owners, column(pods, "t_end"))

    # A service ends between two samples, so its rollouts fall between two as well.
    steps = randomness.draw(randomness.key("rollouts", "time", draw), ids) % np.uint64(_DAY_US // _STEP_US)
    # Pod i lasts from i days after this time, which is the last rollout up to the service's beginning.
    origins = begins - (begins - ends - steps.astype(np.int64) * _STEP_US) % _DAY_US
    sizes = np.where(is_marked, (np.minimum(ends - 1, last_us) - origins) // _DAY_US + 1, 0)
    firsts = np.cumsum(sizes) - sizes
    service = np.repeat(np.arange(len(sizes)), sizes)
    index = np.arange(len(service)) - firsts[service]
    rollouts = origins[service] + index * _DAY_US

    others = pods.filter(pa.array(~is_marked[owners]))
    first_id = int(column(others, "pod_id").max(initial=-1)) + 1
    models = np.zeros(len(sizes), dtype=np.int64)
    models[owners] = np.arange(len(owners))
    daily = pods.take(models[service])
    columns = {
        "pod_id": first_id + np.arange(len(service)),
        "index": index,
        "t_submit": np.maximum(rollouts, begins[service]),
        "t_end": np.where(index == sizes[service] - 1, ends[service], rollouts + _DAY_US),
        "censor_left": np.zeros(len(service), dtype=np.bool_),
        "quality": np.zeros(len(service), dtype=np.uint16),
    }
    for name, values in columns.items():
        daily = with_column(daily, name, values)
    ranks = randomness.draw(randomness.key("rollouts", "order", draw), ids)
    daily = daily.take(np.lexsort((ranks[service], columns["t_submit"])))
    counts = sizes
    if given := source_facts(workloads, _REPLICAS):
        replicas = np.array([given.get(row, 1) for row in range(len(sizes))])
        daily = _with_replicas(daily, tables, replicas, ends)
        counts = sizes * replicas
    result = tables | {
        "pods": pa.concat_tables([daily, others]),
        "workloads": with_column(workloads, "n_pods", np.where(is_marked, counts, column(workloads, "n_pods"))),
    }
    if "usage" in tables:
        result["usage"] = _dealt(tables["usage"], pods, origins[owners], sizes[owners], first_id + firsts[owners])
    return result


def _with_replicas(daily: pa.Table, former: Tables, replicas: Array, ends: Array) -> pa.Table:
    """Turn each daily pod into its service's replicas, which take turns within one step. The arrays are by service."""
    owners = workload_rows(former | {"pods": daily})
    rows = np.repeat(np.arange(len(owners)), replicas[owners])
    replica = np.arange(len(rows)) - rows.searchsorted(rows)
    service = owners[rows]
    day = column(daily, "index")[rows]
    # No two pods are replaced at once, so each can at least return to the node that it left.
    delay_us = replica * (_STEP_US // 2 // replicas[service]) + 1000 * service
    delay_us[~np.isin(service, list(source_facts(former["workloads"], _REPLICAS)))] = 0

    former_owners = workload_rows(former)
    by_index = np.lexsort((column(former["pods"], "index"), former_owners))
    first = former_owners[by_index].searchsorted(service)
    last = former_owners[by_index].searchsorted(service, "right") - 1
    pods = former["pods"].take(by_index[np.minimum(first + replica, last)])
    columns = {
        "pod_id": column(daily, "pod_id")[rows] + replica * daily.num_rows,
        "index": day * replicas[service] + replica,
        "t_submit": np.minimum(column(daily, "t_submit")[rows] + delay_us * (day > 0), ends[service]),
        "t_end": np.minimum(column(daily, "t_end")[rows] + delay_us, ends[service]),
        "censor_left": column(pods, "censor_left").astype(bool) & (day == 0),
        "node_id": pc.if_else(day == 0, pods["node_id"], None),
        "t_sched": pc.if_else(day == 0, pods["t_sched"], None),
    }
    for name, values in columns.items():
        pods = with_column(pods, name, values)
    return pods.take(np.argsort(columns["t_submit"], kind="stable"))


def _dealt(usage: pa.Table, pods: pa.Table, origins: Array, sizes: Array, first_ids: Array) -> pa.Table:
    """Give each window to the new pod of its day, and the past to the first. The arrays are by former pod."""
    rows = pod_rows(usage, pods)
    ids = column(usage, "t0") - origins[rows]
    ids //= _DAY_US
    np.clip(ids, 0, (sizes - 1)[rows], out=ids)
    ids += first_ids[rows]
    np.copyto(ids, column(usage, "subject_id"), where=(rows < 0) | (sizes == 0)[rows])
    return with_column(usage, "subject_id", ids)
