"""Run the plan of an experiment, and store its results."""

from __future__ import annotations

import json
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, contextmanager, nullcontext
from dataclasses import dataclass, replace
from pathlib import Path
from typing import TYPE_CHECKING

import ksched
from ksched.common.encoding import printable
from ksched.common.warning_record import print_warning
from ksched.errors import InputError, short_path
from ksched.experiments.executors import PROCESSES, Executor, default_jobs, make_executor
from ksched.experiments.file import SEED
from ksched.experiments.identity import canonical_json, sha256
from ksched.experiments.plan import Plan, describe_run
from ksched.experiments.progress import ConsoleWatcher
from ksched.experiments.runner import SweepResult, Watcher, run_all
from ksched.experiments.store import ResultStore, cache_run, link_run, pretty_json, update_dataset
from ksched.runs.simulation import simulate

if TYPE_CHECKING:
    import pandas as pd

    from ksched.report.data.results import Results

FIRST = 10
"""The size of the first batch of seeds. Fewer would stop by chance too often (ksched.report.statistics.power)."""
STEP = 5
"""Seeds of every further batch."""


@dataclass(frozen=True, repr=False)
class Sweep:
    """The result of :func:`run_experiment`: its directory, its plan and each run's outcome.

    ``sweep.table("pods")`` is a result table of all runs, ``sweep.results`` what :func:`ksched.open_results` opens.
    """

    directory: Path
    plan: Plan
    result: SweepResult

    def __repr__(self) -> str:
        return printable(f"<Sweep: {self.result}; results are in {self.directory}>")

    @property
    def results(self) -> Results:
        """The finished runs of the result directory, opened for reading."""
        return ksched.open_results(self.directory)

    def own_results(self) -> Results:
        """Open the results. Raise InputError if another comparison has since put its plan into the directory."""
        results = self.results
        own = json.loads(pretty_json(self.plan.to_json()))
        if any(results.plan.get(key) != own.get(key) for key in ("runs", "baseline", "focus")):
            raise InputError(
                "another comparison has taken over this directory",
                where=short_path(self.directory),
                hint="repeat the command, which reuses its finished runs, or give each its own directory with -o DIR",
            )
        return results

    def table(self, name: str, columns: Sequence[str] | None = None, **where: str) -> pd.DataFrame:
        """A result table (pods, nodes, decisions, samples, events) of all finished runs, with the axes as columns.

        ``where`` keeps runs by axis value: ``sweep.table("pods", policy="best-fit")``.
        """
        return self.results.table(name, columns, **where)

    def raise_failures(self) -> None:
        """Raise InputError with the first failure, if any run failed."""
        failed = self.result.failed
        if not failed:
            return
        run_id, message = next(iter(failed.items()))
        label = describe_run(next(spec.axes for spec in self.plan.due if spec.run_id == run_id))
        raise InputError(
            f"{len(failed)} of {len(self.plan.due)} runs failed; the first ({label}): {message}",
            hint=f"its traceback: {short_path(self.directory)}/runs/{run_id}.failed/traceback.txt; repeat the command "
            "to retry failed runs",
        )


def default_output(name: str) -> Path:
    """Return the default result directory."""
    return Path("results") / name


def warn_of_private_changes(sweep: Sweep) -> None:
    """Tell a script that the variables of a plugin's module lack what the runs have collected in them."""
    store = ResultStore(sweep.directory)
    finished = [spec.run_id for spec in sweep.plan.selected if spec.run_id not in sweep.result.failed]
    records = (record for run_id in finished for record in store.facts(run_id).get("records", ()))
    for text in sorted({record["text"] for record in records if record["kind"] == "private-change"}):
        print_warning("private-change", text)


def run_plans(
    plans: Mapping[Path, Plan],
    *,
    jobs: int | None,
    progress: bool,
    cache: Path | None,
    time_limit_s: float | None = None,
) -> list[Sweep]:
    """Run several plans, by result directory, on the same workers. Raise InputError after the first with a failure."""
    total = sum(len(plan.selected) for plan in plans.values())
    jobs = jobs or default_jobs()
    with make_executor(PROCESSES, jobs, time_limit_s) as workers, sweep_watcher(total, progress) as watcher:
        return [run_on(workers, plan, root, watcher, cache) for root, plan in plans.items()]


