"""Draw another workload from a recorded trace: its days in circular blocks, or its users.

References: Politis and Romano, "A circular block-resampling procedure for stationary data" (1992). Zakay and Feitelson,
"Workload resampling for performance evaluation of parallel job schedulers" (2014). Dudek, Leskow, Paparoditis and
Politis, "A generalized block bootstrap for seasonal time series" (2014).
"""

from __future__ import annotations

import json
import math
from collections.abc import Iterator
from typing import Literal

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from ksched.common.strays import span_of_work
from ksched.errors import InputError
from ksched.traces.edit.jobs import together
from ksched.traces.edit.rollouts import redrawn_rollouts
from ksched.traces.edit.tables import ENDLESS, POD_TIMES, WORKLOAD_TIMES, Change, Tables, moved
from ksched.traces.kubernetes.queue_lifetimes import always_admitting
from ksched.traces.kubernetes.recorded import KUBERNETES_KIND
from ksched.traces.schema import WorkloadKind
from ksched.traces.signals.coverage import changes_with_time
from ksched.traces.trace import Array, Trace, column, valid, with_column, workload_rows
from ksched.traces.usage_windows import copy_windows

Unit = Literal["days", "users", "rollouts"]
_DAY = 86_400_000_000
BLOCKS = 7
"""The blocks of a replicate's draw: few, so that it keeps its backlogs, but enough for a standard error."""
_QUARTERS = 4
_STEPS = 48
"""A trace with fewer days than blocks is cut into so many steps instead of days."""
_Part = tuple[Array, Array]
"""The workloads of one block or user, and the time by which each is shifted."""


def resampled(tables: Tables, by: Unit, draw: int, blocks: int | None = None) -> Change:
    """Draw a workload of the same length. Jobs with a common parent or a dependency move together.

    What is not an arrival stays as it is: permanent services, DaemonSets, jobs that run at the start, and the nodes.
    So does a stray job, long before or after the others.
    A replica that a cluster's Deployment adds is an arrival.
    Without a number of equal ``blocks``, each is a quarter of the trace, rounded down to whole days.
    """
    if by == "rollouts":
        return redrawn_rollouts(tables, draw)
    jobs = tables["workloads"]
    tables, services = _replicas_apart(tables)
    workloads = tables["workloads"]
    group, stays, offsets = _arrivals(tables)
    _require_whole_days(tables, offsets, _QUARTERS if by == "users" else blocks or _QUARTERS)
    rows = np.flatnonzero(~stays)
    random = np.random.Generator(np.random.PCG64([draw, 3]))
    users = _users(workloads, group)[rows] if by == "users" else None
    parts: list[_Part] = []
    while not sum(len(part) for part, _ in parts):
        drawn = _blocks(offsets, blocks, random) if users is None else _of_users(offsets, users, random)
        parts = [(rows[chosen], shift) for chosen, shift in drawn]
    result, sources = _assembled(tables, [(np.flatnonzero(stays), np.zeros(stays.sum(), dtype=np.int64)), *parts])
    result = always_admitting(_replicas_together(result, services[sources], jobs))
    return Change(result, f"{result['workloads'].num_rows:,} jobs from {jobs.num_rows:,}")


