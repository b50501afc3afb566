"""Check that the tables of a run are consistent, before they are stored."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import NoReturn

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from ksched.common.accounting import states
from ksched.common.accounting.arrays import NEVER, US_PER_S, Bools, Groups, floats, ints, is_in, positions
from ksched.common.accounting.tables import REQUESTS, held_node, replica_rows
from ksched.errors import KschedError

POD_COLUMNS = (
    *("job", "workload", "replica", "node", "outcome", "reason", "useful_s", "wasted_s", *REQUESTS),
    *(f"t_{event}_us" for event in ("create", "scheduled", "running", "finished", "end", "stopped")),
)
"""The columns of ``pods`` that the audit and the table ``replicas`` need."""
_TOLERANCE_S = 1e-3
"""Far above the rounding of times to microseconds, summed over many attempts."""


class AccountingError(KschedError):
    """The tables of a run contradict each other, so its results would be wrong."""


def audit(
    tables: Mapping[str, pa.Table], *, submitted: int | None, nominal_speed: bool = True, kubelets: bool = True
) -> None:
    """Check that states add up, that completed jobs received their work, and that no node exceeded its capacity.

    Args:
        tables: ``pods``, ``nodes``, ``replicas`` and ``jobs``.
        submitted: The number of replicas that the trace submitted, if it is known.
        nominal_speed: Whether pods ran as fast as the trace says, so that work cannot exceed the time on a node.
        kubelets: Whether kubelets were modelled. Without them a pod uses its node from the moment it is bound.

    Raises:
        AccountingError: With the first example of each violation.
    """
    pods, replicas = tables["pods"], tables["replicas"]
    problems = [
        *_check_states(tables["jobs"], replicas, submitted),
        *_check_work(replicas, pods, nominal_speed),
        *_check_capacity(tables["nodes"], pods, "t_running_us" if kubelets else "t_scheduled_us"),
    ]
    if problems:
        fail_audit(problems)


def fail_audit(problems: Sequence[str]) -> NoReturn:
    """Raise AccountingError with what contradicts the rules of a run."""
    raise AccountingError(
        f"the run failed its audit and is not stored: {'; '.join(problems)}\n  unless a plugin or container "
        "runtime of your own explains this, it is a bug in ksched: please report it with the experiment file"
    )


def _violations(table: pa.Table, checks: Mapping[str, Bools]) -> Iterator[str]:
    for problem, violated in checks.items():
        if violated.any():
            yield f"job {table['job'][int(violated.argmax())].as_py()} {problem}"


def _check_states(jobs: pa.Table, replicas: pa.Table, submitted: int | None) -> Iterator[str]:
    accounted = int(ints(jobs["replicas"])[is_in(jobs["state"], states.ALL)].sum())
    expected = len(replicas) if submitted is None else submitted
    rows = positions(replicas["job"], jobs["job"])
    if not accounted == len(replicas) == expected or (rows < 0).any():
        yield f"{expected:,} replicas were submitted, but the jobs with a state have {accounted:,}"
        return
    submit, start, end = (ints(jobs[f"t_{name}_us"]) for name in ("submit", "start", "end"))
    all_completed = Groups(rows, len(jobs)).sum(is_in(replicas["state"], [states.COMPLETED])) == ints(jobs["replicas"])
    yield from _violations(
        jobs,
        {
            "has another state than its replicas": is_in(jobs["state"], [states.COMPLETED]) != all_completed,
            "has times out of order": (start < submit) | (end < submit) | ((start != NEVER) & (end < start)),
            "has a negative wait": floats(jobs["wait_s"]) < 0,
            "was lost without a reason": is_in(jobs["state"], states.LOST) & np.asarray(pc.is_null(jobs["reason"])),
        },
    )


def _check_work(replicas: pa.Table, pods: pa.Table, nominal_speed: bool) -> Iterator[str]:
    pods, rows = replica_rows(pods, replicas)
    attempts = Groups(rows, len(replicas))
    completed = is_in(replicas["state"], [states.COMPLETED])
    useful = floats(pods["useful_s"])
    excess = attempts.sum(useful) - floats(replicas["nominal_s"])
    completions = attempts.sum(ints(pods["t_finished_us"]) != NEVER)
    yield from _violations(
        replicas,
        {
            "has a replica whose state contradicts its pods": completions != completed,
            "completed without receiving its work": completed & ~(excess >= -_TOLERANCE_S),
            "received more useful work than it needed": excess > _TOLERANCE_S,
        },
    )
    if nominal_speed:
        on_node = np.maximum(ints(pods["t_end_us"]) - ints(pods["t_scheduled_us"]), 0) / US_PER_S
        too_much = useful + floats(pods["wasted_s"]) > on_node + _TOLERANCE_S
        yield from _violations(pods, {"worked for longer than it had a node": too_much})


def _check_capacity(nodes: pa.Table, pods: pa.Table, start_column: str) -> Iterator[str]:
    """Sweep over the starts and stops of each node's pods. A node that was resized is held to its largest size."""
    names = pc.unique(nodes["node"])
    node, start = positions(pods["node"], names), ints(pods[start_column])
    stop = np.minimum(ints(pods["t_end_us"]), ints(pods["t_stopped_us"]))
    ran = held_node(pods) & (start < stop) & (node >= 0)
    node, time = np.tile(node[ran].astype(np.int32), 2), np.concatenate([stop[ran], start[ran]])
    del start, stop
    order = np.lexsort((time, node))  # stable, so at one instant stops come first
    node, sizes = node[order], Groups.of(nodes["node"])
    gpus = sizes.max(ints(nodes["gpu_count"]))
    for resource, requests, capacity in (
        ("millicores", ints(pods["cpu_milli"]), sizes.max(ints(nodes["cpu_milli"]))),
        ("bytes of memory", ints(pods["memory_b"]), sizes.max(ints(nodes["memory_b"]))),
        ("pod slots", np.ones(len(pods), np.int64), sizes.max(ints(nodes["pods"]))),
        # A kubelet does not check extended resources that its node does not offer.
        ("milli-GPUs", ints(pods["gpu_milli"]), np.where(gpus > 0, 1000 * gpus, NEVER)),
    ):
        if not requests.any():
            continue
        used = np.concatenate([-requests[ran], requests[ran]])[order]
        np.cumsum(used, out=used)
        for at in np.flatnonzero(used > capacity[node])[:1]:
            yield (
                f"pods on node {names[node[at]].as_py()} held {used[at]:,} of {capacity[node[at]]:,} {resource} "
                f"at {time[order[at]] / US_PER_S:g} s"
            )
