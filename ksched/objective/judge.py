"""Simulate a candidate in memory, and judge it against the baseline."""

from __future__ import annotations

import json
import math
import pickle
from collections.abc import Iterable, Iterator
from contextlib import suppress
from dataclasses import replace
from functools import cache
from pathlib import Path
from statistics import fmean
from typing import Any

import pyarrow as pa

from ksched.common.accounting import states
from ksched.common.accounting.arrays import is_in
from ksched.common.warning_record import WarningRecord
from ksched.errors import InputError
from ksched.experiments.expand import expand_first_seed
from ksched.experiments.file import SEED, Experiment
from ksched.experiments.inline import Inputs
from ksched.experiments.plan import Plan, make_plan
from ksched.experiments.study.defaults.suitability import Obstacles
from ksched.experiments.study.metrics import limits_of_plan, require_values
from ksched.experiments.study.policy_traits import policy_traits
from ksched.experiments.workloads import Workloads
from ksched.framework.configure import registry
from ksched.framework.configure.global_generators import seed_generators
from ksched.objective.outcome import BASELINE, CALLER, Candidate, Outcome, Problem
from ksched.question import FEW_WAITING, MEAN_JCT, MEAN_WAIT
from ksched.report.analysis.grid import Grid
from ksched.report.analysis.judge import describe
from ksched.report.analysis.means import Key, Values
from ksched.report.analysis.primary import NamedMetrics, find_name, is_reference, resolve_metrics
from ksched.report.analysis.rules import INPUT_ADVICE, lacked_inputs
from ksched.report.answer.validity import search_warnings
from ksched.report.data.counting import measured_alike
from ksched.report.data.missed_faults import with_missed_faults
from ksched.report.data.opening import chosen_keys
from ksched.report.data.queueing import backlog_share, has_changed_jobs
from ksched.report.data.results import InMemoryRun, Results, Run, RunTables
from ksched.report.metrics.registry import all_metrics
from ksched.runs.policies.names import split_names
from ksched.runs.run_spec import RunOutput
from ksched.runs.simulation import simulate
from ksched.runs.source import keep_trace

_CANDIDATE = "candidate"
_MAX_PODS_TO_WARM = 5000


