"""Sum pods into the table ``replicas``, and replicas into the table ``jobs``."""

from __future__ import annotations

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from ksched.common.accounting import states
from ksched.common.accounting.arrays import (
    NEVER,
    US_PER_S,
    Bools,
    Groups,
    Ints,
    by_text,
    floats,
    ints,
    is_in,
    nullable_floats,
    nullable_times,
    positions,
    take,
)

REQUESTS = ("cpu_milli", "memory_b", "gpu_milli")
_CODE = {state: code for code, state in enumerate(states.ALL)}


def held_node(pods: pa.Table) -> Bools:
    """Find the pods that held resources: bound to a node, and not rejected by its kubelet."""
    is_bound = np.asarray(pc.is_valid(pods["t_scheduled_us"]), dtype=np.bool_)
    if pods["reason"].null_count == len(pods):
        return is_bound
    was_rejected: Bools = by_text(pods["reason"], _is_rejection)
    return is_bound & ~was_rejected


def _is_rejection(reasons: pa.Array) -> Bools:
    return np.asarray(pc.fill_null(pc.match_substring_regex(reasons, states.REJECTIONS), False), dtype=np.bool_)


def replica_rows(pods: pa.Table, replicas: pa.Table) -> tuple[pa.Table, Ints]:
    """Return the pods that are attempts of ``replicas``, and the row of each one's replica."""
    if not len(replicas):
        return pods[:0], np.zeros(0, np.int64)
    if all(pods[name].equals(replicas[name]) for name in ("replica", "workload")):  # one pod each, in the same order
        return pods, np.arange(len(pods))
    workloads = pc.unique(replicas["workload"])
    keys, wanted = ((positions(each["workload"], workloads) << 32) + ints(each["replica"]) for each in (replicas, pods))
    order = np.argsort(keys, kind="stable")
    rows = order.take(np.searchsorted(keys, wanted, sorter=order), mode="clip")
    known = keys[rows] == wanted
    return (pods, rows) if known.all() else (pods.filter(pa.array(known)), rows[known])


def replica_table(submitted: pa.Table, pods: pa.Table, rows: Ints, t_end_us: int) -> pa.Table:
    """Build the table ``replicas``.

    Args:
        submitted: One row per replica with ``job``, ``workload``, ``replica``, ``t_submit_us``, ``nominal_s`` and its
            requests. ``t_end_us`` and ``state`` are null unless it has ended. A null ``reason`` is taken from its pods.
        pods: The attempts, in order of creation.
        rows: The row of ``submitted`` that each pod belongs to.
        t_end_us: When the run ended.
    """
    attempts = Groups(rows, len(submitted))
    created = ints(pods["t_create_us"])
    bound = np.where(held_node(pods), ints(pods["t_scheduled_us"]), NEVER)
    observed_until = np.minimum(ints(submitted["t_end_us"]), t_end_us)
    # A pod that has been replaced no longer serves its replica, however long it takes to terminate.
    released = np.minimum.reduce([ints(pods["t_end_us"]), attempts.following(created), observed_until[rows]])
    wait_us = observed_until - ints(submitted["t_submit_us"]) - attempts.sum(np.maximum(released - bound, 0))
    started = attempts.min(np.where(bound <= observed_until[rows], bound, NEVER))
    del bound, observed_until, released  # long traces reach their peak memory here

    lost = is_in(submitted["state"], states.LOST)
    state = positions(submitted["state"], pa.array(states.ALL))
    state = np.where(state < 0, _CODE[states.STILL_RUNNING], state)
    state[(started == NEVER) & ~lost] = _CODE[states.NEVER_STARTED]
    preempted = is_in(pods["outcome"], ["preempted"])
    pod_reasons = pc.if_else(pa.array(preempted), states.PREEMPTED, pods["reason"].cast(pa.string()))
    ended_as_planned = np.isin(state, [_CODE[states.COMPLETED], _CODE[states.DELETED]])
    last_reason = take(pod_reasons, np.where(ended_as_planned, -1, attempts.last()))
    useful, wasted = (attempts.sum(floats(pods[name])) for name in ("useful_s", "wasted_s"))
    # Checkpoints of a lost replica are worthless. A service has no end to reach, so its time counts.
    discarded = lost & ~np.isnan(floats(submitted["nominal_s"]))
    is_rejected = _begins_with(submitted["reason"], states.REJECTED)
    return pa.table(
        {
            **{name: submitted[name] for name in ("job", "workload", "replica", "t_submit_us")},
            "t_create_us": nullable_times(attempts.min(created)),
            "t_start_us": nullable_times(started),
            "t_end_us": submitted["t_end_us"],
            "state": _state_column(state),
            "reason": pc.coalesce(submitted["reason"], last_reason),
            "wait_s": nullable_floats(np.where(is_rejected, np.nan, wait_us / US_PER_S)),
            "nominal_s": submitted["nominal_s"],
            "restarts": np.maximum(attempts.sizes - 1, 0).astype(np.int32),
            "preemptions": attempts.sum(preempted).astype(np.int32),
            "useful_s": np.where(discarded, 0.0, useful),
            "wasted_s": np.where(discarded, useful + wasted, wasted),
            **{name: submitted[name] for name in REQUESTS},
        }
    )


