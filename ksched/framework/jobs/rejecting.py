"""Plan to end jobs for good."""

from __future__ import annotations

from ksched.errors import PluginError
from ksched.framework.diagnostics.mistakes import line_of
from ksched.framework.jobs.capacity import NOWHERE
from ksched.framework.jobs.plan_state import Change, PlanState
from ksched.objects.wellknown import COMPLETION_INDEX, JOB_ANNOTATION
from ksched.tables import PodView
from ksched.tables.arrays import IntArray


def reject_jobs(plan: PlanState, rows: IntArray, reason: str) -> None:
    """Enter the rejection of the jobs of some rows, each with all its replicas."""
    # This also holds without rows, so that a real cluster can refuse the policy before any job is at stake.
    if not plan.planner.can_reject:
        problem = f"plugin {plan.policy.name} calls plan.reject, which ends jobs only in the timed replay of a trace"
        remedy = "ksched deletes no workload of a cluster; use plan.hold to keep a job from starting"
        raise PluginError.for_missing("replay", "plan.reject", problem, remedy)
    if not isinstance(reason, str):
        raise ValueError(f"the reason for a rejection is one string, not {type(reason).__name__}")
    if len(rows) and rows.max() >= len(plan.jobs):
        raise ValueError(f"expected rows of the job table, which has {len(plan.jobs)}; got {rows.max()}")
    for replicas in _rows_by_job(plan, rows).values():
        if any(plan.jobs.record(row).is_protected for row in replicas):
            plan.has_spared = True
            continue
        for row in replicas:
            if row not in plan.rejections:
                _reject_row(plan, row, reason)


def _rows_by_job(plan: PlanState, rows: IntArray) -> dict[str, dict[int, None]]:
    """Group rows by the names of their jobs, and add the rows of those jobs' other replicas."""
    by_job: dict[str, dict[int, None]] = {}
    has_replicas = False
    for row in rows.tolist():
        job = plan.jobs.record(row)
        if job.row.is_daemon:
            raise PluginError(
                f"plugin {plan.policy.name}: {job.template.job} cannot be rejected, since its pods belong to their "
                f"nodes{line_of(plan.policy.cls, 'plan_jobs')}",
                hint="leave out the pods of DaemonSets and static pods: plan.reject(mask & ~jobs.is_daemon)",
            )
        by_job.setdefault(job.template.job, {})[row] = None
        has_replicas |= _may_be_one_of_several(job.template)
    if has_replicas:  # only then is it worth walking the whole table
        for row in range(len(plan.jobs)):
            name = plan.jobs.record(row).template.job
            if name in by_job:
                by_job[name][row] = None
    return by_job


def _may_be_one_of_several(pod: PodView) -> bool:
    """Return whether the job of a pod may have other rows."""
    if pod.gang is not None:
        return False
    if COMPLETION_INDEX in pod.plain_annotations or JOB_ANNOTATION in pod.plain_annotations:
        return True
    return pod.spec.restart_policy == "Always"  # the replicas of a service have no index


def _reject_row(plan: PlanState, row: int, reason: str) -> None:
    """Free the capacity of a row, and keep the rest of the plan from starting it."""
    rejection = Change(NOWHERE, True, plan.policy, reason=reason)
    plan.guesses.commit()
    plan.has_holds = True
    plan.has_exceptions = True
    plan.knows_nodes = False
    plan.size_limits[row] = 0
    if plan.size_of(row) or plan.jobs.record(row).row.stalled:
        plan.apply(row, rejection)
    plan.rejections[row] = rejection
