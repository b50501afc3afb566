"""``ksched run``, ``compare`` and ``tune``: experiments from the command line."""

from __future__ import annotations

import math
import sys
import time
from collections.abc import Callable, Iterable, Iterator
from contextlib import AbstractContextManager, contextmanager
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any

import typer

from ksched.cli.options import DataFolder, Verbose
from ksched.cli.plugins import own_plugins, warn_of_plugin
from ksched.cli.prices import Prices, parse_prices
from ksched.cli.table_options import TableOptions, with_table_flags
from ksched.common.garbage import lasting_objects
from ksched.common.nouns import count
from ksched.common.terminal import Console, plain_table, print_table, same_in_all
from ksched.common.warning_record import CALL_READING, warning_line
from ksched.errors import InputError, short_path

if TYPE_CHECKING:
    from ksched.experiments.plan import Plan
    from ksched.experiments.study.facts import Purpose
    from ksched.experiments.study.flags import TraceStudy
    from ksched.experiments.study.planner import StudyPlanner
    from ksched.experiments.sweep import Sweep
    from ksched.report.analysis.precision import PrecisionTarget

console = Console(stderr=True)
out = Console()

_SHOWN_RUNS = 200
"""The most rows of a plan to print; the rest are only counted."""

ExperimentFile = Annotated[Path, typer.Argument(help="An experiment file, or the folder with its experiment.yaml.")]
Output = Annotated[
    Path | None, typer.Option("-o", "--output", help="Result directory.", show_default="results/<experiment's name>")
]
Only = Annotated[
    list[str] | None,
    typer.Option(metavar="AXIS=VALUE", help="Run only this value of an axis; repeat to add values or axes."),
]
Jobs = Annotated[
    int | None,
    typer.Option(
        "-j", "--jobs", min=1, help="Number of worker processes.", show_default="one per CPU, if that is faster"
    ),
]
ExecutorName = Annotated[
    str, typer.Option("--executor", metavar="processes|dask://HOST:PORT", help="Where runs are computed.")
]
ProfilePlugins = Annotated[
    bool, typer.Option("--profile-plugins", help="Measure the time of every plugin and what the caches save.")
]
Events = Annotated[
    Path | None,
    typer.Option(
        metavar="FILE",
        envvar="KSCHED_EVENTS",
        help="Log every event of the simulation, to find where two versions of ksched diverge "
        "(python -m ksched.sim.event_log A B). With several runs a folder with one file for each.",
    ),
]
DryRun = Annotated[bool, typer.Option("--dry-run", help="Show the runs and what ksched chose, and run nothing.")]
Yes = Annotated[bool, typer.Option("--yes", help="Skip the confirmation for large experiments.")]
Figures = Annotated[
    bool | None,
    typer.Option(
        "--figures/--no-figures",
        help="Also write the figures as SVG and PDF files, and every workload's details.",
        show_default="the experiment's key figures",
    ),
]
Draws = Annotated[
    int | None,
    typer.Option(
        min=0,
        help="For a trace: how many workloads to draw from it, or orders if it has no arrival times. "
        "0 replays it once, without a significance test.",
        show_default="periods if they suffice, otherwise 12",
    ),
]
Policies = Annotated[
    list[str] | None,
    typer.Option(
        metavar="NAME",
        help="For a trace: a policy to study, such as mine.py, mine.py:Class or backfill+best-fit. It is compared "
        "with a baseline and a rival. May be repeated.",
    ),
]
Arguments = Annotated[
    list[str] | None,
    typer.Option(
        metavar="NAME=VALUES",
        help="With --policy: set an argument of its plugin, as in memory=0.3, or sweep it: memory=0,0.3,3. "
        "Also takes a score's weight=1,5 and decision_time=5ms,1s. May be repeated.",
    ),
]
Rivals = Annotated[
    list[str] | None,
    typer.Option(
        metavar="NAME",
        help="With --policy: the policy to beat, named in the same way, or none. May be repeated.",
        show_default="the best built-in policy, and the usual one",
    ),
]
Metrics = Annotated[
    list[str] | None,
    typer.Option(
        metavar="NAME",
        help="For a trace: the metric to test, such as job_wait_p99, imbalance_mean.cpu or mine.py:function. May be "
        "repeated; the first decides who wins.",
        show_default="what suits the policy and the trace: carbon, energy, missed deadlines or JCT if the policy reads "
        "their inputs; otherwise usually mean job wait, or node-hours if nearly no job waits",
    ),
]
Loads = Annotated[
    list[str] | None,
    typer.Option(metavar="FACTOR", help="For a trace: multiply its arrival rate. Several, as in 0.8,1,1.2, are swept."),
]
BySize = Annotated[
    bool,
    typer.Option(
        "--by-size",
        help="For several job tables: plot against their number of jobs. Tables of equal size are replicates.",
    ),
]
Quotas = Annotated[
    list[str] | None,
    typer.Option(
        metavar="CHANGES",
        help="For a cluster's history: other nominal quotas of its ClusterQueues, such as "
        "research:gpu=24,production:gpu=8. They are compared with the recorded ones. May be repeated.",
    ),
]
Autoscale = Annotated[
    bool,
    typer.Option(
        "--autoscale",
        help="For a trace: make each pool a node group under an autoscaler, and compare the nodes that are paid for. "
        "A history that shows an autoscaler keeps its groups and their sizes.",
    ),
]
Baseline = Annotated[
    str | None,
    typer.Option(
        metavar="NAME",
        help="For a trace: the policy to compare with, such as the profile that your cluster runs.",
        show_default="the default profile; MostAllocated if a job table's primary metric is nodes in use or energy",
    ),
]
Calls = Annotated[
    Path | None,
    typer.Option(
        metavar="FILE",
        help="For a trace: a table of the calls between its services, with the columns caller, called (the callee), "
        "and rate, count or bytes. Traffic between zones or nodes becomes the primary metric.",
    ),
]
RoundTrips = Annotated[
    Path | None,
    typer.Option(
        metavar="FILE",
        help="Round-trip times in ms between nodes, zones or regions, as columns from, to and rtt, or as a matrix. "
        "With --calls, call latency becomes the primary metric.",
    ),
]
Energy = Annotated[
    list[str] | None,
    typer.Option(
        metavar="KEY=VALUE",
        help="For a trace: set an option of the power model, such as carbon=300 (g/kWh) or price=0.2. May be repeated.",
    ),
]
Overrides = Annotated[
    list[str] | None,
    typer.Option(
        "--set",
        metavar="KEY=VALUE",
        help="Set any key of the experiment file to a YAML value, as in run_time.label=kind. May be repeated.",
    ),
]
Until = Annotated[
    str | None,
    typer.Option(
        metavar="METRIC=WIDTH",
        help="Run the seeds of the file in order, first ten, then five at a time, until the 95% CI of every "
        "policy's typical change is this narrow: 'job wait mean=5%' of the baseline's mean, or 'makespan=60' in the "
        "metric's unit. A recorded trace stops after ten draws, since more do not narrow its interval.",
    ),
]


