"""``tune``: search a policy's arguments and evaluate the best on held-out runs."""

from __future__ import annotations

import json
import math
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import nullcontext
from dataclasses import dataclass, replace
from functools import cache, cached_property, partial
from pathlib import Path
from typing import TYPE_CHECKING, Any, NamedTuple

from ksched.common.encoding import printable
from ksched.common.limits import parse_time_limit
from ksched.common.ownership import OwnFiles, starts_with
from ksched.common.result_directory.layout import CELL, SEPARATE_PERIOD, WARMED_UP
from ksched.common.shell import quoted
from ksched.common.stored_notes import run_warnings
from ksched.common.warning_record import warning_line
from ksched.errors import InputError
from ksched.experiments.executors import PROCESSES, Executor, default_jobs, make_executor
from ksched.experiments.file import SEED, Experiment
from ksched.experiments.plan import Plan, PlannedRun, make_plan
from ksched.experiments.runner import run_all
from ksched.experiments.store import ResultStore, update_dataset
from ksched.experiments.study.facts import Message, Purpose
from ksched.experiments.study.loading import given_experiment
from ksched.experiments.study.metrics import experiment_metrics, goal_of, limits_of_plan, require_values
from ksched.experiments.study.planner import StudyPlanner, run_in_scratch
from ksched.experiments.study.running import run_plan, write_divergences
from ksched.experiments.sweep import Sweep, create_store, default_output
from ksched.experiments.tune_keys import TuneKeys
from ksched.experiments.tuning.candidates import check_train, searched_policy, with_candidates
from ksched.experiments.tuning.overlap import arriving_jobs, share_jobs
from ksched.report.analysis.comparison import compare_for_report
from ksched.report.analysis.grid import Grid
from ksched.report.analysis.judge import Breach, describe
from ksched.report.analysis.means import Values
from ksched.report.analysis.primary import Key
from ksched.report.answer.sentences import mismatch
from ksched.report.answer.validity import search_warnings
from ksched.report.data.opening import open_results
from ksched.report.data.windows import PERIOD
from ksched.report.metrics.registry import Metric
from ksched.report.page.record_check import record_sentences
from ksched.runs.run_spec import RunSpec
from ksched.runs.simulation import simulate
from ksched.traces.replicates import build_trace

if TYPE_CHECKING:
    import pandas as pd

    from ksched.experiments.tuning.search import Trial

_TUNE = (
    'write "${weight}" in a policy, and \'tune: {arguments: {weight: {from: 0, to: 20}}, goal: pending_mean, '
    "train: {seed: [101, 102]}}'"
)
TRIALS = "trials.csv"
"""The table of all trials, in the directory of the search."""


@dataclass(frozen=True, repr=False)
class Tuned:
    """The result of :func:`tune`.

    Attributes:
        best: The best arguments; with several goals, the Pareto front. Trials that did less work than the baseline
            (column ``less_work``) or broke a limit (``broken_limit``) are excluded.
        policies: The tuned policies by name, in the format of an experiment file.
        trials: One row per trial: its arguments and, per goal, the mean training difference from the baseline. For a
            mean of nodes, long replays count for more, as in an objective's ``Outcome``.
        sweep: The evaluation runs.
        search: The result directory of the trials.
        remarks: Warnings about the search.
    """

    best: tuple[dict[str, Any], ...]
    policies: Mapping[str, Any]
    trials: pd.DataFrame
    sweep: Sweep
    search: Path
    remarks: tuple[str, ...] = ()

    @cached_property
    def _record_check(self) -> list[str]:
        """The sentences that set the baseline's evaluation runs against the recorded schedule, if there is one."""
        results = self.sweep.results
        if not any("recorded" in run.counts for run in results.finished):
            return []
        comparison = compare_for_report(results)
        return [*mismatch(comparison.answer), *record_sentences(comparison)]

    @cached_property
    def _warnings(self) -> list[str]:
        """The warnings about the search, its input and the evaluation runs."""
        results = self.sweep.results
        of_runs = search_warnings(results, (run_warnings(run.facts) for run in results.finished))
        return list(dict.fromkeys([*self.remarks, *of_runs]))

    def __repr__(self) -> str:
        found = "; ".join(_format_values(values) for values in self.best)
        answer = f"<Tuned: {found} after {len(self.trials)} trials; evaluated in {self.sweep.directory}>"
        return printable("\n".join([answer, *self._record_check, *map(warning_line, self._warnings)]))


