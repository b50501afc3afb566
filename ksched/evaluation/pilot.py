"""The first replays of a comparison on a trace, which settle its rival and its replicates.

The trace itself is replayed before any draw. What those replays show decides how the comparison goes on, but their
significance never does: trying a second test after a first has failed would raise the rate of false verdicts.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace

import numpy as np

from ksched.common.significance import fewest_replicates
from ksched.experiments.file import SEED
from ksched.experiments.of_trace import TraceStudy
from ksched.experiments.plan import Plan
from ksched.experiments.policy_names import DEFAULT
from ksched.experiments.sweep import Sweep
from ksched.report.analysis.diagnosis import WorkloadProfile, count_suspensions, workload_profile
from ksched.report.analysis.grid import Grid, baseline_of
from ksched.report.analysis.periods import period_waits
from ksched.report.data.results import Results, RunTables
from ksched.report.data.windows import PERIOD, whole_replay
from ksched.traces.replicates import FEWEST_PERIOD_JOBS

_BUSY = 0.8
"""The offered load that the suggested ``--load`` gives."""


class Pilot:
    """Runs the first replays of a study.

    Attributes:
        run_ids: The runs that it has made.
    """

    def __init__(
        self, study: TraceStudy, plan_study: Callable[[TraceStudy], Plan], warn: Callable[[str], None]
    ) -> None:
        self._study = study
        self._plan_study = plan_study
        self._warn = warn
        self.run_ids: list[str] = []

    def settle(self, plan: Plan, run_plan: Callable[[Plan], Sweep]) -> Plan:
        """Return the plan to go on with, given that of the study as it was asked for."""
        if any(spec.trace["mode"] != "timestamp" for spec in plan.selected):
            return plan
        replays = self._first_replays(plan, run_plan)
        if any(count_suspensions(replays[policy].run) for policy in plan.experiment.focus):
            plan = self._change(preempts=True)

        if self._study.autoscales:  # node-hours differ without waits too
            return plan
        has_waits = any(map(_has_waits, replays.values()))
        if not _has_waits(replays[DEFAULT]):
            advice = _advice(workload_profile(replays[DEFAULT]), self._study)
            self._warn(f"no job waits under {DEFAULT}, so no policy can start one sooner; {advice}")
        if self._study.draws is not None:
            return plan
        if not has_waits:
            return self._change(has_waits=False) if _is_resampled(plan) else plan

        if has_periods(plan):
            return self._check_periods(plan, run_plan)
        if _is_resampled(plan) and self._study.tries_periods:
            self._announce_draws(f"the trace is too short for periods: it has fewer than {FEWEST_PERIOD_JOBS} jobs")
        return plan

    def _first_replays(self, plan: Plan, run_plan: Callable[[Plan], Sweep]) -> dict[str, RunTables]:
        """Replay the baseline and the policies under study, on the first seed and at the highest load."""
        axes = plan.experiment.axis_values
        wanted = {SEED: axes[SEED][0]}
        if "load" in axes:
            wanted["load"] = max(axes["load"], key=float)
        policies = {*axes["policy"][:2], *plan.experiment.focus}

        def is_wanted(cell: dict[str, str]) -> bool:
            return cell["policy"] in policies and wanted.items() <= cell.items()

        selected = tuple(run.spec for run in plan.runs if any(map(is_wanted, run.cells)))
        results = self._run(replace(plan, selected=selected), run_plan)
        runs = [run for run in results.finished if is_wanted(dict(run.axes))]
        return {run.axes["policy"]: RunTables(whole_replay(run)) for run in runs}

    def _check_periods(self, plan: Plan, run_plan: Callable[[Plan], Sweep]) -> Plan:
        """Make the remaining replays, and change to draws if their periods cannot give a verdict."""
        obstacle = why_periods_fail(self._run(plan, run_plan))
        if not obstacle:
            return plan
        with_draws = self._change(tries_periods=False)
        if not _is_resampled(with_draws):
            self._warn(f"{obstacle}. It cannot be resampled either")
            return plan
        self._announce_draws(obstacle)
        return with_draws

    def _run(self, plan: Plan, run_plan: Callable[[Plan], Sweep]) -> Results:
        sweep = run_plan(plan)
        sweep.raise_failures()
        self.run_ids += sweep.result.done
        return sweep.results

    def _change(self, **fields: bool) -> Plan:
        self._study = replace(self._study, **fields)  # type: ignore[arg-type]
        return self._plan_study(self._study)

    def _announce_draws(self, obstacle: str) -> None:
        self._warn(f"{obstacle}. Going on with draws, which --draws 0 skips")


def why_periods_fail(results: Results) -> str:
    """Say why the periods of finished replays cannot give the verdicts that were asked for; "" if they can."""
    grid = Grid(results, baseline_of(results, None))
    # Among many shipped policies, one that congests the cluster is not worth the draws of all.
    deciding = grid.policies if results.plan.get("focus") else (grid.baseline,)
    most_periods = 0
    for workload in grid.workloads:
        totals_s = []
        for policy in grid.policies:
            periods = grid.runs_of(workload, policy)
            waits = period_waits(RunTables(whole_replay(periods[0])), periods)
            totals_s.append(waits.totals_s)
            if waits.is_congested and policy in deciding:
                load = f" at load {workload}" if len(grid.workloads) > 1 else ""
                late = f"{waits.crossing:.0%} of the waiting falls after the end of the job's period"
                return f"the trace is too congested for periods: under {policy}{load}, {late}"
        most_periods = max(most_periods, int(np.any(totals_s, axis=0).sum()))
    if most_periods < fewest_replicates():
        return (
            f"the trace is too short for periods: jobs wait in {most_periods}, and a test needs {fewest_replicates()}"
        )
    return ""


def has_periods(plan: Plan) -> bool:
    """Return whether some run of a plan is measured in periods."""
    return any(spec.config.get("replicate", {}).get("kind") == PERIOD for spec in plan.selected)


def _is_resampled(plan: Plan) -> bool:
    return "resampled" in plan.selected[0].config.get("replicate", {})


def _has_waits(run: RunTables) -> bool:
    jobs = run.job_records
    return bool((jobs["t_start_us"].notna() & (jobs["wait_s"] > 0)).any())


def _advice(profile: WorkloadProfile, study: TraceStudy) -> str:
    offered = max(profile.load.values(), default=0.0)
    # Without waits, a load above 1 only means that a few jobs arrive in much less time than they run.
    if not (0 < offered <= 1 and profile.span_s):
        return "use fewer nodes (`ksched traces edit --nodes`), or a workload such as philly-large"
    load = max(study.loads, default=1) * max(_BUSY / offered, 1.5)
    rounded = float(f"{load:.2g}")
    return f"the offered load is {offered:.0%}: try --load {rounded:g}, or a workload such as philly-large"