def run(
    experiment: ExperimentFile,
    output: Output = None,
    only: Only = None,
    data: DataFolder = None,
    jobs: Jobs = None,
    executor: ExecutorName = "processes",
    profile_plugins: ProfilePlugins = False,
    events: Events = None,
    dry_run: DryRun = False,
    yes: Yes = False,
) -> None:
    """Run an experiment. Finished runs are reused; interrupted and failed runs are repeated."""
    from ksched.experiments.expand import has_one_workload
    from ksched.experiments.study.loading import purpose_of

    with _keeping_inputs_from(events):
        planner = _planner(experiment, None, data, yes, purpose_of(experiment))
        plan = _first_plan(planner, output, only, dry_run)
    if dry_run:
        _show_plan(plan, output)
        return
    options = {"jobs": jobs, "executor": executor, "profile_plugins": profile_plugins, "events": events}
    # The report of several workloads finds their first divergences on request.
    options["find_divergences"] = has_one_workload(plan.experiment)
    with _checked_and_reserved(plan, output, executor):
        sweep = _run(planner, only, output, options)
    if profile_plugins:
        print_timing(sweep)
    sweep.raise_failures()


@contextmanager
def _keeping_inputs_from(log: Path | None) -> Iterator[None]:
    """Refuse a log that would overwrite a file that is read within the block."""
    from ksched.common.ownership import OutputFile
    from ksched.framework.configure.used_files import files_read

    if log is None or not log.is_file():
        yield
        return
    with files_read() as inputs:
        yield
    OutputFile(log, inputs=inputs)


