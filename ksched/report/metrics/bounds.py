"""Lower bounds on mean JCT, makespan, the nodes used and their cost, which no policy can beat with the same work."""

from __future__ import annotations

import math

import numpy as np
import pandas as pd

from ksched.common.accounting import states
from ksched.common.accounting.arrays import Ints
from ksched.report.data.column_arrays import columns_of
from ksched.report.data.counting import arrivals_us
from ksched.report.data.job_classes import Floats, fastest_seconds, seconds
from ksched.report.data.measured_time import measured_time
from ksched.report.data.nodes_in_use import mean_of, sum_steps, workload_stays
from ksched.report.data.occupancy import REQUEST, node_capacity
from ksched.report.data.results import RunTables, last_attempts, once_a_run
from ksched.report.data.weighed_nodes import mean_weight, provisioned
from ksched.report.metrics.registry import Bound, Function


def _of_jobs(name: str) -> Function:
    return lambda run: _bounds_of_jobs(run.measured).get(name, math.nan)


MEAN_JCT = Bound("the mean run time", _of_jobs("job_completion_mean"))
MAKESPAN = Bound("the last end if no job waited, or the time that all nodes need for the work", _of_jobs("makespan"))
NODES_USED = Bound("the largest nodes that hold the work", _of_jobs("nodes_used"))


@once_a_run
def _bounds_of_jobs(run: RunTables) -> dict[str, float]:
    """Compute the bounds that follow from the jobs' run times. There are none if a model can shorten those."""
    replicas = columns_of(run, "replicas")
    capacities = _capacities(run)
    if not run.run.pending_time_meaningful:
        placed = last_attempts(run, run.held_node & ~columns_of(run, "pods").is_known("t_end_us"), False)
        return {"nodes_used": _fewest_nodes(capacities, {name: replicas[name][placed].sum() for name in capacities})}
    if has_variable_run_times(run):
        return {}
    # When a dependency releases a job is up to the policy, so a bound has to begin with its arrival.
    arrivals_s = arrivals_us(run.run, replicas) / 1e6
    needed = fastest_seconds(run, "replicas")
    completed = np.flatnonzero(replicas.is_in("state", [states.COMPLETED]) & ~np.isnan(needed))
    if not len(completed):
        return {}
    completed = completed[np.argsort(arrivals_s[completed], kind="stable")]
    submitted = arrivals_s[completed]
    needed = needed[completed]
    work = {name: replicas.floats(name)[completed] * needed for name in capacities}
    first = float(arrivals_s.min())
    # The work that arrives from some moment on cannot end before all nodes together could have done it.
    ends = [submitted + needed]
    ends += [submitted + np.cumsum(work[name][::-1])[::-1] / sizes.sum() for name, sizes in capacities.items()]
    if (jobs := run.optional("workflow_jobs")) is not None:
        workloads = run.replicas[["workload"]].take(completed)
        ends.append(seconds(workloads.merge(jobs, how="left")["t_earliest_end_us"].fillna(0)))
    span = float(replicas.seconds("t_end_us")[completed].max() - submitted[0])
    found = {
        "makespan": float(np.max(ends)) - first,
        "nodes_used": _fewest_nodes(capacities, {name: work[name].sum() / (span or math.inf) for name in work}),
    }
    if len(completed) == len(columns_of(run.replay, "replicas")):  # the programme is that of the whole batch
        found["makespan"] = max(found["makespan"], run.run.facts.get("least_makespan_s", 0.0))
    run_times = np.nan_to_num(fastest_seconds(run, "job_records"))[columns_of(run, "job_records").is_known("jct_s")]
    if len(run_times):
        found["job_completion_mean"] = float(run_times.mean())
    return found


def has_variable_run_times(run: RunTables) -> bool:
    events = run.optional("job_events")
    running = None if events is None else events[events["size"] > 0]
    is_resized = running is not None and bool((running["size"].groupby(running["job"]).nunique() > 1).any())
    on_node = columns_of(run, "job_records").floats("jct_s") - fastest_seconds(run, "job_records")
    has_model = run.optional("run_times") is not None and not run.run.facts.get("has_only_trace_speeds")
    return has_model or is_resized or bool((on_node < -1e-3).any())


def _capacities(run: RunTables) -> dict[str, Floats]:
    """Return the capacities of all nodes that ever exist, the largest first, by the column of the requests."""
    nodes = columns_of(run, "nodes")
    arrays = {column: np.sort(node_capacity(nodes, name).astype(float))[::-1] for name, column in REQUEST.items()}
    return {name: one for name, one in arrays.items() if one.any()}


def _fewest_nodes(capacities: dict[str, Floats], demands: dict[str, float]) -> float:
    counts = (
        np.searchsorted(np.cumsum(capacities[name]), demand * (1 - 1e-9)) + 1
        for name, demand in demands.items()
        if demand
    )
    return float(max(counts, default=0))


def _least_cost(run: RunTables) -> float:
    """Return the hourly price of the nodes that stay, and of the cheapest offerings that hold the rest of the demand.

    A run's mean number of machines of each offering is one such mix, so it cannot cost less.
    """
    offerings = run.replay.optional("offerings")
    paid = provisioned(run.replay)
    if offerings is None or paid is None or measured_time(run).is_instant:
        return math.nan
    kept = paid.assign(begin=paid["kept_from"])
    stays = workload_stays(run.replay)

    def mean(periods: pd.DataFrame, amounts: Ints) -> float:
        begins = periods["begin"].to_numpy(dtype=np.int64)
        ends = periods["end"].to_numpy(dtype=np.int64)
        return mean_of(run, sum_steps(begins, ends, amounts))

    shares = []
    for resource, column in REQUEST.items():
        # The pods of a node that has crashed and left may still be placed.
        demand = min(mean(stays, stays[column].to_numpy()), mean(paid, node_capacity(paid, resource)))
        lacking = demand - mean(kept, node_capacity(kept, resource))
        sizes = node_capacity(offerings, resource)
        if lacking > 0 and sizes.any():
            shares.append(sizes / lacking)
    return mean_weight(run, kept, "price") + _cheapest_mix(offerings["price_per_hour"].to_numpy(), shares)


def _cheapest_mix(prices: Floats, shares: list[Floats]) -> float:
    """Return the least price of fractions of machines, given the share of each demand that one machine holds."""
    from scipy.optimize import linprog

    if not shares:
        return 0.0
    solution = linprog(prices, A_ub=-np.array(shares), b_ub=-np.ones(len(shares)))
    return math.nan if solution.fun is None else float(solution.fun)


COST = Bound("the cheapest mix of the machines on offer that holds the mean demand", _least_cost)
