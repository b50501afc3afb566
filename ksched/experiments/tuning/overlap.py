"""Tell from the jobs themselves whether two traces share some, whatever the traces are called.

Copies, edits and marks keep a job's run time and requests, and the order of arrivals. Independent traces may also have
equal names, or equal jobs here and there, so neither is evidence alone.
"""

from __future__ import annotations

import numpy as np
import pandas as pd

from ksched.traces.analysis.load import requests
from ksched.traces.trace import Trace, column, workload_rows

_NEARLY_ALL = 0.9
"""The share of the jobs that must agree. A few of the same trace may have been changed by an import or an edit."""
_ROUNDING_US = 1000
_MIN_UNNAMED = 5
"""Fewer jobs may agree in demand and arrival by chance."""


def arriving_jobs(trace: Trace) -> pd.DataFrame:
    """Return the ``id``, ``name``, ``submit`` time and a hash of the ``demand`` of each job.

    The jobs at the start are left out, since an earlier period may have left them running.
    """
    pods = pd.DataFrame(requests(trace))
    pods["job"] = workload_rows(trace)
    pods["submit"] = column(trace.pods, "t_submit")
    pods["run"] = column(trace.pods, "run_us")
    # A window may cut off a job's later pods, and readers may divide its requests among more or fewer.
    pods = pods[pods["submit"] == pods.groupby("job")["submit"].transform("min")]
    demand = pods.groupby("job").agg({"run": "max", "cpu": "sum", "memory": "sum", "gpu": "sum"})
    workloads = trace.workloads.take(demand.index.to_numpy())
    jobs = pd.DataFrame(
        {
            "id": column(workloads, "workload_id"),
            "name": workloads["name"].to_pandas(),
            "submit": column(workloads, "t_submit"),
            "demand": pd.util.hash_pandas_object(demand, index=False).to_numpy(),
        }
    )
    arriving: pd.DataFrame = jobs[jobs["submit"] > jobs["submit"].min()]
    return arriving


def share_jobs(first: pd.DataFrame, second: pd.DataFrame) -> bool:
    """Return whether two results of :func:`arriving_jobs` have jobs in common."""
    are_named = first["name"].notna().all() and second["name"].notna().all()
    if _namesakes_agree(first, second, "name" if are_named else "id"):
        return True
    # A join, or another import of the same table, gives jobs other names and numbers.
    return _periods_agree(first, second)


def _namesakes_agree(first: pd.DataFrame, second: pd.DataFrame, key: str) -> bool:
    """Return whether the jobs with equal keys agree in demand, and in arrival up to a shift and a factor."""
    pairs = first.merge(second, on=key, suffixes=("", "_there")).sort_values("submit")
    if pairs.empty:
        return False
    ends = pairs.iloc[[0, -1]]
    expected = np.interp(pairs["submit"], ends["submit"], ends["submit_there"])
    agree = (pairs["demand"] == pairs["demand_there"]) & ((pairs["submit_there"] - expected).abs() <= _ROUNDING_US)
    return bool(agree.mean() >= _NEARLY_ALL)


def _periods_agree(first: pd.DataFrame, second: pd.DataFrame) -> bool:
    """Return whether, after a shift, the jobs of one trace are in the other for as long as both last."""
    distinctive = [jobs.drop_duplicates("demand", keep=False) for jobs in (first, second)]
    pairs = distinctive[0].merge(distinctive[1], on="demand", suffixes=("", "_there"))
    votes = (pairs["submit_there"] - pairs["submit"]).value_counts()
    if votes.empty or votes.iloc[0] < _MIN_UNNAMED:
        return False
    shifted = first.assign(submit=first["submit"] + votes.index[0])
    begin = max(shifted["submit"].min(), second["submit"].min())
    end = min(shifted["submit"].max(), second["submit"].max())
    here, there = (
        jobs.loc[jobs["submit"].between(begin, end), ["submit", "demand"]].drop_duplicates()
        for jobs in (shifted, second)
    )
    return len(here.merge(there)) >= _NEARLY_ALL * min(len(here), len(there))