@with_table_flags
def compare(
    experiment: Annotated[
        list[Path],
        typer.Argument(
            metavar="EXPERIMENT...",
            help="An experiment file or its folder, a trace, a job table, or a cluster dump: files, folders "
            "or - for a pipe. Several job tables are replicates.",
        ),
    ],
    output: Output = None,
    only: Only = None,
    data: DataFolder = None,
    jobs: Jobs = None,
    executor: ExecutorName = "processes",
    until: Until = None,
    profile_plugins: ProfilePlugins = False,
    dry_run: DryRun = False,
    yes: Yes = False,
    figures: Figures = None,
    draws: Draws = None,
    verbose: Verbose = False,
    policy: Policies = None,
    load: Loads = None,
    quota: Quotas = None,
    autoscale: Autoscale = False,
    rival: Rivals = None,
    metric: Metrics = None,
    price: Prices = None,
    baseline: Baseline = None,
    arg: Arguments = None,
    calls: Calls = None,
    round_trips: RoundTrips = None,
    energy: Energy = None,
    overrides: Overrides = None,
    by_size: BySize = False,
    *,
    reading: TableOptions,
) -> None:
    """Compare policies in an experiment, on a trace or on a job table. Print a summary and write an HTML report."""
    with lasting_objects():
        from ksched.cli.compare_input import compared_input
        from ksched.cli.report import report_if_changed
        from ksched.common.result_directory.layout import SEPARATE_PERIOD
        from ksched.experiments.evaluation.run import why_no_verdict
        from ksched.experiments.file import FILE
        from ksched.experiments.study.facts import Purpose
        from ksched.experiments.study.first_replays import has_periods
        from ksched.experiments.study.flags import TraceStudy
        from ksched.experiments.study.metrics import experiment_metrics, require_values
        from ksched.experiments.study.overrides import parse_overrides
        from ksched.experiments.study.running import divergence_jobs
        from ksched.report.analysis.precision import parse_target

    study = TraceStudy(
        tuple(policy or ()),
        _parse_loads(load or ()),
        draws,
        quotas=tuple(quota or ()),
        autoscales=autoscale,
        rivals=tuple(rival or ()),
        metrics=_metric_names(metric or ()),
        prices=parse_prices(price or ()),
        baseline=baseline or "",
        arguments=tuple(arg or ()),
        calls=calls,
        round_trips=round_trips,
        energy=tuple(energy or ()),
        overrides=parse_overrides(overrides or ()),
        by_size=by_size,
    )
    given = compared_input(experiment, reading, study, output, data, dry_run=dry_run, verbose=verbose)
    with given as (path, study):
        planner = _planner(path, study, data, yes, Purpose.VERDICT if until is None else Purpose.PRECISION)
        plan = _first_plan(planner, output, only, dry_run)
        primary = experiment_metrics(plan.experiment)
        require_values(plan, primary, plan.experiment.document.where(("primary",)))
        target = parse_target(until, primary.known) if until is not None else None
        if target is not None and (has_periods(plan) or has_periods(plan, SEPARATE_PERIOD)):
            hint = "leave it out, or use `replicates: {draws: N}`"
            raise InputError("the periods cover the whole trace, so there are none to add", where="--until", hint=hint)
        if not only and (obstacle := why_no_verdict(plan, primary)):
            _warn(obstacle)
        if dry_run or not verbose:  # a verbose run prints all notes
            _print_readings(plan, output)
        if dry_run:
            _show_plan(plan, output)
            return
        options = {"jobs": jobs, "executor": executor, "profile_plugins": profile_plugins, "with_notes": verbose}
        with _checked_and_reserved(plan, output, executor):
            with _reporting_if_interrupted(plan, output):
                sweep = _run(planner, only, output, options | {"find_divergences": False}, target)
            if sweep.result.done or sweep.result.kept:
                figures = (plan.experiment.figures or None) if figures is None else figures
                jobs = jobs or divergence_jobs(sweep)
                report_if_changed(sweep, figures=figures, jobs=jobs, verbose=verbose)
    if policy or load or quota or autoscale or metric or price or baseline or calls or study.overrides:
        out.print(f"experiment, to copy and edit: {sweep.directory / FILE}", highlight=False, soft_wrap=True)
    if profile_plugins:
        print_timing(sweep)
    sweep.raise_failures()


