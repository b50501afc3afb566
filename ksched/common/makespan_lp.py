"""The linear programme for the shortest makespan of a batch on unrelated machines, if jobs may be split among them.

Its optimum is a lower bound, and its solution splits few jobs (Lenstra, Shmoys, Tardos, Math. Program. 46, 1990).
A job's *load* on a node is its run time there times the share of a resource that it holds. No node can end before
it has served its jobs' load of each resource, so the bound also holds for nodes that run several jobs at once.
"""

from __future__ import annotations

from typing import Any, NamedTuple

import numpy as np

from ksched.common.accounting.arrays import Floats, Ints

MAX_PAIRS = 50_000
"""The most jobs times nodes for which the programme is solved."""


class Relaxation(NamedTuple):
    """The shortest makespan, and the fraction of each job on each node, float64[jobs, nodes]."""

    makespan: float
    fractions: Floats


def resource_shares(requests: Ints, capacities: Ints) -> Floats:
    """Return the share of each node that each job holds, float64[resources, jobs, nodes]; above 1 if it does not fit.

    Resources that are never scarcer than another are left out. The number of jobs that fit at once counts as one.

    Args:
        requests: int64[jobs, resources].
        capacities: int64[nodes, resources].
    """
    shares = requests.T[:, :, None] / np.maximum(capacities.T[:, None, :], 0.5)
    # Where two of the smallest jobs do not fit together, a job that requests 3 of 4 cores takes the whole node.
    smallest = shares.min(1).max(0)
    slots = np.maximum(np.floor(1 / np.maximum(smallest, 1e-9) + 1e-9), 1)
    kept = [np.broadcast_to(1 / slots, shares.shape[1:])]
    for own in shares:
        if not any((own <= other).all() for other in kept):
            kept = [other for other in kept if (other > own).any()]
            kept.append(own)
    return np.array(kept)


def relax(times: Floats, shares: Floats, busy: Floats | float = 0.0) -> Relaxation | None:
    """Solve the programme with HiGHS. Return None if a job can run nowhere, or the solver fails.

    Args:
        times: Seconds, float64[jobs, nodes]; infinite where a job cannot run.
        shares: The result of :func:`resource_shares`.
        busy: The seconds until each node can begin.
    """
    from scipy.optimize import linprog
    from scipy.sparse import coo_array, hstack

    resources, jobs, nodes = shares.shape
    if not np.isfinite(times).any(1).all():
        return None
    busy = np.broadcast_to(busy, (resources, nodes))
    job, node = np.isfinite(times).nonzero()
    pair = np.arange(len(job))
    # The solver's tolerances are absolute, so the unit of time is that of a typical job.
    unit = float(times.min(1).mean()) or 1.0
    loads = shares[:, job, node] * times[job, node] / unit
    constraint = np.arange(resources)[:, None] * nodes + node
    load_sums = coo_array((loads.ravel(), (constraint.ravel(), np.tile(pair, resources))), (busy.size, len(pair)))
    # SciPy's type stubs lack sparse constraints.
    load_limits: Any = hstack([load_sums, coo_array(-np.ones((busy.size, 1)))])
    whole_jobs: Any = coo_array((np.ones(len(pair)), (job, pair)), (jobs, len(pair) + 1))
    result = linprog(
        np.append(np.zeros(len(pair)), 1),
        A_ub=load_limits,
        b_ub=-busy.ravel() / unit,
        A_eq=whole_jobs,
        b_eq=np.ones(jobs),
        method="highs-ipm",
    )
    if not result.success or result.x is None:
        return None
    fractions = np.zeros((jobs, nodes))
    fractions[job, node] = result.x[:-1]
    return Relaxation(float(result.x[-1]) * unit, fractions)
