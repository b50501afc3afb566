"""The pilot of a comparison on a trace: a first replay of the baseline and of the policies under study."""

from __future__ import annotations

from dataclasses import replace
from typing import NamedTuple

from ksched.experiments.file import SEED
from ksched.experiments.of_trace import TraceStudy
from ksched.experiments.plan import Plan
from ksched.experiments.policy_names import DEFAULT
from ksched.experiments.recorded_queues import KUEUE
from ksched.experiments.sweep import Sweep
from ksched.report.analysis.diagnosis import WorkloadProfile, workload_profile
from ksched.report.data.results import RunTables
from ksched.report.data.windows import whole_replay

_BUSY = 0.8
"""The offered load that the suggested ``--load`` gives."""


class PilotFinding(NamedTuple):
    """The study as it should go on, and a warning if no job waited."""

    study: TraceStudy
    warning: str = ""


def pilot_plan(plan: Plan) -> Plan | None:
    """Select the pilot's runs, on the first seed and the highest load; None for a replay without times."""
    if any(spec.trace["mode"] != "timestamp" for spec in plan.selected):
        return None
    axes = plan.experiment.axis_values
    wanted = {SEED: axes[SEED][0]}
    if "load" in axes:
        wanted["load"] = max(axes["load"], key=float)
    policies = {*axes["policy"][:2], *plan.experiment.focus}

    def is_wanted(cell: dict[str, str]) -> bool:
        return cell["policy"] in policies and wanted.items() <= cell.items()

    return replace(plan, selected=tuple(run.spec for run in plan.runs if any(map(is_wanted, run.cells))))


def read_pilot(pilot: Sweep, study: TraceStudy) -> PilotFinding:
    """Find out whether jobs wait under the baseline, and whether a policy under study preempts."""
    run_ids = {spec.run_id for spec in pilot.plan.selected}
    runs = {run.axes["policy"]: run for run in pilot.results.finished if run.run_id in run_ids}
    tables = {policy: RunTables(whole_replay(run)) for policy, run in runs.items()}
    preempts = any(_suspends(tables[policy]) for policy in pilot.plan.experiment.focus)
    study = replace(study, preempts=preempts)
    if study.autoscales or _has_waits(tables[DEFAULT]):  # node-hours differ without waits too
        return PilotFinding(study)
    warning = f"no job waits under {DEFAULT}, so no policy can start one sooner; "
    warning += _advice(workload_profile(tables[DEFAULT]), study)
    is_resampled = "resampled" in runs[DEFAULT].replicate
    if is_resampled and study.draws is None and not any(map(_has_waits, tables.values())):
        return PilotFinding(replace(study, has_waits=False), f"{warning}. The draws are skipped")
    return PilotFinding(study, warning)


def _suspends(run: RunTables) -> bool:
    """Return whether a job policy stopped a job. A history's quotas do so under every policy, and do not count."""
    events = run.in_window("job_events")
    if events is None:
        return False
    return bool(((events["action"] == "suspend") & (events["plugin"] != KUEUE)).any())


def _has_waits(run: RunTables) -> bool:
    jobs = run.job_records
    return bool((jobs["t_start_us"].notna() & (jobs["wait_s"] > 0)).any())


def _advice(profile: WorkloadProfile, study: TraceStudy) -> str:
    offered = max(profile.load.values(), default=0.0)
    # Without waits, a load above 1 only means that a few jobs arrive in much less time than they run.
    if not (0 < offered <= 1 and profile.span_s):
        return "use fewer nodes (`ksched traces edit --nodes`), or a workload such as philly-busy"
    load = max(study.loads, default=1) * max(_BUSY / offered, 1.5)
    rounded = float(f"{load:.2g}")
    return f"the offered load is {offered:.0%}: try --load {rounded:g}, or a workload such as philly-busy"
