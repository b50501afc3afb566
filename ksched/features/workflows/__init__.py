"""Workflows: jobs that depend on others, and the data that passes between them.

- ``feature.py`` shows the graph to job policies, and records the table ``workflow_jobs``.
- ``inputs.py`` follows where each job's output is, and so when a job's input is ready on a node.
- ``audit.py`` checks on the finished run that no job began before that.
- ``arrivals.py`` gives reports the arrival of a job that was released later.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from ksched.question import Workload

TABLES = ("workflow_jobs",)
HOLDS_JOBS_IF = "critical_path_us"
"""In a run with this fact, jobs are released after their arrival."""


def question(workload: Workload) -> tuple[str, ...]:
    """Judge a workflow by its makespan, and a stream by their completion time. With node groups, the bill counts."""
    if workload.has_node_groups or not workload.is_timed:
        return ()
    return (workload.traits.workflow_metric,) if workload.traits.workflow_metric else ()
