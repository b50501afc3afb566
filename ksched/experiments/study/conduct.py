"""Conduct a study from its first replays to its exports. Commands, ``evaluate`` and ``run_experiment`` all do so."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any

from ksched.common.nouns import count
from ksched.common.plugin_warnings import is_about_plugin
from ksched.common.stored_notes import run_warnings
from ksched.experiments.executors import PROCESSES, default_jobs, make_executor
from ksched.experiments.file import SEED, Experiment
from ksched.experiments.plan import Plan
from ksched.experiments.repetitions import EarlierRuns
from ksched.experiments.study.facts import Message
from ksched.experiments.study.planner import StudyPlanner, run_in_scratch
from ksched.experiments.study.running import run_plan, write_divergences
from ksched.experiments.sweep import Sweep
from ksched.question import WAITS
from ksched.traces.replicates import RECORDED_SEED

if TYPE_CHECKING:
    from ksched.report.data.results import RunTables

RunPlan = Callable[[Plan], Sweep]
_LONG_WAIT_S = 1800


def conduct(
    planner: StudyPlanner,
    directory: Path | None,
    *,
    only: Iterable[str] = (),
    in_batches: Callable[[RunPlan, Plan], Sweep] | None = None,
    before_runs: Callable[[Plan], object] = lambda plan: None,
    jobs: int | None = None,
    executor: str = PROCESSES,
    find_divergences: bool = True,
    **options: Any,
) -> Sweep:
    """Settle a study, make its runs and their follow-ups on one pool of workers, and write its exports.

    Args:
        planner: The study.
        directory: The result directory; None for one that lasts until Python exits.
        only: Run selectors. With any, no first replay is made, and those in the directory are used.
        in_batches: Makes the runs of the settled plan, if it may stop before the last seed.
        before_runs: Gets the settled plan.
        jobs: The number of worker processes, as for :func:`make_executor`.
        executor: "processes" or "dask://HOST:PORT".
        find_divergences: Whether to update ``divergence.json`` in the ``directory``.
        **options: Those of :func:`run_plan`.
    """
    planner.check_limits()
    only = tuple(only)
    if not only and in_batches is None:
        options["outlook"] = planner.outlook
    with make_executor(executor, jobs) as workers:
        run = _runner(planner, directory, {**options, "workers": workers})
        run_aside = partial(run, with_notes=False, events=None)
        if not only:
            run_early = partial(run_aside, is_last=False)
            planner.settle_runs(run_early, directory)
            _try_requests(planner, run_early, jobs or default_jobs())
            _preview(planner, run_early)
        elif directory is not None:
            planner.recall(directory)
        plan = planner.plan(only)
        before_runs(plan)
        sweep = run(plan) if in_batches is None else in_batches(run, plan)
        sweep = planner.finish(sweep, run_aside)
    # The workers have exited, so their memory is free for the analysis.
    if find_divergences and directory is not None:
        write_divergences(sweep, jobs)
    if plan.experiment.exports and (sweep.result.done or sweep.result.kept):
        from ksched.report.export.load_curves import write_exports

        write_exports(sweep.directory)
    return sweep


def _runner(planner: StudyPlanner, directory: Path | None, options: dict[str, Any]) -> Callable[..., Sweep]:
    """Return the function that runs a plan, after it has said why finished runs are repeated."""
    if directory is None:
        return partial(run_in_scratch, **options)
    earlier = EarlierRuns(directory)

    def run(plan: Plan, **changed_options: Any) -> Sweep:
        planner.send(earlier.changes(plan))
        return run_plan(plan, directory, **options | changed_options)

    return run


def _try_requests(planner: StudyPlanner, run: RunPlan, workers: int) -> None:
    """Replay the baseline and the policies that set requests once, and send what they saved and risked.

    A policy that could not act is thus reported before the other runs.
    """
    study = planner.study
    if study is None or not (study.sizers and study.question.metrics) or planner.notify is None:
        return
    if study.baseline.label in study.sizers:  # there is nothing to compare it with
        return
    from ksched.experiments.study.first_replays import describe_first_saving, first_replays

    plan = planner.plan()
    seeds = plan.experiment.axis_values[SEED]
    if len(seeds) == 1:
        return
    policies = (study.baseline.label, *study.sizers)
    planner.outlook.shows_values = False
    replays = first_replays(plan, planner.counting(run), {"policy": policies})
    for replay in replays:
        planner.send(record for record in run_warnings(replay.run.facts) if is_about_plugin(record))
    if not _any_is_new(planner, replays) or len(replays) != len(policies):
        return
    name, _, part = study.question.metrics[0].partition(".")
    replays.sort(key=lambda replay: policies.index(replay.run.axes["policy"]))
    planner.send([describe_first_saving(replays, planner.named_metrics().known[name], part)])
    # The other runs are taken to be like these. The patches of each policy are replayed too.
    later_runs = len(plan.due) - len(replays) + len(study.sizers) * len(seeds)
    pace_s = planner.replay_s / max(workers, len(planner.run_ids))
    planner.send(_long_wait(planner.given, later_runs, later_runs * pace_s))


def _any_is_new(planner: StudyPlanner, replays: Iterable[RunTables]) -> bool:
    """Return whether the study has just made one of some replays, instead of finding them all stored."""
    return any(replay.run.run_id in planner.run_ids for replay in replays)


def _long_wait(given: Experiment, runs: int, seconds: float) -> list[Message]:
    """Name the ways to an earlier answer, if it will take long."""
    from ksched.experiments.study.flags import advice

    if seconds < _LONG_WAIT_S:
        return []
    once = advice(given, "--draws 0", "replicates: {draws: 0}")
    no_rival = advice(given, "--rival none", "rivals: []")
    wait = (
        f"at this pace, the other {runs} replays take about {seconds / 60:.0f} min, and Ctrl-C keeps the finished ones"
    )
    return [f"{wait}; {once} and {no_rival} need fewer, and --executor dask://HOST:PORT uses more machines"]


def _preview(planner: StudyPlanner, run: RunPlan) -> None:
    """Replay the trace itself under every policy, and send its values before the runs that only test them."""
    study = planner.study
    if study is None or not study.question.metrics or study.question.topic is WAITS:
        return
    if study.sizers or planner.given.defaults != "auto" or planner.notify is None:
        return
    from ksched.experiments.study.first_replays import describe_values, first_replays

    plan = planner.plan()
    first_seed, *other_seeds = plan.experiment.axis_values[SEED]
    if first_seed != str(RECORDED_SEED) or not other_seeds:
        return
    name, _, part = study.question.metrics[0].partition(".")
    replays = first_replays(plan, planner.counting(run), {})
    if not _any_is_new(planner, replays) or len(replays) > len(plan.experiment.axis_values["policy"]):
        return
    if values := describe_values(replays, planner.named_metrics().known[name], part):
        planner.outlook.shows_values = False
        kind = plan.selected[0].config.get("replicate", {}).get("kind", "seed")
        planner.send([f"{values}; testing that over {count(len(other_seeds), kind)}"])
