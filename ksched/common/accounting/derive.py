"""Derive the accounting tables from ``pods`` alone, for runs that kept no job ledger.

These are runs in which no pod ends (inflate, snapshot), and results stored before the table ``jobs`` existed. The
latter set ``t_finished_us`` for every pod that stopped, and gave every eviction the reason NodeLost.

What such a run did not record cannot be recovered: jobs that never had a pod are missing, the nominal run time is known
only for completed replicas, and a replica that was between two attempts at the end of the run counts as lost.
"""

from __future__ import annotations

from collections.abc import Mapping
from heapq import heappop, heappush
from typing import Any

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from ksched.common.accounting import states
from ksched.common.accounting.arrays import (
    NEVER,
    US_PER_S,
    Bools,
    Floats,
    Groups,
    Ints,
    floats,
    ints,
    is_in,
    nullable_floats,
    nullable_times,
    positions,
    take,
)
from ksched.common.accounting.tables import REQUESTS, held_node, job_table, replica_table


def derive_accounts(
    pods: pa.Table,
    *,
    t_end_us: int,
    timed: bool,
    config: Mapping[str, Any],
    losses: pa.Table | None = None,
    run_times: pa.Table | None = None,
    nodes: pa.Table | None = None,
) -> dict[str, pa.Table]:
    """Return the tables ``pods`` (corrected and extended), ``replicas`` and ``jobs``.

    Args:
        pods: The run's table of that name; likewise ``losses``, ``run_times`` and ``nodes``, where it has them.
        t_end_us: When the run ended.
        timed: Whether the run followed the trace's clock. Otherwise pods do no work.
        config: The run's configuration, as in run.json.
    """
    pods = _with_columns(
        pods, {name: np.zeros(len(pods), np.int64) for name in REQUESTS if name not in pods.schema.names}
    )
    pods = _relabel_evictions(pods, config, losses, nodes)
    finished, deleted = ints(pods["t_finished_us"]), ints(pods["t_deleted_us"])
    interrupted = is_in(pods["outcome"], states.INTERRUPTED)
    completed = (finished != NEVER) & ~interrupted & ~_stopped_by_deletion(pods, config)
    ended = np.minimum(finished, deleted)
    numbers = _replica_numbers(pods, interrupted, ended)
    replicas = Groups.of(pods["workload"], numbers)
    # The end of a Job's pod that was lost with its node was not recorded; it came before the replacement.
    replaced_at = np.minimum(replicas.following(ints(pods["t_create_us"])), t_end_us)
    ended = np.where(interrupted & (ended == NEVER), replaced_at, ended)

    first, last, done = replicas.first(), replicas.last(), replicas.first(completed)
    last = np.where(done >= 0, done, last)
    state = np.select(
        [completed[last], is_in(pods["outcome"], ["failed"])[last], interrupted[last], ended[last] != NEVER],
        [states.ALL.index(name) for name in (states.COMPLETED, states.FAILED, states.KILLED, states.DELETED)],
        -1,
    )
    work, wasted = np.zeros(len(pods)), np.zeros(len(pods))
    if timed:
        is_service = (state == states.ALL.index(states.DELETED))[replicas.codes]
        work, wasted = _work(pods, np.minimum(ended, t_end_us), interrupted & ~is_service, losses, run_times)
        wasted = np.where(interrupted[last][replicas.codes], work, wasted)
    pods = _with_columns(
        pods,
        {
            "t_finished_us": nullable_times(np.where(completed, finished, NEVER)),
            "job": _job_names(pods["workload"]) if timed else pods["workload"],
            "replica": numbers.astype(np.int32),
            "t_end_us": nullable_times(ended),
            "t_stopped_us": pa.nulls(len(pods), pa.int64()),
            "useful_s": work - wasted,
            "wasted_s": wasted,
        },
    )
    submitted = pa.table(
        {
            **{name: take(pods[name], first) for name in ("job", "workload", "replica", *REQUESTS)},
            "t_submit_us": take(pods["t_create_us"], first),
            "t_end_us": nullable_times(ended[last]),
            "state": take(pa.array(states.ALL), state),
            "reason": pa.nulls(len(first), pa.string()),
            "nominal_s": nullable_floats(np.where(completed[last], replicas.sum(work - wasted), np.nan)),
        }
    )
    table = replica_table(submitted, pods, replicas.codes, t_end_us)
    return {"pods": pods, "replicas": table, "jobs": job_table(table)}


def _with_columns(table: pa.Table, columns: Mapping[str, Any]) -> pa.Table:
    return pa.table({**dict(zip(table.schema.names, table.columns, strict=True)), **columns})


def _stopped_by_deletion(pods: pa.Table, config: Mapping[str, Any]) -> Bools:
    """Find the pods that ended because they were deleted.

    Only the pods of a Job have a deletion time although they completed: they are removed with the Job, a moment later.
    """
    finished, deleted = ints(pods["t_finished_us"]), ints(pods["t_deleted_us"])
    if (config.get("replay") or {}).get("expand") == "pods":
        return np.asarray(deleted != NEVER)
    # Pods of a Deployment are named after it, its template's hash and a random suffix.
    deployments = pc.replace_substring_regex(pods["pod"].cast(pa.string()), r"^.*/(.*)-\w{6,10}-\w{5}$", r"\1")
    of_deployment = np.asarray(pc.equal(deployments, pods["workload"].cast(pa.string())), dtype=np.bool_)
    return np.asarray((deleted != NEVER) & (of_deployment | (deleted <= finished)))