def _begins_with(reasons: pa.ChunkedArray, *prefixes: str) -> Bools:
    matches = pc.match_substring_regex(reasons.cast(pa.string()), f"^({'|'.join(prefixes)})")
    return np.asarray(pc.fill_null(matches, False), dtype=np.bool_)


def job_table(replicas: pa.Table) -> pa.Table:
    """Build the table ``jobs``. A job that lost a replica has the state and reason of the first one it lost."""
    jobs = Groups.of(replicas["job"])
    submits, ends = ints(replicas["t_submit_us"]), ints(replicas["t_end_us"])
    submitted, started, ended = jobs.min(submits), jobs.min(ints(replicas["t_start_us"])), jobs.max(ends)
    replica_state = positions(replicas["state"], pa.array(states.ALL))
    lost = is_in(replicas["state"], states.LOST)
    first_lost = jobs.first(lost & (ends == jobs.min(np.where(lost, ends, NEVER))[jobs.codes]))
    completed = jobs.sum(replica_state == _CODE[states.COMPLETED]) == jobs.sizes
    # Some of its tasks may have run, although no node fits the others.
    is_cut_short = jobs.sum(_begins_with(replicas["reason"], states.REJECTED, states.GIVEN_UP)) > 0
    ended_state = np.where(is_cut_short, _CODE[states.KILLED], _CODE[states.DELETED])
    state = np.select(
        [first_lost >= 0, completed, started == NEVER, ended == NEVER],
        [replica_state[first_lost], _CODE[states.COMPLETED], _CODE[states.NEVER_STARTED], _CODE[states.STILL_RUNNING]],
        ended_state,
    )
    first_reason = jobs.first(np.asarray(pc.is_valid(replicas["reason"]), dtype=np.bool_))
    ideal_ends = (submits - submitted[jobs.codes]) / US_PER_S + floats(replicas["nominal_s"])
    work = {
        f"{kind}_{resource}_s": jobs.sum(floats(replicas[f"{kind}_s"]) * ints(replicas[f"{resource}_milli"]) / 1000)
        for resource in ("cpu", "gpu")
        for kind in ("useful", "wasted")
    }
    table = pa.table(
        {
            "job": take(replicas["job"], jobs.first()),
            "replicas": jobs.sizes.astype(np.int32),
            "t_submit_us": submitted,
            "t_start_us": nullable_times(started),
            "t_end_us": nullable_times(ended),
            "state": _state_column(state),
            "reason": take(replicas["reason"], np.where(first_lost >= 0, first_lost, first_reason)),
            "wait_s": nullable_floats(jobs.max(floats(replicas["wait_s"]))),
            "jct_s": nullable_floats(np.where(completed, (ended - submitted) / US_PER_S, np.nan)),
            "nominal_s": nullable_floats(jobs.max(ideal_ends)),
            **{name: jobs.sum(ints(replicas[name])).astype(np.int32) for name in ("restarts", "preemptions")},
            **{name: jobs.sum(ints(replicas[name])) for name in REQUESTS},
            **work,
        }
    )
    return table.take(np.argsort(submitted, kind="stable"))


def _state_column(codes: Ints) -> pa.Array:
    return pa.DictionaryArray.from_arrays(codes.astype(np.int32), pa.array(states.ALL))