class Judge:
    """Holds the workloads. Creating it runs no code of the baseline or of a metric, so that it can be forked."""

    def __init__(self, problem: Problem) -> None:
        self._problem, self._inputs = problem, Inputs()
        self._obstacles = problem.obstacles or Obstacles()
        self._warnings: dict[str, None] = {}
        """The warnings about the input, and about the runs of the policy that was last simulated."""
        self._installed_metrics = cache(all_metrics)
        """Finding them reads the metadata of every package, which a fork need not repeat."""
        self._workloads = Workloads(problem.folder, problem.data)
        keys = {name: value for name, value in self._keys_with("default", {}).items() if name != "metrics"}
        plan = self._default_plan = self._plan(self._inputs.experiment(keys, CALLER))
        for planned in plan.runs:
            if any(cell[SEED] in problem.seeds for cell in planned.cells):
                keep_trace(planned.spec)
        # Filling the caches and importing what a run needs is a large part of a short run.
        if plan.most_pods <= _MAX_PODS_TO_WARM:
            with suppress(InputError):
                grid = Grid(self._simulate(plan), {"policy": "default"})
                Values([self._installed_metrics()["job_completion_mean"]]).add(grid)

    def _keys_with(self, name: str, policy: Any) -> dict[str, Any]:
        keys = self._problem.keys
        return {**keys, "axes": {**keys["axes"], "policy": {name: policy}}}

    def _load_metrics(self) -> None:
        problem = self._problem
        functions = pickle.loads(problem.functions)
        texts = (problem.metric, *problem.metrics)
        if functions or problem.keys.get("metrics") or any(map(is_reference, texts)):
            listed = problem.keys.get("metrics", ())
            known, names = resolve_metrics(listed, texts, functions, folder=problem.folder, where=lambda key: CALLER)
        else:
            known, names = self._installed_metrics(), texts
        self._names = [find_name(text, known, where=CALLER) for text in names]
        self._metric = known[self._names[0][0]]
        plan = self._default_plan
        if problem.keys.get("metrics"):  # that plan lacks this key, whose metrics a limit may name
            plan = self._plan(self._inputs.experiment(self._keys_with("default", {}), CALLER))
        self._limits = limits_of_plan(plan, functions)
        self._counts_run_times = problem.has_default_metric and self._metric.name == MEAN_WAIT
        measured = [name for name, _ in self._names] + ([MEAN_JCT] if self._counts_run_times else [])
        metrics = {name: known[name] for name in measured}
        for limit in self._limits.stated:
            if limit.bound is not None:
                metrics.setdefault(limit.metric.name, limit.metric)
                self._names.append((limit.metric.name, limit.part))
        self._metrics = list(metrics.values())

    def measure_baseline(self) -> tuple[bytes, list[str], list[str]]:
        """Return the baseline's pickled values and work, the notes of the workloads' import, and its warnings."""
        self._load_metrics()
        plan = self._plan(self._inputs.experiment(self._problem.keys, CALLER))
        self._values = Values(self._metrics, self._limits)
        goal = ".".join(filter(None, self._names[0]))
        require_values(plan, NamedMetrics({self._metric.name: self._metric}, (goal,)), CALLER)
        grid = self._measured(plan, BASELINE)
        self._values.add(grid, per_window=[self._metric])
        self._check_metric()
        self._values.require_bounded_values(BASELINE, CALLER)
        runs = [run for record in self._values.records.by_cell.values() for run in record.by_seed.values()]
        notes = [note for one in plan.imports.values() for note in one.notes]
        if self._metric.better == "lower" and any(run.work.cut_off for run in runs):
            notes.append(
                f"the horizon cuts off running jobs. If {self._metric.name} covers only the jobs that ended, "
                "completing more can make it worse; remove the horizon, or maximize completed_jobs"
            )
        return pickle.dumps(self._values.with_metrics([])), notes, list(self._warnings)

    def _check_metric(self) -> None:
        name, part = self._names[0]
        parts = {key.part for key in self._values.by_seed if key.metric == name}
        if part not in parts:
            choices = ", ".join(f"{name}.{each}".removesuffix(".") for each in sorted(parts))
            remedy = "choose another metric, or a baseline that completes jobs and meets the faults, if there are any"
            raise InputError(
                f"the metric {self._problem.metric!r} has no value under the baseline",
                where=CALLER,
                hint=f"use one of {choices}" if parts else remedy,
            )

    def _plan(self, experiment: Experiment) -> Plan:
        experiment = replace(experiment, choices=self._problem.choices)
        return make_plan(experiment, data=self._problem.data, many=True, workloads=self._workloads, only_draws=True)

    def _measured(self, plan: Plan, label: str) -> Grid:
        """Simulate a plan's one policy, and gather the warnings about it."""
        results = self._simulate(plan)
        if label == BASELINE:  # a candidate may rightly finish before a fault that the baseline meets
            results = replace(results, finished=tuple(with_missed_faults(results.finished)))
        self._warnings |= dict.fromkeys(choice.reason for choice in plan.choices)
        return Grid(results, {"policy": label})

    def _measured_candidate(self, policy: Any) -> Grid:
        keys = self._keys_with(_CANDIDATE, policy)
        if (baseline := self._problem.baseline) is not None:
            given = self._inputs.experiment(keys | {"defaults": None}, _CANDIDATE)
            first = self._default_plan
            kubernetes = first.runs[0].spec.config["cluster"]["kubernetes"]
            traits = policy_traits(expand_first_seed(given)[0].policy, given.folder, first.cluster, kubernetes)
            self._obstacles.check("the candidate", traits)
            fragment, _ = baseline.complete(given.axes["policy"].values[0].value, traits.own_keys, traits.lacks_scores)
            keys = self._keys_with(_CANDIDATE, fragment)
        plan = self._plan(self._inputs.experiment(keys, _CANDIDATE))
        grid = self._measured(plan, _CANDIDATE)
        obstacle = self._obstacles.estimates
        if obstacle and any(run.facts.get("reads_filled_estimates") for run in _runs_of(grid)):
            raise obstacle.error("the candidate")
        for name, advice in INPUT_ADVICE.items():
            if baseline is not None and any(name in lacked_inputs(run) for run in _runs_of(grid)):
                raise InputError(f"the candidate needs {name}, which this replay lacks", hint=advice)
        return grid

    def _simulate(self, plan: Plan) -> Results:
        runs = []
        records = []
        self._warnings.clear()
        for planned in plan.runs:
            cells = [cell for cell in planned.cells if cell[SEED] in self._problem.seeds]
            if cells:
                if planned.spec.external is not None:
                    raise InputError("an external scheduler cannot be a candidate", hint="use ksched.evaluate")
                # The plugins have just been hashed, so they need not be checked for changes.
                output = simulate(replace(planned.spec, plugin_hashes={}), lambda done, total: None)
                records.append([*output.records, *_unserved_jobs(output)])
                runs += [InMemoryRun.of(planned.spec, output, cell) for cell in cells]
        keys = plan.experiment.document.data
        stored = plan.to_json()
        finished = measured_alike(replace(run, experiment=keys, _chosen_keys=chosen_keys(stored)) for run in runs)
        results = Results(Path(), plan=stored, experiment=keys, finished=finished, failed=(), planned=0, stale=0)
        self._warnings |= dict.fromkeys(search_warnings(results, records))
        return results

    def _warn_of_backlog(self, runs: Iterable[Run]) -> None:
        """Warn if a candidate may save nodes only by being slow to place pods."""
        if self._metric.topic not in ("placement", "cost"):
            return
        share = max((backlog_share(RunTables(run).replay) for run in runs), default=0.0)
        if share >= FEW_WAITING:
            problem = f"{share:.0%} of the jobs queue for the control plane, which {self._metric.name} does not count"
            self._warnings[f"{problem}: to count it, pass metric='job_wait_mean'"] = None

    def judge(self, candidate: Candidate, folder: Path, baseline: bytes) -> Outcome:
        """Measure a candidate, using ``folder`` for its files. Raise InputError if it fails or may not win."""
        seed_generators(0)  # for what a candidate draws when it is loaded
        self._load_metrics()
        grid = self._measured_candidate(_unpack(candidate, folder))
        self._warn_of_backlog(_runs_of(grid))
        measured: Values = pickle.loads(baseline).with_metrics(self._metrics, self._limits)
        measured.add(grid, per_window=[self._metric])
        ranked = measured.for_ranking(BASELINE)
        for workload, gap in ranked.gaps(_CANDIDATE, BASELINE, self._metric, self._names[0][1]).items():
            where = workload if len(grid.workloads) > 1 else None
            raise InputError(describe(gap, "the candidate", "the baseline"), where=where)
        if not measured.differences(_CANDIDATE, BASELINE, *self._names[0]):
            raise InputError(f"{self._problem.metric} is not defined on the same replicates as under the baseline")
        values = {
            f"{workload}/{seed}" if len(grid.workloads) > 1 else seed: value
            for workload in grid.workloads
            for seed, value in measured.replicates(Key(workload, _CANDIDATE, *self._names[0])).items()
        }
        metrics = self._candidate_means(measured)
        value = self._candidate_means(ranked).get(".".join(self._names[0]).removesuffix("."), math.nan)
        charges = ranked.charges(_CANDIDATE, BASELINE, self._metric, self._names[0][1])
        if self._counts_run_times and any(has_changed_jobs(RunTables(run).replay) for run in _runs_of(grid)):
            value += _added_run_time(measured)
        return Outcome(value + fmean(charges.values()), None, metrics, values, tuple(self._warnings))

    def _candidate_means(self, measured: Values) -> dict[str, float]:
        """Average each of the objective's metrics over the workloads."""
        means: dict[str, list[float]] = {}
        for key, mean in measured.means().items():
            if key.policy == _CANDIDATE and {(key.metric, key.part), (key.metric, "")}.intersection(self._names):
                means.setdefault(f"{key.metric}.{key.part}".removesuffix("."), []).append(mean)
        return {name: fmean(each) for name, each in means.items()}


