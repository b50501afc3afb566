"""The power that a job table gives its pods, which takes the place of the estimate from their requests."""

from __future__ import annotations

import numpy as np
import pandas as pd

from ksched.common.power.options import WATTS_COLUMN
from ksched.report.data.column_arrays import Arrays, columns_of
from ksched.report.data.job_classes import Floats
from ksched.report.data.own_columns import own_cells, stored_headers
from ksched.report.data.results import RunTables
from ksched.units import MILLIWATTS


def power_of_pods(run: RunTables) -> Arrays:
    """Return the amounts of each pod whose sums :func:`split_load` needs; none if no job has its own power."""
    if WATTS_COLUMN not in stored_headers(run.run, "pods"):
        return {}
    pods = columns_of(run, "pods")
    keys = pd.DataFrame({name: pods[name] for name in ("job", "workload", "replica")})
    watts = own_cells(run.run, "pods", keys, [WATTS_COLUMN])[WATTS_COLUMN].to_numpy()
    is_estimated = np.isnan(watts)
    return {
        "job_milliwatts": np.rint(np.nan_to_num(watts) * MILLIWATTS).astype(np.int64),
        "requested_cpu": pods.ints("cpu_milli"),
        "estimated_cpu": pods.ints("cpu_milli") * is_estimated,
        "estimated_gpu": pods.ints("gpu_milli") * is_estimated,
        "estimated_pods": is_estimated.astype(np.int64),
    }


def split_load(held: pd.DataFrame) -> tuple[Floats, Floats, Floats]:
    """Return the CPU and GPUs of each interval whose power has to be estimated, and the watts of its other pods."""
    cpu = held["cpu"].to_numpy(np.float64)
    if "job_milliwatts" not in held:
        return cpu, held["gpu"].to_numpy(np.float64), np.zeros(len(held))
    # Usage is stored for whole nodes, so pods get their part by their requests or, without any, by their number.
    requested = held["requested_cpu"].to_numpy()
    by_requests = held["estimated_cpu"].to_numpy() / requested.clip(min=1)
    by_number = held["estimated_pods"].to_numpy() / held["pods"].to_numpy().clip(min=1)
    share = np.where(requested > 0, by_requests, by_number)
    return cpu * share, held["estimated_gpu"].to_numpy(np.float64), held["job_milliwatts"].to_numpy() / MILLIWATTS
