"""Lower bounds of the benchmark's metrics. They follow from a run's workload and nodes, whatever its policy did."""

from __future__ import annotations

import math

import numpy as np

from ksched.report.data.results import RunTables
from ksched.report.metrics.registry import metric
from ksched.tables import WHOLE
from ksched.tables.arrays import Int64Array

SERVED_DEMAND = 0.8
"""The bound on idle GPUs holds for policies that drop no GPU pod until this share of the capacity is requested."""


@metric("nominal_jct", title="JCT without waiting", unit="s", better="lower")
def nominal_jct(run: RunTables) -> float:
    """Mean job completion time if no job ever waited, which no policy can undercut."""
    return float(run.jobs["nominal_s"].mean())


@metric("least_idle_gpu", title="Idle GPU capacity under perfect packing", unit="%", better="lower")
def least_idle_gpu(run: RunTables) -> float:
    """Idle share of the GPUs if the early pods and the best of the later ones were packed perfectly."""
    arrivals = run.replicas.sort_values("t_submit_us", kind="stable")
    requests = arrivals["gpu_milli"].to_numpy(dtype=np.int64)
    devices = int(run.nodes["gpu_count"].sum())
    required = int(np.searchsorted(requests.cumsum(), SERVED_DEMAND * devices * WHOLE, side="right"))
    return 100 * (1 - most_allocated(requests, required, devices) / (devices * WHOLE))


def most_allocated(requests: Int64Array, required: int, devices: int) -> float:
    """Bound the milli-GPU that fit on some devices, if the first ``required`` requests must; NaN if they cannot.

    This is the linear relaxation of bin packing as a flow (Valério de Carvalho, Annals of Operations Research 86,
    1999). A variable counts the devices that take a share of one size while they have a certain amount free. It ignores
    nodes, and with them CPU, memory and GPU models.
    """
    from scipy.optimize import LinearConstraint, milp

    shares = np.minimum(requests, WHOLE)
    counts = -(-requests // WHOLE)
    sizes = np.unique(shares[shares > 0])
    levels = np.arange(0, WHOLE + 1, np.gcd.reduce([WHOLE, *sizes]))
    free, size = np.array([(level, share) for level in levels for share in sizes if share <= level]).T

    leaving = (levels[:, None] == free).astype(np.float64)
    entering = levels[:, None] == free - size
    flow = LinearConstraint(leaving - entering, ub=devices * (levels == WHOLE))
    fewest = np.bincount(shares[:required], counts[:required], WHOLE + 1)[sizes]
    most = np.bincount(shares, counts, WHOLE + 1)[sizes]
    demand = LinearConstraint((sizes[:, None] == size).astype(np.float64), fewest, most)
    solution = milp(-size, constraints=[flow, demand])
    return math.nan if solution.fun is None else -float(solution.fun)
