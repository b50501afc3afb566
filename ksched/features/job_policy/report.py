"""Report how often job policies suspend, migrate and resize jobs."""

from __future__ import annotations

import math

from ksched.report.data.results import RunTables
from ksched.report.metrics.needs import feature_need
from ksched.report.metrics.registry import metric

_NEED = feature_need("job_policy", "a job policy", "compare a policy that has the hook `plan_jobs`")


@metric("job_suspensions", title="Suspensions", unit="", better="lower", needs=(_NEED,))
def job_suspensions(run: RunTables) -> float:
    """How often a job policy stopped a job. Requires a timed replay."""
    return _count(run, "suspend")


@metric("job_migrations", title="Migrations", unit="", better="lower", needs=(_NEED,))
def job_migrations(run: RunTables) -> float:
    """How often a job policy restarted a running job on other nodes. Requires a timed replay."""
    return _count(run, "migrate")


@metric("job_resizes", title="Resizes", unit="", better="lower", needs=(_NEED,))
def job_resizes(run: RunTables) -> float:
    """How often a job policy restarted a running job at another size. Requires a timed replay."""
    return _count(run, "resize")


def _count(run: RunTables, action: str) -> float:
    events = run.in_window("job_events")
    return math.nan if events is None else float((events["action"] == action).sum())


METRICS = (job_suspensions, job_migrations, job_resizes)
GUARDRAILS = ()