@contextmanager
def _reporting_if_interrupted(plan: Plan, output: Path | None) -> Iterator[None]:
    """After Ctrl-C, report the runs that have finished."""
    from ksched.cli.report import report_unfinished
    from ksched.experiments.sweep import default_output

    try:
        yield
    except (typer.Exit, KeyboardInterrupt):
        report_unfinished(output or default_output(plan.experiment.name))
        raise


def _metric_names(texts: Iterable[str]) -> tuple[str, ...]:
    """Resolve the metrics for an experiment file, in which a reference has to work from any folder."""
    from ksched.report.analysis.primary import is_reference, resolve_metrics
    from ksched.runs.policies.names import absolute_reference

    names = []
    for text in texts:
        (name,) = resolve_metrics((), [text], where=lambda key: "--metric").names
        names.append(absolute_reference(text) if is_reference(text) else name)
    return tuple(dict.fromkeys(names))


def _parse_loads(texts: Iterable[str]) -> tuple[float, ...]:
    loads = set()
    for text in (part for given in texts for part in given.split(",")):
        try:
            load = float(text)
        except ValueError:
            load = math.nan
        if not 0 < load < math.inf:
            hint = "write a multiple of the trace's arrival rate, such as 1.5, or several: 0.8,1,1.2"
            raise InputError(f"{text!r} is not a positive number", where="--load", hint=hint)
        loads.add(load)
    return tuple(sorted(loads))


def _planner(path: Path, study: TraceStudy | None, data: Path | None, yes: bool, purpose: Purpose) -> StudyPlanner:
    from ksched.experiments.expand import count_cells
    from ksched.experiments.plan import MANY_CELLS
    from ksched.experiments.study.loading import given_experiment
    from ksched.experiments.study.planner import StudyPlanner
    from ksched.experiments.worker_process import start_small

    start_small()
    experiment = given_experiment(path, study, data)
    cells = count_cells(experiment)
    if cells > MANY_CELLS and not yes and sys.stdin.isatty():
        yes = typer.confirm(f"The axes multiply to {cells:,} runs. Continue?", abort=True)
    return StudyPlanner(experiment, data=data, purpose=purpose, many=yes, notify=_inform)


def _first_plan(planner: StudyPlanner, output: Path | None, only: list[str] | None, dry_run: bool) -> Plan:
    """Plan before any run. A command that makes no first replays takes the facts from those that are stored."""
    from ksched.experiments.sweep import default_output

    with console.status("reading the experiment and its traces"):
        if only or dry_run:
            planner.recall(output or default_output(planner.experiment.name))
        plan = planner.plan(only or ())
    if (only or dry_run) and planner.needs_first_replays:
        _inform(f"the automatic defaults may change once a first replay has shown {planner.open_facts[0].value}")
    return plan