def run_on(
    workers: Executor,
    plan: Plan,
    root: Path,
    watcher: Watcher | None = None,
    cache: Path | None = None,
) -> Sweep:
    """Run a plan on workers that are open already. Raise InputError if a run fails."""
    with opened_store(plan, root, cache) as store:
        result = run_all(plan.selected, store, simulate, workers, watcher)
    sweep = Sweep(store.root, plan, result)
    sweep.raise_failures()
    return sweep


def reserved_for(plan: Plan, output: Path | str | None) -> AbstractContextManager[None]:
    """Keep other experiments out of a result directory, which would replace the plan. The same one may share it."""
    experiment = plan.experiment
    store = ResultStore(default_output(experiment.name) if output is None else Path(output))
    return store.reserve(experiment.name, sha256(experiment.document.text + canonical_json(plan.to_json())))


def create_store(plan: Plan, root: Path) -> ResultStore:
    """Make or reopen the result directory of a plan."""
    experiment = plan.experiment
    store = ResultStore.create(
        root,
        experiment=experiment.name,
        plan=plan.to_json(),
        source=experiment.document.text,
        source_file=experiment.path,
    )
    store.write_origin(experiment.path, plan.selected[0].data)
    # A reader opens every finished run that the plan lists, and not only those that are due.
    due = {spec.run_id for spec in plan.due}
    for run in plan.runs:
        if run.spec.run_id not in due and store.state(run.spec.run_id) == "done":
            store.relabel(run.spec)
    return store


@contextmanager
def opened_store(plan: Plan, root: Path, cache: Path | None, *, is_last: bool = True) -> Iterator[ResultStore]:
    """Prepare a result directory; afterwards index and cache its finished runs, even after an interruption."""
    store = create_store(plan, root)
    cached = {}
    if cache is not None:
        # A table with a row for every attempt must not surprise a later call that did not ask for it.
        shared = [spec.run_id for spec in plan.due if spec.decisions != "all"]
        cached = {store.run_folder(run_id): cache / run_id for run_id in shared}
    for own, copy in cached.items():
        link_run(copy, own)
    try:
        yield store
    except BaseException:
        is_last = True
        raise
    finally:
        if is_last:
            update_dataset(store)
        for own, copy in cached.items():
            cache_run(own, copy)


def sweep_watcher(total: int, progress: bool, with_warnings: bool = True) -> AbstractContextManager[Watcher]:
    """Return what shows the progress of some runs, or stays silent."""
    return ConsoleWatcher(total, with_warnings=with_warnings) if progress else nullcontext(Watcher())


def run_in_batches(plan: Plan, run: Callable[[Plan], Sweep], enough: Callable[[Path, Sequence[str]], bool]) -> Sweep:
    """Run the selected seeds in batches, in file order, until ``enough`` returns True or a batch has failures.

    ``run`` executes a plan. ``enough`` is called after each batch with the result directory and the seeds so far. It
    must depend on nothing else, so that an experiment stops at the same seed however often it is interrupted.
    """
    known = plan.experiment.axis_values[SEED]
    wanted = {spec.axes[SEED] for spec in plan.selected if SEED in spec.axes}
    seeds = [seed for seed in known if seed in wanted or not wanted]
    done: list[str] = []
    count = FIRST if wanted else len(seeds)  # one replay gives all its windows at once
    replicates = (spec.config.get("replicate") or {} for spec in plan.selected)
    count += any(one.get("resampled") and not one["index"] for one in replicates)  # the trace itself is no draw
    while True:
        # A run that does not depend on the seed belongs to every batch.
        chosen = tuple(s for s in plan.selected if SEED not in s.axes or s.axes[SEED] in seeds[:count])
        sweep = run(replace(plan, selected=chosen))
        if sweep.result.failed or enough(sweep.directory, seeds[:count]) or count >= len(seeds):
            return with_earlier_runs(sweep, done)
        done += sweep.result.done
        count += STEP


def with_earlier_runs(sweep: Sweep, earlier: Sequence[str]) -> Sweep:
    """Count the runs that ``earlier`` batches made as done, although the last one found them finished."""
    made = set(earlier)
    kept = [run_id for run_id in sweep.result.kept if run_id not in made]
    return replace(sweep, result=SweepResult([*earlier, *sweep.result.done], kept, sweep.result.failed))