def _job_names(workloads: pa.ChunkedArray) -> pa.ChunkedArray:
    """Map ``name-part-N``, the further Jobs or Deployments of one workload of a trace, back to ``name``."""
    workloads = workloads.cast(pa.string())
    whole = pc.replace_substring_regex(workloads, r"-part-\d+$", "")
    return pc.if_else(pc.is_in(whole, pc.unique(workloads)), whole, workloads)


def _replica_numbers(pods: pa.Table, interrupted: Bools, ended: Ints) -> Ints:
    """Number the replicas. Pods of a Deployment share an index: a new one replaces the one that stopped first."""
    index = ints(pods["index"])
    same_index = Groups.of(pods["workload"], index)
    stops = same_index.sum(interrupted)
    replicas = (same_index.sizes - stops)[same_index.codes]
    is_indexed = (workloads := Groups.of(pods["workload"])).max(index)[workloads.codes] > 0
    shared = (replicas > 1) & ~is_indexed
    numbers = np.where(shared, same_index.ranks(), index)
    vacant: dict[int, list[tuple[int, int]]] = {}
    for row in np.flatnonzero(shared & (stops[same_index.codes] > 0)).tolist():
        slots = vacant.setdefault(same_index.codes.item(row), [])
        if numbers[row] >= replicas[row] and slots:
            numbers[row] = heappop(slots)[1]
        if interrupted[row]:
            heappush(slots, (ended.item(row), numbers.item(row)))
    return numbers


def _work(
    pods: pa.Table, ended: Ints, discarded: Bools, losses: pa.Table | None, run_times: pa.Table | None
) -> tuple[Floats, Floats]:
    """Return the work of each pod and the wasted part of it, in seconds at nominal speed."""
    began = ints(pods["t_running_us" if "t_running_us" in pods.schema.names else "t_scheduled_us"])
    if losses is not None:
        losses, by_pod = _by_pod(pods, losses, "t_us")
        ended = np.minimum(ended, by_pod.min(ints(losses["t_us"])))
    work = np.where(held_node(pods), np.maximum(ended - began, 0), 0) / US_PER_S
    if run_times is not None:
        run_times, runs = _by_pod(pods, run_times, "t_end_us")
        work = np.where(runs.sizes > 0, runs.sum(floats(run_times["work_s"])), work)
    wasted = np.where(discarded, work, 0.0)
    if losses is not None:
        wasted = np.where(by_pod.sizes > 0, by_pod.sum(floats(losses["run_s"])), wasted)
    return work, wasted


def _by_pod(pods: pa.Table, records: pa.Table, time: str) -> tuple[pa.Table, Groups]:
    """Group records by row of ``pods``. Bare pods reuse their name: a record is of the last one created before it."""
    names = pc.unique(pods["pod"])
    name = np.concatenate([positions(records["pod"], names), positions(pods["pod"], names)])
    order = np.lexsort((np.concatenate([ints(records[time]), ints(pods["t_create_us"])]), name))
    latest = np.empty(len(order), dtype=np.int64)
    latest[order] = order[np.maximum.accumulate(np.where(order >= len(records), np.arange(len(order)), 0))]
    latest = latest[: len(records)]
    found = (latest >= len(records)) & (name[latest] == name[: len(records)])
    return records.filter(pa.array(found)), Groups(latest[found] - len(records), len(pods))


def _relabel_evictions(
    pods: pa.Table, config: Mapping[str, Any], losses: pa.Table | None, nodes: pa.Table | None
) -> pa.Table:
    """Give evicted pods the outcome ``evicted``, and their reason where only one component can have evicted them."""
    evicted = is_in(pods["reason"], [states.NODE_LOST])
    autoscaling = (config.get("cluster") or {}).get("autoscaling") or {}
    causes = {"descheduler": states.DESCHEDULED, "scaler": states.NODE_SCALE_DOWN}
    possible = [reason for key, reason in causes.items() if autoscaling.get(key)]
    if not possible:
        evicted[:] = False
    elif losses is not None:
        losses, by_pod = _by_pod(pods, losses, "t_us")
        evicted &= by_pod.sum(is_in(losses["cause"], ["eviction"])) > 0
    elif nodes is not None:
        removed = ints(take(nodes["t_remove_us"], positions(pods["node"], nodes["node"])))
        evicted &= (removed == NEVER) | (removed > ints(pods["t_deleted_us"]))
    reason = possible[0] if len(possible) == 1 else states.EVICTED
    reasons = pc.if_else(pa.array(evicted), reason, pods["reason"].cast(pa.string()))
    evicted = evicted | is_in(reasons, [states.EVICTED])
    if not evicted.any():
        return pods
    outcomes = pc.if_else(pa.array(evicted), "evicted", pods["outcome"].cast(pa.string()))
    return _with_columns(pods, {"outcome": outcomes.dictionary_encode(), "reason": reasons})