@contextmanager
def exiting_on_interrupt() -> Iterator[None]:
    """On Ctrl-C during a sweep, print how to resume and exit with code 130."""
    from ksched.experiments.runner import Interrupted

    try:
        yield
    except Interrupted as stopped:
        console.print(str(stopped))
        raise typer.Exit(130) from None


def _checked_and_reserved(plan: Plan, output: Path | None, executor: str) -> AbstractContextManager[None]:
    """Check the executor and the user's plugins, and only then make and reserve the result directory."""
    from ksched.common.result_directory.layout import ResultDirectory
    from ksched.experiments.executors import make_executor
    from ksched.experiments.sweep import default_output, reserved_for
    from ksched.framework.configure.private_copy import own_copy

    # Violations may be deliberate, so only a plugin that hangs stops the experiment.
    with own_copy(is_one_policy=False):
        for plugin, args in own_plugins(plan, ResultDirectory(output or default_output(plan.experiment.name))):
            warn_of_plugin(plugin, args, console)
    with make_executor(executor, jobs=1):
        return reserved_for(plan, output)


def _run(
    planner: StudyPlanner,
    only: list[str] | None,
    output: Path | None,
    options: dict[str, Any],
    target: PrecisionTarget | None = None,
) -> Sweep:
    """Settle a study, run it with the ``options`` of conduct, and print how many runs were made."""
    from ksched.experiments.study.conduct import conduct
    from ksched.experiments.sweep import default_output

    directory = output or default_output(planner.experiment.name)
    in_batches = None if target is None else partial(_until, target)
    started = time.monotonic()
    with exiting_on_interrupt():
        sweep = conduct(planner, directory, only=only or (), in_batches=in_batches, **options)
    result = sweep.result
    console.print(
        f"{count(len(result.done), 'run')} done in {time.monotonic() - started:.1f} s, {len(result.kept)} kept, "
        f"{len(result.failed)} failed; results are in {short_path(sweep.directory)}"
    )
    return sweep


def _print_readings(plan: Plan, output: Path | None) -> None:
    """Say how the calls and the tables of an experiment file were read, before any time is spent on a wrong column."""
    from ksched.common.readings import print_readings, stored_readings
    from ksched.common.result_directory.layout import ResultDirectory
    from ksched.experiments.sweep import default_output

    stored = ResultDirectory(output or default_output(plan.experiment.name)).plan()
    print_readings((one for imported in plan.imports.values() for one in imported.readings), stored_readings(stored))
    records = (record for imported in plan.imports.values() for record in imported.records)
    for record in dict.fromkeys(records):
        if record.kind == CALL_READING:
            _inform(record)


def _warn(text: str) -> None:
    console.print(warning_line(text), highlight=False, markup=False, soft_wrap=True)


def _inform(message: object) -> None:
    console.print(str(message), highlight=False, markup=False, soft_wrap=True)


def _until(target: PrecisionTarget, run_one: Callable[[Plan], Sweep], plan: Plan) -> Sweep:
    """Run batches of seeds until the intervals are narrow enough."""
    from ksched.experiments.file import SEED
    from ksched.experiments.sweep import run_in_batches
    from ksched.report.analysis.precision import judge

    selected = {spec.run_id for spec in plan.selected}
    total = len({cell[SEED] for run in plan.runs if run.spec.run_id in selected for cell in run.cells})
    return run_in_batches(plan, run_one, lambda directory, seeds: judge(directory, target, seeds, total).enough)