@dataclass(frozen=True)
class Progress:
    """Search progress: trials ``done`` of ``total``, and the best so far by the first ``goal``."""

    done: int
    total: int
    best: Trial | None
    goal: str
    baseline: str

    def __str__(self) -> str:
        trial_count = f"{self.done} of {self.total} trials"
        if self.best is None:
            return f"{trial_count}, none had a usable result"
        best = f"{self.best.differences[0]:+.4g} against {self.baseline}, {_format_values(self.best.values)}"
        return f"{trial_count}; best {self.goal}: {best}"


def tune(
    experiment: Path | str,
    output: Path | str | None = None,
    *,
    trials: int | None = None,
    data: Path | str | None = None,
    jobs: int | None = None,
    executor: str = PROCESSES,
    progress: Callable[[Progress], object] = lambda progress: None,
) -> Tuned:
    """Tune the arguments listed under an experiment's ``tune`` key and evaluate the best values.

    The search uses only the seeds and traces under ``train`` and stores its runs in ``<output>-search``. The tuned
    policy then runs with the other policies on the experiment's own seeds and traces. Finished runs are reused.

    Args:
        experiment: The experiment file.
        output: The result directory of the evaluation (default: ``results/<name>``).
        trials: The number of trials, overriding the file's.
        data: The folder of public traces (default: $KSCHED_DATA).
        jobs: The number of worker processes (default: one per CPU).
        executor: "processes" or "dask://HOST:PORT".
        progress: Called after each batch of trials.

    Returns:
        The best values, all trials, and the evaluation runs.

    Raises:
        InputError: The file is invalid, Optuna is not installed, or no trial has a usable result.

    Examples:
        >>> from pathlib import Path
        >>> _ = Path("tuned.yaml").write_text('''
        ... name: tuned
        ... baseline: {policy: default}
        ... axes: {policy: {default: {}, mix: {score: {BestFit: "${weight}", NodeResourcesFit: 1}}}, seed: [1]}
        ... trace: {generate: {nodes: 6, pods: 20}, replicates: {draws: 2}}
        ... tune: {arguments: {weight: {from: 0, to: 5}}, goal: job_wait_mean, train: {seed: [2]}, trials: 2}
        ... ''')
        >>> ksched.tune("tuned.yaml", jobs=1).trials["trial"].tolist()
        ['trial-000', 'trial-001']
    """
    given = given_experiment(Path(experiment), data=data)
    if given.tune is None:
        raise InputError("the experiment has no 'tune' section", where=given.document.where(), hint=_TUNE)
    jobs = jobs or default_jobs()
    with make_executor(executor, jobs, _time_limit_s(given, given.tune, executor)) as workers:
        # The first replays are kept in a temporary folder, which Dask's workers cannot reach.
        local = nullcontext(workers) if executor == PROCESSES else make_executor(PROCESSES, jobs)
        with local as first_workers, first_workers.without_time_limit():
            tuning = _Tuning(given, given.tune, output, trials, data, first_workers)
        tuned = tuning.run(workers, progress)
    write_divergences(tuned.sweep, jobs)
    return tuned


def _time_limit_s(experiment: Experiment, keys: TuneKeys, executor: str) -> float | None:
    """Return the time limit of a trial's runs. Raise InputError if the executor cannot enforce it."""
    if keys.time_limit is None:
        return None
    where = experiment.document.where(("tune", "time_limit"))
    seconds = parse_time_limit(keys.time_limit, where)
    if executor != PROCESSES:
        raise InputError("Dask workers cannot enforce a time limit", where=where, hint="use ksched.Objective")
    return seconds


