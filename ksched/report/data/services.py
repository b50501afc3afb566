"""The services of a run, by the names that their owners know."""

from __future__ import annotations

import numpy as np
import pandas as pd

from ksched.common.accounting import states
from ksched.report.data.occupancy import measured_us
from ksched.report.data.results import RunTables

_US_PER_DAY = 86_400e6
_MAX_PENDING_US = 900_000_000
"""As long as cluster-autoscaler waits for a new node."""


def sum_by_service(run: RunTables, by_job: pd.Series[float]) -> pd.Series[float]:
    """Add up the values of each service, such as the runs of a CronJob. Batch jobs are left out."""
    replicas = run.replay.replicas
    lasting = replicas["job"][replicas["nominal_s"].isna()].unique()
    # Releases up to 0.11 stored no names.
    names = {job: job for job in lasting} | run.run.facts.get("service_names", {})
    return by_job.groupby(by_job.index.astype(str).map(names.get)).sum().astype(float)


def stuck_pods(run: RunTables) -> pd.Series[float]:
    """Count each job's pods that never got a node, and waited long in the measured time or were rejected.

    A pod that no node can hold is rejected at once, unless the policy may still change its requests.
    """
    pods = run.replay.pods
    pending = pods[pods["t_scheduled_us"].isna()]
    ends_us = pending["t_end_us"].to_numpy(np.int64, na_value=run.run.t_end_us)
    waits_us = measured_us(run, pending["t_create_us"].to_numpy(np.int64), ends_us)
    waiting = pending["job"][waits_us > _MAX_PENDING_US]
    replicas = run.replay.replicas
    rejected = replicas["job"][replicas["reason"].astype(str).str.startswith(states.REJECTED)]
    return pd.concat([waiting.astype(str), rejected.astype(str)]).value_counts().astype(float)


def nonzero(by_service: pd.Series[float]) -> dict[str, float]:
    """Return the values above zero."""
    return {str(service): float(value) for service, value in by_service.items() if value > 0}


def measured_days(run: RunTables) -> float:
    """Return the length of the measured time."""
    if not run.run.replicate:
        return run.run.t_end_us / _US_PER_DAY
    return sum(end - begin for begin, end in run.periods_us) / _US_PER_DAY
