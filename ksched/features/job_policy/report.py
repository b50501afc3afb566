"""Report how often job policies suspend, migrate, resize and reject jobs."""

from __future__ import annotations

import math

from ksched.common.accounting import states
from ksched.report.data.column_arrays import columns_of
from ksched.report.data.results import RunTables
from ksched.report.metrics.needs import feature_need
from ksched.report.metrics.registry import Guardrail, metric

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


@metric("rejected_jobs", title="Rejected jobs", unit="%", better="lower", is_plural=True, needs=(_NEED,))
def rejected_jobs(run: RunTables) -> float:
    """Share of the jobs that a job policy ended with `plan.reject`, including those that depended on them. Requires a
    timed replay."""
    jobs = columns_of(run, "job_records")
    if not run.run.pending_time_meaningful or not len(jobs):
        return math.nan
    return 100 * float(jobs.is_in("state", [states.REJECTED_BY_POLICY]).mean())


def _count(run: RunTables, action: str) -> float:
    events = run.in_window("job_events")
    return math.nan if events is None else float((events["action"] == action).sum())


METRICS = (job_suspensions, job_migrations, job_resizes, rejected_jobs)
GUARDRAILS = (Guardrail((rejected_jobs.name,)),)