class _Tuning:
    def __init__(
        self,
        experiment: Experiment,
        keys: TuneKeys,
        output: Path | str | None,
        trials: int | None,
        data: Path | str | None,
        workers: Executor,
    ) -> None:
        self.keys = keys
        self.number = trials or self.keys.trials
        self.output = Path(output) if output is not None else default_output(experiment.name)
        whole = self.output.resolve()
        self.directory = whole.with_name(f"{whole.name}-search")
        ResultStore(self.output).check_owner(experiment.name)  # it is first written after the search
        self.data = None if data is None else Path(data)
        check_train(experiment)
        self.metrics, self.goals = _goals(experiment, self.keys)
        self._messages: list[Message] = []
        self._defaults = experiment.defaults
        self._planner = StudyPlanner(experiment, data=data, notify=self._messages.append)
        self.policy = searched_policy(self._planner.experiment)
        self._planner.settle(partial(run_in_scratch, workers=workers))
        self.experiment = self._planner.experiment
        first = {name: argument.first for name, argument in self.keys.arguments.items()}
        self.remarks = self._check(first)
        self.limits = limits_of_plan(self._training_plan({"first": first}), training_bounds=self.keys.limits)

    def _check(self, first: dict[str, Any]) -> tuple[str, ...]:
        """Plan with extreme values in the file as it is written, so that InputError names the line of a mistake."""
        for values in _extremes(self.keys):
            axes = {
                name: replace(axis, values=(replace(axis.values[0], name=str(values[name]), value=values[name]),))
                if name in values
                else axis
                for name, axis in self.experiment.axes.items()
            }
            evaluation_plan = make_plan(replace(self.experiment, axes=axes), data=self.data)
        training = self._training_plan({"first": first})
        for goal in self.goals:
            named = experiment_metrics(self.experiment, named=[_goal_name(goal)])
            require_values(training, named, self.experiment.document.where(("tune", "goal")))
        where = self.experiment.document.where(("tune", "train"))
        if _samples(training) & _samples(evaluation_plan):
            raise InputError(
                "the training and evaluation runs overlap",
                where=where,
                hint="name seeds or traces that the experiment itself does not have",
            )
        if _runs_on_training_trace(evaluation_plan, training):
            return (
                "training and evaluation use the jobs of the same recorded trace, so the tuned policy gets no "
                "verdict. Give 'train' a separate trace, or split this one with edit: {to: 12h} and edit: {from: 12h}",
            )
        if _repeats_a_timed_replay(evaluation_plan, training):
            return (
                "the same trace is used for training and evaluation, and in a timed replay seeds only break ties. "
                "Give 'train' a separate trace or window (edit: {to: 12h})",
            )
        return ()

    def run(self, workers: Executor, progress: Callable[[Progress], object]) -> Tuned:
        try:
            from ksched.experiments.tuning.search import Search
        except ImportError as error:
            raise InputError(
                "optuna is not installed", where="ksched tune", hint="pip install 'ksched[tune]'"
            ) from error
        metrics = [self.metrics[name] for name, _ in self.goals]
        search = Search(self.keys, metrics, self.number, self.limits)
        for _ in search.run(lambda asked: self._evaluate(asked, workers)):
            leading = next(iter(search.best()), None)
            goal, baseline = _goal_name(self.goals[0]), self.experiment.baseline["policy"]
            progress(Progress(len(search.trials), self.number, leading, goal, baseline))
        table = self._finish(search.trials)
        best = search.best()
        self.remarks += self._rejections(search.trials, has_best=bool(best))
        if not best:
            problem = f"none of the {self.number} trials had a result for {', '.join(self.keys.goal)}"
            if failed := open_results(self.directory).failed:
                problem += f"; the first run that failed: {failed[0].error}"
            raise InputError(
                problem,
                where=str(self.directory),
                hint=f"ksched results {quoted(self.directory)} shows the status of the runs",
            )
        names = [self.policy] if len(best) == 1 else [f"{self.policy}-{trial.number}" for trial in best]
        chosen = {name: trial.values for name, trial in zip(names, best, strict=True)}
        held_out = with_candidates(self.experiment, self.policy, chosen)
        plan = make_plan(held_out, data=self.data)
        seen = _runs_on_training_trace(plan, self._training_plan(chosen))
        tuned_runs = [run.spec.run_id for run in seen if all(cell["policy"] in names for cell in run.cells)]
        plan = replace(plan, tuned_runs=tuple(tuned_runs))
        run = partial(run_plan, output=self.output, workers=workers, progress=False)
        with workers.without_time_limit():
            sweep = run(plan)
            sweep = replace(sweep, plan=self._planner.finish(sweep, run).plan)
        self.remarks += tuple(message if isinstance(message, str) else message.text for message in self._messages)
        policies = {name: held_out.document.data["axes"]["policy"][name] for name in names}
        return Tuned(tuple(trial.values for trial in best), policies, table, sweep, self.directory, self.remarks)

    def _rejections(self, trials: Sequence[Trial], *, has_best: bool) -> tuple[str, ...]:
        """Count the trials that may not win, and give the most common reason. Raise InputError if none is left."""
        baseline = self.experiment.baseline["policy"]
        by_advice: dict[str, list[str]] = {}
        for trial in trials:
            if trial.gap is not None:
                reason = describe(trial.gap, _name(trial.number), baseline)
                by_advice.setdefault(trial.gap.advice, []).append(reason)
        if not by_advice:
            return ()
        counted = f"{sum(map(len, by_advice.values()))} of {self.number} trials were rejected"
        example = max(by_advice.values(), key=len)[0]
        if has_best:
            return (f"{counted}; for example, {example}",)
        raise InputError(
            f"no trial can be chosen: {counted}; for example, {example}",
            where=self.experiment.document.where(("tune",)),
            hint=f"follow that advice, or search other values; {self.directory / TRIALS} lists the trials",
        )

    # -- trials ---------------------------------------------------------------------------------------------

    def _training_plan(self, candidates: Mapping[str, dict[str, Any]], *, many: bool = False) -> Plan:
        training = with_candidates(self.experiment, self.policy, candidates, training=True)
        if self._planner.study is not None:  # the training traces get their defaults too
            unresolved = replace(training, defaults=self._defaults)
            training = StudyPlanner(unresolved, data=self.data, purpose=Purpose.SEARCH).experiment
        return make_plan(training, data=self.data, many=many, only_draws=True)

    def _evaluate(self, asked: Sequence[tuple[int, dict[str, Any]]], executor: Executor) -> list[Trial]:
        """Run the trials that are not finished, and compare each with the baseline."""
        from ksched.experiments.tuning.search import Trial

        plan = self._training_plan({_name(number): values for number, values in asked})
        store = create_store(plan, self.directory)
        run_all(plan.selected, store, simulate, executor)
        if not any(store.state(spec.run_id) == "done" for spec in plan.selected):
            return [Trial(number, values, (math.nan,) * len(self.goals)) for number, values in asked]
        results = open_results(self.directory)
        baseline = self.experiment.baseline["policy"]
        metrics = {name: self.metrics[name] for name, _ in self.goals}
        metrics |= {limit.metric.name: limit.metric for limit in self.limits.stated}
        measured = Values(metrics.values(), self.limits)
        measured.add(Grid(results, {"policy": baseline}))
        measured.require_bounded_values(baseline, self.experiment.document.where(("tune", "limits")))
        goals = [(self.metrics[goal], part) for goal, part in self.goals]
        ranked = measured.for_ranking(baseline)
        found = []
        for number, values in asked:
            name = _name(number)
            differences = tuple(ranked.credited(name, baseline, *goal) for goal in goals)
            gaps = (gap for goal in goals for gap in ranked.gaps(name, baseline, *goal).values())
            records = {place: record for (policy, place), record in measured.records.by_cell.items() if policy == name}
            found.append(Trial(number, values, differences, records, next(gaps, None)))
        return found

    def _finish(self, trials: Sequence[Trial]) -> pd.DataFrame:
        """Leave the search as a result directory of all its trials, and their table in it."""
        import pandas as pd

        plan = self._training_plan({_name(trial.number): trial.values for trial in trials}, many=True)
        store = create_store(plan, self.directory)
        update_dataset(store)
        goals = [_goal_name(goal) for goal in self.goals]
        table = pd.DataFrame(
            [
                {
                    "trial": _name(trial.number),
                    **trial.values,
                    **dict(zip(goals, trial.differences, strict=True)),
                    "less_work": trial.less_work,
                }
                for trial in trials
            ]
        )
        if self.limits.stated or any(isinstance(trial.gap, Breach) for trial in trials):
            table["broken_limit"] = list(map(_broken_limit, trials))
        OwnFiles(store.root, "trials", _unlisted_trials).replace({TRIALS: table.to_csv(index=False).encode()})
        return table


