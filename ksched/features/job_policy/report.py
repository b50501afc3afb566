"""Report how often job policies suspend, migrate and resize jobs."""

from __future__ import annotations

import math

from ksched.report.analysis.comparison import Comparison
from ksched.report.data.columns import Column, Table, time_column
from ksched.report.data.results import RunTables
from ksched.report.metrics.registry import metric
from ksched.report.page.section import Section
from ksched.report.page.tables import metric_table


@metric("job_suspensions", title="Suspensions", unit="", better="lower")
def job_suspensions(run: RunTables) -> float:
    """How often a job policy stopped a job. Defined for timed runs with a job policy, as are the next two."""
    return _count(run, "suspend")


@metric("job_migrations", title="Migrations", unit="", better="lower")
def job_migrations(run: RunTables) -> float:
    """How often a job policy restarted a running job on other nodes."""
    return _count(run, "migrate")


@metric("job_resizes", title="Resizes", unit="", better="lower")
def job_resizes(run: RunTables) -> float:
    """How often a job policy restarted a running job at another size."""
    return _count(run, "resize")


def _count(run: RunTables, action: str) -> float:
    events = run.in_window("job_events")
    return math.nan if events is None else float((events["action"] == action).sum())


METRICS = (job_suspensions, job_migrations, job_resizes)
TABLES = (
    Table(
        "job_events",
        "One row for each decision of a job policy, in timed runs. A waiting job has one row for each reason.",
        (
            time_column("t_us", "When it was decided."),
            Column("job", "text", "As in `jobs`."),
            Column("pod", "text", "The first pod concerned, which tells apart the replicas of a job that is no gang."),
            Column(
                "action", "text", "`wait`, `start`, `suspend`, `migrate` or `resize`; a `start` follows the last two."
            ),
            Column("size", "integer", "The job's size afterwards.", "pods"),
            Column("plugin", "text", "The job policy."),
            Column("reason", "text", "Why it waits or was suspended; null if none was given."),
        ),
    ),
)


def section(comparison: Comparison, workload: str) -> Section | None:
    """Tabulate the interventions; return None if there were none."""
    names = [one.name for one in METRICS]
    if not any(comparison.mean(policy, workload, name) > 0 for policy in comparison.policies for name in names):
        return None
    return Section("Suspensions, migrations and resizes", tables=metric_table(comparison, workload, names))
