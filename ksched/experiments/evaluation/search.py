"""Plan the study in which a search measures its candidates, or an agent its episodes."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from pathlib import Path
from typing import Any

from ksched.errors import InputError
from ksched.experiments.evaluation.run import inline_experiment
from ksched.experiments.file import Experiment
from ksched.experiments.inline import Inputs
from ksched.experiments.study.facts import Message, Purpose
from ksched.experiments.study.first_replays import first_runs, whole_tables
from ksched.experiments.study.metrics import experiment_metrics
from ksched.experiments.study.planner import StudyPlanner, run_in_scratch
from ksched.report.analysis.primary import question_of
from ksched.report.data.queueing import waiting_share
from ksched.report.metrics.registry import Metric


def search_experiment(
    label: str, baseline: Any, workload: Any, nodes: Any, keys: dict[str, Any], caller: str
) -> Experiment:
    """Build an experiment whose only policy is the baseline, under this label. No default is resolved yet."""
    keys = dict(keys)
    policies: dict[str, Any] | None = {label: baseline}
    if keys.get("defaults") != "fixed":
        if baseline is None:
            # The study chooses the baseline, as for a comparison.
            policies = None
        else:
            keys["baseline"] = label
    return inline_experiment(policies, workload, nodes, (), Inputs(), keys, caller)


def plan_search(
    given: Experiment,
    data: Path | str | None,
    metrics: Iterable[Metric] = (),
    notify: Callable[[Message], None] | None = None,
) -> StudyPlanner:
    """Choose the defaults, with the first replays that they need, and return the settled planner."""
    planner = StudyPlanner(given, data=data, purpose=Purpose.SEARCH, metrics=metrics, notify=notify)
    planner.settle(run_in_scratch)
    return planner


def primary_metric(planner: StudyPlanner, caller: str, option: str) -> str:
    """Return the first metric that a report of a settled study would test, as the experiment names it."""
    experiment = planner.experiment
    if planner.study is not None and planner.study.other_goals:
        goals = ", ".join([*planner.study.question.metrics[:1], *planner.study.other_goals])
        problem = f"a policy for this workload may have one of several goals, so name its metric: {goals}"
        raise InputError(problem, where=caller, hint=f"choose one with {option}")
    named = experiment.document.data.get("primary") or experiment.asks
    if planner.study is None and not named:
        baseline = {axis: [value] for axis, value in experiment.baseline.items()}
        results = run_in_scratch(first_runs(planner.plan(), baseline)).results
        share = max(waiting_share(whole_tables(run)) for run in results.finished)
        named = question_of(results, experiment_metrics(experiment), share).metrics
    if not named:
        raise InputError("this workload has no primary metric", where=caller, hint=f"name one with {option}")
    return str(named[0])