def _goals(experiment: Experiment, keys: TuneKeys) -> tuple[dict[str, Metric], list[Key]]:
    """Return all metrics and the goals; raise InputError for a goal that is unknown or has no direction."""
    document = experiment.document
    is_list = isinstance(document.data["tune"]["goal"], list)
    for number, text in enumerate(keys.goal):
        goal_of(experiment, text, (), document.where(("tune", "goal", number) if is_list else ("tune", "goal")))
    known, names = experiment_metrics(experiment, named=keys.goal, where=document.where(("tune", "goal")))
    return known, [(name, part) for name, _, part in (text.partition(".") for text in names)]


def _broken_limit(trial: Trial) -> str:
    if not isinstance(trial.gap, Breach):
        return ""
    return f"{trial.gap.key}: {trial.gap.evidence}"


def _extremes(keys: TuneKeys) -> list[dict[str, Any]]:
    """Values such that every argument has its least, its greatest and each of its choices once."""
    ends = {name: one.choices or (one.low, one.high) for name, one in keys.arguments.items()}
    longest = max(map(len, ends.values()))
    return [{name: values[min(i, len(values) - 1)] for name, values in ends.items()} for i in range(longest)]


def _samples(plan: Plan) -> set[tuple[str, str]]:
    """Identify the jobs that a plan measures: by their arrivals and by the seed, which may select a window of them."""
    selected = {spec.run_id for spec in plan.selected}
    return {(run.spec.group, cell[SEED]) for run in plan.runs if run.spec.run_id in selected for cell in run.cells}