def _show_plan(plan: Plan, output: Path | None) -> None:
    from ksched.common.result_directory.layout import ResultDirectory
    from ksched.experiments.reuse import current_state
    from ksched.experiments.sweep import default_output

    directory = ResultDirectory(output or default_output(plan.experiment.name))
    states = [current_state(spec, directory) for spec in plan.due]
    axes = list(dict.fromkeys([*plan.experiment.axes, *plan.due[-1].axes]))
    rows = [
        # A run has no value for an axis that does not affect it.
        [spec.run_id, *(spec.axes.get(axis, "any" if axis in plan.experiment.axes else "") for axis in axes), state]
        for spec, state in list(zip(plan.due, states, strict=True))[:_SHOWN_RUNS]
    ]
    header = ["run", *axes, "state"]
    print_table(out, header, rows, dispensable=[name for name in same_in_all(header, rows) if name in axes])
    if len(states) > _SHOWN_RUNS:
        out.print(f"... and {len(states) - _SHOWN_RUNS:,} more")
    if choices := [*plan.experiment.choices, *plan.choices]:
        out.print("\nksched chose these keys. Set one to change it:")
        for choice in choices:
            out.print(f"  {choice}", highlight=False, markup=False, soft_wrap=True)
    finished = states.count("done")
    console.print(f"{count(len(states), 'run')}, {finished} of them finished in {short_path(directory.root)}")


_SHOWN_PLUGINS = 20


def print_timing(sweep: Sweep) -> None:
    """Print each plugin's time, summed over the runs of this invocation."""
    from ksched.experiments.inspection.timing import per_plugin, timing

    console = Console(highlight=False)
    if not sweep.result.done:
        console.print("\nNo plugin was timed because all runs were reused; choose a new -o DIR.")
        return
    times = timing(sweep.directory)
    times = times[times["run_id"].isin(sweep.result.done)]
    rows = per_plugin(times)
    total = float(rows["seconds"].sum())
    table = plain_table("plugin", "point", numbers=("seconds", "share", "calls", "us/call", "rows", "reused"))
    for row in rows.head(_SHOWN_PLUGINS).to_dict("records"):
        table.add_row(*_timing_cells(row, total))
    console.print(f"\nPlugin timing, {count(times['run_id'].nunique(), 'run')}, {total:.3g} s in total")
    console.print(table)
    if len(rows) > _SHOWN_PLUGINS:
        console.print(f"... and {len(rows) - _SHOWN_PLUGINS} more: ksched.timing({str(sweep.directory)!r})")


def _timing_cells(row: dict[Any, Any], total: float) -> tuple[str, ...]:
    seconds, calls = float(row["seconds"]), int(row["calls"])
    return (
        str(row["plugin"]),
        str(row["point"]),
        f"{seconds:.3f}",
        f"{seconds / total:.1%}" if total else "",
        f"{calls:,}",
        f"{1e6 * seconds / calls:.1f}" if calls else "",
        f"{int(row['rows']):,}" if row["rows"] else "",
        f"{row['reused']:.1%}" if row["reused"] == row["reused"] else "",
    )


def tune(
    experiment: ExperimentFile,
    output: Output = None,
    trials: Annotated[int | None, typer.Option(min=1, help="Number of trials.", show_default="from the file")] = None,
    data: DataFolder = None,
    jobs: Jobs = None,
    executor: ExecutorName = "processes",
) -> None:
    """Tune a policy's arguments on training seeds or traces, and evaluate the best on held-out ones."""
    from ksched.cli.report import report
    from ksched.common.documents.yaml_dialect import dump
    from ksched.experiments.tuning import tune as search
    from ksched.experiments.worker_process import start_small

    start_small()
    with exiting_on_interrupt():
        tuned = search(
            experiment,
            output,
            trials=trials,
            data=data,
            jobs=jobs,
            executor=executor,
            progress=lambda progress: console.print(str(progress), highlight=False),
        )
    for warning in tuned.remarks:
        console.print(warning_line(warning), highlight=False)
    report(tuned.sweep.directory)
    typer.echo(f"all trials: {short_path(tuned.search)}/trials.csv\n\n{dump([tuned.policies])}", nl=False)