def _added_run_time(measured: Values) -> float:
    """Return how much longer a candidate's jobs ran. With that, waits rank candidates as their mean JCT does."""
    completion = measured.differences(_CANDIDATE, BASELINE, MEAN_JCT, "")
    if not completion:
        return 0.0
    return fmean(completion) - fmean(measured.differences(_CANDIDATE, BASELINE, MEAN_WAIT, ""))


def _unserved_jobs(output: RunOutput) -> Iterator[WarningRecord]:
    """Warn of jobs that never started or were lost. If the baseline has them too, they disqualify no candidate."""
    if not output.pending_time_meaningful:
        return
    jobs = output.tables["jobs"]
    assert isinstance(jobs, pa.Table)
    fates = (("never-ran", (states.NEVER_STARTED,), "never ran"), ("lost-jobs", states.LOST, "got lost"))
    for kind, final_states, fate in fates:
        if count := int(is_in(jobs["state"], final_states).sum()):
            yield WarningRecord(kind, f"{count:,} of {len(jobs):,} jobs {fate}; ksched.evaluate gives the reasons")


def _runs_of(grid: Grid) -> list[Run]:
    """List the runs on all workloads; the windows of a replay are one."""
    groups = (group for workload in grid.workloads for group in grid.replays(workload, windows=False))
    return [run for group in groups for runs in group.values() for run in runs.values()]


def _unpack(candidate: Candidate, folder: Path) -> Any:
    """Write a candidate's files, and return its policy with a class for each file that was named without one."""
    for name, content in candidate.files.items():
        (folder / name).write_bytes(content)
    sent, here = (json.dumps(str(path))[1:-1] for path in (candidate.folder, folder))
    policy = json.loads(json.dumps(candidate.policy).replace(sent, here))
    if isinstance(policy, dict | None):
        return policy
    if isinstance(policy, str):
        policy = split_names(policy) if policy.endswith(".py") else [policy]
    names = [name for given in policy for name in registry.plugins_in(given)]
    return names[0] if len(names) == 1 else names