def _runs_on_training_trace(evaluation: Plan, training: Plan) -> list[PlannedRun]:
    """List the runs that could give a verdict on a recorded trace of which the search has seen some jobs."""
    is_seen = _sharing_jobs_with(training.selected)

    def gives_verdict(spec: RunSpec) -> bool:
        replicate = spec.config.get("replicate", {})
        is_drawn_from_trace = "resampled" in replicate or "redrawn" in replicate
        return is_drawn_from_trace or replicate.get("kind") in (PERIOD, SEPARATE_PERIOD, CELL)

    return [run for run in evaluation.runs if gives_verdict(run.spec) and is_seen(_undrawn(run.spec))]


def _repeats_a_timed_replay(evaluation: Plan, training: Plan) -> bool:
    """Return whether a trace that is evaluated whole has jobs that the search replayed in the same order."""
    timed = [spec for spec in training.selected if spec.trace["mode"] != "inflate"]
    whole = [spec for spec in evaluation.selected if spec.config.get("replicate", {}).get("kind") in (None, WARMED_UP)]
    if {*map(_arrivals, timed)} & {*map(_arrivals, whole)}:
        return True
    is_seen = _sharing_jobs_with(timed)
    return any(is_seen(_undrawn(spec)) for spec in whole)


def _sharing_jobs_with(training: Iterable[RunSpec]) -> Callable[[_EditedTrace], bool]:
    """Return a test of whether a trace has jobs of these runs. It builds each trace once, and only if needed."""
    trained_on = {_undrawn(spec) for spec in training}

    @cache
    def jobs_of(trace: _EditedTrace) -> pd.DataFrame:
        return arriving_jobs(build_trace(*trace))

    @cache
    def is_seen(trace: _EditedTrace) -> bool:
        return any(share_jobs(jobs_of(trace), jobs_of(other)) for other in trained_on)

    return is_seen


class _EditedTrace(NamedTuple):
    source: str
    edits: str
    data: Path | None


def _undrawn(spec: RunSpec) -> _EditedTrace:
    """Return the trace that a run's workload is drawn from."""
    edits = json.loads(spec.trace_edits or "{}")
    kept = {key: value for key, value in edits.items() if key not in ("draw", "resample", "blocks")}
    return _EditedTrace(spec.trace_source, json.dumps(kept), spec.data)


def _arrivals(spec: Any) -> str:
    return str((spec.trace["content_hash"], spec.config["replay"]))


def _goal_name(goal: Key) -> str:
    return ".".join(filter(None, goal))


def _name(number: int) -> str:
    return f"trial-{number:03}"


def _format_values(values: Mapping[str, Any]) -> str:
    return ", ".join(f"{name}={value}" for name, value in values.items())


def _unlisted_trials(folder: Path) -> list[Path]:
    return [folder / TRIALS] if starts_with(folder / TRIALS, b"trial,") else []