def describe_parts(tables: Tables, by: Unit) -> dict[str, int]:
    """Return the number of ``parts`` that a replicate's draw consists of, and for blocks their length ``block_us``."""
    tables, _ = _replicas_apart(tables)
    group, stays, offsets = _arrivals(tables)
    _require_whole_days(tables, offsets, _QUARTERS if by == "users" else BLOCKS)
    if by == "users":
        return {"parts": len(np.unique(_users(tables["workloads"], group)[~stays]))}
    step, count = _steps(offsets, (_DAY, BLOCKS))
    return {"parts": BLOCKS, "block_us": count * step // BLOCKS}


def _require_whole_days(tables: Tables, offsets: Array, days: int) -> None:
    """Raise InputError if a trace with signals has fewer ``days``, so that a draw moves jobs by shorter steps."""
    if changes_with_time(tables.get("signals")) and offsets.max() < (days - 1) * _DAY:
        problem = f"with signals, a draw must keep each job's time of day, which takes arrivals on {days} days"
        raise InputError(problem, hint="use windows or seeds instead of draws")


def covers_draws(tables: Tables) -> bool:
    """Return whether the signals of a trace, if it has any, last until its longest job ends in every draw of days."""
    if not changes_with_time(tables.get("signals")):
        return True
    submit = column(tables["pods"], "t_submit")
    last_arrival_us = submit.min() + math.ceil((np.ptp(submit) + 1) / _DAY) * _DAY
    return bool(last_arrival_us + column(tables["pods"], "run_us").max() <= column(tables["signals"], "t_end").min())


def _replicas_apart(tables: Tables) -> tuple[Tables, Array]:
    """Make each replica that a Deployment adds a job of its own.

    Returns:
        The tables, and for each workload the row of the Deployment that it is a part of, or -1.
    """
    pods, workloads = tables["pods"], tables["workloads"]
    services = np.full(workloads.num_rows, -1)
    if "objects" not in tables:
        return tables, services
    kinds = (json.loads(text or "{}").get(KUBERNETES_KIND) for text in workloads["source_meta"].to_pylist())
    is_scaled = np.array([kind in ("Deployment", "ReplicaSet") for kind in kinds])
    owners = workload_rows(tables)
    is_added = is_scaled[owners] & ~column(pods, "censor_left").astype(bool)
    if not is_added.any():
        return tables, services
    services[is_scaled] = np.flatnonzero(is_scaled)
    keys = np.column_stack([owners, column(pods, "index")])[is_added]
    replicas, first, numbers = np.unique(keys, axis=0, return_index=True, return_inverse=True)
    ids = column(workloads, "workload_id").max() + 1 + np.arange(len(replicas))
    added = with_column(workloads.take(replicas[:, 0]), "workload_id", ids)
    added = with_column(added, "t_submit", column(pods, "t_submit")[is_added][first])
    added = with_column(added, "kind", np.full(len(replicas), WorkloadKind.JOB.value))
    pod_ids = column(pods, "workload_id").copy()
    pod_ids[is_added] = ids[numbers.ravel()]
    apart = {"workloads": pa.concat_tables([workloads, added]), "pods": with_column(pods, "workload_id", pod_ids)}
    return tables | apart, np.concatenate([services, replicas[:, 0]])


def _replicas_together(tables: Tables, services: Array, jobs: pa.Table) -> Tables:
    """Return the drawn replicas to their Deployments. ``services`` has a row of ``jobs`` for each part, or -1."""
    if not (services >= 0).any():
        return tables
    pods, workloads = tables["pods"], tables["workloads"]
    rows = np.arange(workloads.num_rows)
    is_whole = (services < 0) | (column(workloads, "kind") == WorkloadKind.SERVICE)
    home = np.zeros(jobs.num_rows, dtype=np.int64)
    home[services[is_whole & (services >= 0)]] = rows[is_whole & (services >= 0)]
    parts = workload_rows(tables)
    owners = np.where(services < 0, rows, home[services])[parts]
    # A replica that is drawn twice needs two indexes.
    replicas, numbers = np.unique(np.column_stack([owners, parts, column(pods, "index")]), axis=0, return_inverse=True)
    indexes = np.arange(len(replicas)) - np.searchsorted(replicas[:, 0], replicas[:, 0])
    pods = with_column(pods, "index", np.where(services[parts] < 0, column(pods, "index"), indexes[numbers.ravel()]))
    pods = with_column(pods, "workload_id", owners)
    sizes = np.bincount(replicas[:, 0], minlength=len(rows))
    workloads = with_column(workloads, "n_pods", np.where(services < 0, column(workloads, "n_pods"), sizes))
    first = np.full(len(rows), ENDLESS)
    np.minimum.at(first, owners, column(pods, "t_submit"))
    workloads = with_column(workloads, "t_submit", np.where(services < 0, column(workloads, "t_submit"), first))
    workloads = workloads.filter(pa.array(sizes > 0))
    return tables | {
        "pods": pods,
        "workloads": workloads.take(np.argsort(column(workloads, "t_submit"), kind="stable")),
    }


def _arrivals(tables: Tables) -> tuple[Array, Array, Array]:
    """Return each workload's group, whether it stays, and for those that move the time since the first arrival."""
    workloads = tables["workloads"]
    group = together(workloads)
    arrival = np.full(int(group.max()) + 1, np.iinfo(np.int64).max)
    np.minimum.at(arrival, group, column(workloads, "t_submit"))
    stays = np.isin(group, group[_permanent(tables)])
    # A stray job would leave most blocks empty.
    first, last = arrivals_of_work(tables)
    stays |= (arrival[group] < first) | (arrival[group] > last)
    times = arrival[group[~stays]]
    if len(np.unique(times)) < _QUARTERS:
        raise InputError("the jobs arrive at too few distinct times to be resampled", hint="use seeds instead of draws")
    return group, stays, times - times.min()


def arrivals_of_work(tables: Tables) -> tuple[int, int]:
    """Return the first and the last arrival of a trace's pods, without strays."""
    pods = tables["pods"]
    run_us = np.where(valid(pods, "run_us"), column(pods, "run_us"), np.nan)
    return span_of_work(column(pods, "t_submit"), run_us)


def _permanent(tables: Tables) -> Array:
    pods, workloads = tables["pods"], tables["workloads"]
    has_no_end = ~(valid(pods, "run_us") | valid(pods, "t_end"))
    # Only a Kubernetes cluster's services have claims and selectors, which a second copy would share.
    is_service = np.isin(column(workloads, "kind"), [WorkloadKind.SERVICE, WorkloadKind.DAEMON])
    stays = is_service & ("objects" in tables)
    lasts = has_no_end & (is_service[workload_rows(tables)] | has_no_end.all())
    stays[workload_rows(tables)[lasts | column(pods, "censor_left").astype(bool)]] = True
    return np.asarray(stays)


def _users(workloads: pa.Table, group: Array) -> Array:
    """Number the users. Jobs that belong together have the user of the first."""
    users = np.asarray(workloads.column("user").combine_chunks().cast(pa.utf8()).dictionary_encode("encode").indices)
    if users.max() == 0:
        raise InputError("the trace has fewer than two users", hint="resample days")
    return np.asarray(users[np.unique(group, return_index=True)[1]][group])


def _steps(offsets: Array, *units: tuple[int, int]) -> tuple[int, int]:
    """Choose the first (unit, least count) that fits into the trace. Return the unit, and how many the trace has."""
    span = int(offsets.max()) + 1
    for unit, least in units:
        if span > (least - 1) * unit:
            return unit, math.ceil(span / unit)
    return math.ceil(span * (1 + 1 / len(offsets)) / _STEPS), _STEPS


def _blocks(offsets: Array, blocks: int | None, random: np.random.Generator) -> Iterator[_Part]:
    """Fill each block from a random place in the trace. Jobs move by whole steps, which keeps their time of day."""
    step, count = _steps(offsets, (_DAY, blocks or _QUARTERS))
    span = count * step
    length = count // _QUARTERS * step if blocks is None else math.ceil(span / blocks)
    for position in range(0, span, length):
        origin = int(random.random() * count) * step + position % step
        within = (offsets - origin) % span
        chosen = np.flatnonzero(within < min(length, span - position))
        yield chosen, (within + position - offsets)[chosen]


def _of_users(offsets: Array, users: Array, random: np.random.Generator) -> Iterator[_Part]:
    """Draw users with replacement, and rotate each by whole weeks, or in a shorter trace by days."""
    step, count = _steps(offsets, (7 * _DAY, 3), (_DAY, _QUARTERS))
    order = np.argsort(users, kind="stable")
    by_user = np.split(order, np.flatnonzero(np.diff(users[order])) + 1)
    for user, turn in random.random((len(by_user), 2)):
        chosen = by_user[int(user * len(by_user))]
        yield chosen, (offsets[chosen] + int(turn * count) * step) % (count * step) - offsets[chosen]


def _assembled(tables: Tables, parts: list[_Part]) -> tuple[Tables, Array]:
    """Copy the workloads of each part with their pods, in the order of submission and with new IDs.

    Returns:
        The tables, and for each workload the row that it is a copy of.
    """
    workloads, pods = tables["workloads"], tables["pods"]
    source, shift = (np.concatenate(arrays) for arrays in zip(*parts, strict=True))
    part = np.repeat(np.arange(len(parts)), [len(rows) for rows, _ in parts])
    order = np.lexsort((source, column(workloads, "t_submit")[source] + shift))
    source, shift, part = source[order], shift[order], part[order]
    copy = np.zeros(len(source), dtype=np.int64)
    by_source = np.argsort(source, kind="stable")
    copy[by_source] = np.arange(len(source)) - np.searchsorted(source[by_source], source[by_source])
    drawn = _numbered(_renamed(moved(workloads.take(source), WORKLOAD_TIMES, shift), copy), part)

    owner = workload_rows(tables)
    sizes = np.bincount(owner, minlength=workloads.num_rows)
    new_owner = np.repeat(np.arange(len(source)), sizes[source])
    nth = np.arange(len(new_owner)) - np.searchsorted(new_owner, new_owner)
    originals = np.argsort(owner, kind="stable")[(np.cumsum(sizes) - sizes)[source[new_owner]] + nth]
    taken = pods.take(originals)
    taken = with_column(_renamed(moved(taken, POD_TIMES, shift[new_owner]), copy[new_owner]), "workload_id", new_owner)
    by_time = np.argsort(column(taken, "t_submit"), kind="stable")
    taken = with_column(taken.take(by_time), "pod_id", np.arange(taken.num_rows))
    kept = {name: table for name, table in tables.items() if name != "pod_events"}
    if "usage" in tables:
        kept["usage"] = copy_windows(tables["usage"], pods, originals[by_time], taken)
    return kept | {"workloads": drawn, "pods": taken}, source


def _renamed(table: pa.Table, copy: Array) -> pa.Table:
    """Append to the name of each repeated job or pod the number of the repetition."""
    suffixes = pa.array(["", *(f"-copy{number}" for number in range(1, int(copy.max()) + 1))]).take(copy)
    return with_column(table, "name", pc.binary_join_element_wise(table["name"].cast(pa.utf8()), suffixes, ""))


def undrawn_names(trace: Trace) -> pa.ChunkedArray:
    """Return the name that each job had before a draw repeated it."""
    names = trace.workloads["name"].cast(pa.utf8())
    if not trace.manifest.applied.is_draw:
        return names
    stems = pc.replace_substring_regex(names, r"-copy\d+$", "")
    return pc.if_else(pc.is_in(stems, names), stems, names)  # the first copy keeps its name


def _numbered(workloads: pa.Table, part: Array) -> pa.Table:
    """Make each workload's row its ID. Parents and dependencies are those of the same part."""
    if workloads["parent_id"].null_count + workloads["deps"].null_count < 2 * workloads.num_rows:
        parts = part.tolist()
        ids = {key: row for row, key in enumerate(zip(parts, workloads["workload_id"].to_pylist(), strict=True))}
        parents = [
            None if parent is None else ids.setdefault((own, parent), len(ids))  # a parent need not be a row
            for own, parent in zip(parts, workloads["parent_id"].to_pylist(), strict=True)
        ]
        deps = [
            some and [ids.setdefault((own, one), len(ids)) for one in some]
            for own, some in zip(parts, workloads["deps"].to_pylist(), strict=True)
        ]
        workloads = with_column(with_column(workloads, "parent_id", parents), "deps", deps)
    return with_column(workloads, "workload_id", np.arange(workloads.num_rows))
