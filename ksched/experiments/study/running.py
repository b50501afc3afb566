"""Run a plan, and store what a report needs besides the runs: each policy's description and first divergence."""

from __future__ import annotations

import math
from dataclasses import replace
from functools import partial
from pathlib import Path

from ksched.common.result_directory.layout import ResultDirectory
from ksched.errors import InputError
from ksched.experiments.executors import Executor, ThisProcess, default_jobs, worthwhile_jobs
from ksched.experiments.file import SEED
from ksched.experiments.inspection.policy_ideas import write_policy_ideas
from ksched.experiments.plan import Plan
from ksched.experiments.progress import ConsoleWatcher, Outlook, show_import_notes
from ksched.experiments.runner import run_all
from ksched.experiments.sweep import Sweep, default_output, opened_store, sweep_watcher
from ksched.runs.simulation import simulate


def run_plan(
    plan: Plan,
    output: Path | str | None = None,
    *,
    workers: Executor | None = None,
    progress: bool = True,
    profile_plugins: bool = False,
    events: Path | None = None,
    cache: Path | None = None,
    with_notes: bool = True,
    outlook: Outlook | None = None,
    is_last: bool = True,
) -> Sweep:
    """Run what a plan selects, on the caller's ``workers`` or else in this process; see :func:`run_experiment`.

    ``events`` is a file for the log of the run's events (:mod:`ksched.sim.event_log`); with several runs it becomes a
    folder with one for each. ``cache`` is a folder of finished runs that is shared with other result directories.
    Without ``with_notes``, the caller prints the notes of the traces and the warnings of the runs itself. With an
    ``outlook``, the progress is that of the comparison to which the plan belongs. Unless it ``is_last``, a later sweep
    updates ``tables/`` and the descriptions.
    """
    if events is not None and len(plan.selected) == 1:  # the file has room for one log
        plan = replace(plan, places_again=False)
    root = Path(output) if output is not None else default_output(plan.experiment.name)
    if progress and with_notes:
        show_import_notes(plan)
    work = partial(simulate, profile_plugins=profile_plugins, events=events)
    opened = opened_store(plan, root, cache, is_last=is_last)
    with opened as store, sweep_watcher(len(plan.due), progress, with_notes) as watcher:
        if outlook is not None and isinstance(watcher, ConsoleWatcher):
            watcher.follow(outlook, plan, store.root)
        if events is not None and len(plan.due) > 1:
            _make_folder(events)
        result = run_all(plan.due, store, work, workers or ThisProcess(), watcher)
    if is_last:
        write_policy_ideas(store, plan.selected)
    return Sweep(store.root, plan, result)


def write_divergences(sweep: Sweep, jobs: int | None) -> None:
    """Update ``divergence.json``, which takes a re-simulation."""
    from ksched.experiments.inspection.divergence import divergences

    divergences(sweep.directory, jobs=jobs or divergence_jobs(sweep))


def divergence_jobs(sweep: Sweep) -> int:
    """Return the number of workers for the first divergences. They replay at most the runs of the first seed."""
    plan = sweep.plan
    seconds = ResultDirectory(sweep.directory).timing(plan.selected[0].run_id).get("wall_s", 0.0)
    runs = math.ceil(len(plan.selected) / len(plan.experiment.axis_values[SEED]))
    return worthwhile_jobs(runs, seconds, default_jobs())


def _make_folder(events: Path) -> None:
    try:
        events.mkdir(parents=True, exist_ok=True)
    except OSError as error:
        raise InputError(
            f"cannot create the folder for the event logs: {error.strerror}",
            where=str(events),
            hint="name a new one, or select one run with --only",
        ) from error
