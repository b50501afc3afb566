"""Invent a daily rollout for services that have one pod at a time, so that a policy keeps placing them."""

from __future__ import annotations

import json

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from ksched.common import randomness
from ksched.common.nouns import count
from ksched.errors import InputError
from ksched.traces.edit.tables import ENDLESS, Change, Tables
from ksched.traces.trace import Array, column, with_column, workload_rows
from ksched.traces.usage_windows import pod_rows

_MARK = "invented_rollouts"
"""The key in ``source_meta`` of a service whose rollouts may be drawn again."""
_DAY_US = 86_400_000_000
_STEP_US = 300_000_000


def with_rollouts(tables: Tables) -> Tables:
    """Replace the pod of every service once a day."""
    workloads = tables["workloads"]
    marked = with_column(workloads, "source_meta", [json.dumps({_MARK: "daily"})] * workloads.num_rows)
    return _replaced_daily(tables | {"workloads": marked}, 0, ENDLESS)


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
    result = tables | {
        "pods": pa.concat_tables([daily, others]),
        "workloads": with_column(workloads, "n_pods", np.where(is_marked, sizes, column(workloads, "n_pods"))),
    }
    if "usage" in tables:
        result["usage"] = _dealt(tables["usage"], pods, origins[owners], sizes[owners], first_id + firsts[owners])
    return result


def _dealt(usage: pa.Table, pods: pa.Table, origins: Array, sizes: Array, first_ids: Array) -> pa.Table:
    """Give each window to the new pod of its day, and the past to the first. The arrays are by former pod."""
    rows = pod_rows(usage, pods)
    ids = column(usage, "t0") - origins[rows]
    ids //= _DAY_US
    np.clip(ids, 0, (sizes - 1)[rows], out=ids)
    ids += first_ids[rows]
    np.copyto(ids, column(usage, "subject_id"), where=(rows < 0) | (sizes == 0)[rows])
    return with_column(usage, "subject_id", ids)
