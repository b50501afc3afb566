"""Load or run the experiment that a path stands for: a file, a result directory or a trace."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING, Any

from ksched.common.foreign_code import require_consent
from ksched.common.result_directory.consent import code_named_by
from ksched.common.result_directory.layout import ResultDirectory
from ksched.common.shell import quoted
from ksched.errors import InputError
from ksched.experiments.executors import PROCESSES
from ksched.experiments.file import (
    FILE,
    Experiment,
    experiment_document,
    is_stored_experiment,
    read_experiment,
    read_experiment_file,
)
from ksched.experiments.inline import Inputs
from ksched.experiments.inspection.specs import one_cell
from ksched.experiments.plan import make_plan
from ksched.experiments.size_axis import with_size_axis
from ksched.experiments.store import ResultStore
from ksched.experiments.study.conduct import conduct
from ksched.experiments.study.facts import Purpose
from ksched.experiments.study.flags import FIRST_LINE, TraceStudy, experiment_of_trace
from ksched.experiments.study.overrides import Overridden
from ksched.experiments.study.planner import StudyPlanner, run_in_scratch, to_stderr
from ksched.experiments.sweep import Sweep, default_output, warn_of_private_changes
from ksched.experiments.workloads import Workloads
from ksched.framework.configure.plugin_modules import check_no_plugin_import
from ksched.runs.run_spec import RunSpec
from ksched.traces.known_files import is_cluster_dump, is_job_table, refuse_known_file
from ksched.traces.sources import is_known_trace

if TYPE_CHECKING:
    from ksched.experiments.inspection.session import RunSession


def load_experiment(
    path: Path | str, *, study: TraceStudy | None = None, replicate: bool | int = False, data: Path | None = None
) -> Experiment:
    """Read an experiment file, or take a trace for one that compares shipped policies on it.

    ``study`` says what to compare on a trace, which is found under ``data``. Without it, ``replicate=True`` asks
    for enough replicates of the trace for a verdict, and a number for so many draws. A file's defaults are chosen,
    which may take a few replays. Raises InputError that names file, line and dotted path of what is wrong.
    """
    if replicate is not False:
        if study is not None:
            raise InputError("'replicate' cannot be combined with 'study'", hint="use TraceStudy(draws=...)")
        study = TraceStudy(draws=None if replicate is True else replicate)
    path = Path(path)
    planner = StudyPlanner(given_experiment(path, study, data), data=data, purpose=purpose_of(path, study))
    if is_experiment_file(path, study):
        planner.settle_runs(run_in_scratch)
    return planner.experiment


def given_experiment(path: Path, study: TraceStudy | None = None, data: Path | str | None = None) -> Experiment:
    """Read the keys that the user set, in a file or as the options for a trace."""
    data = None if data is None else Path(data)
    file = path / FILE if path.is_dir() else path
    if not is_experiment_file(path, study):
        return experiment_of_trace(path, study or TraceStudy(), data) or read_experiment_file(file)
    if file.suffix not in (".yaml", ".yml"):
        refuse_known_file(file, "experiment")
        _refuse_table(file)
    document = experiment_document(file)
    for option, hint in (study or TraceStudy()).as_keys().items():
        raise InputError(f"{option} applies to a trace, not to an experiment file", where=str(file), hint=hint)
    if study is not None and study.overrides and isinstance(document.data, dict):
        document = Overridden(document, study.overrides, {})
    experiment = read_experiment(document, file)
    if not is_stored_experiment(file):
        return experiment
    if experiment.defaults is None:  # releases up to 0.16 stored an experiment with fixed defaults as it was written
        experiment = replace(experiment, defaults="fixed")
    with code_named_by(file.parent) as is_allowed:
        if not is_allowed:
            _load_all_code(experiment, data)
    return experiment


def _load_all_code(experiment: Experiment, data: Path | None) -> None:
    """Load whatever the runs and the report of an experiment would."""
    from ksched.experiments.study.metrics import experiment_metrics

    if "tune" in experiment.document.data:
        require_consent("whatever the arguments under `tune` choose")
    experiment_metrics(experiment)
    StudyPlanner(experiment, data=data).plan()


def _refuse_table(file: Path) -> None:
    if is_job_table(file):
        hint = f"run: ksched traces import {quoted(file)} -o TRACE, and give the folder TRACE instead"
        raise InputError("is a table, which has to be imported as a trace first", where=str(file), hint=hint)


def purpose_of(path: Path, study: TraceStudy | None = None) -> Purpose:
    """Return what the runs are for. Those of a trace that is only run, and not compared, need no verdict."""
    return Purpose.TABLES if study is None and not is_experiment_file(path) else Purpose.VERDICT


def is_experiment_file(path: Path, study: TraceStudy | None = None) -> bool:
    """Return whether a path names an experiment file or its folder, and not a trace.

    A result directory may have the name of a trace. Without a ``study`` it stands for its experiment. With one, it does
    so only if a user wrote the experiment, and the study asks for nothing that needs a trace.
    """
    file = path / FILE if path.is_dir() else path
    if not file.exists() or is_cluster_dump(path):
        return False
    holds_results = file.is_file() and ResultDirectory(path).plan_file.is_file()
    if study is not None and holds_results and is_known_trace(str(path)):
        return not study.as_keys() and not file.read_bytes().startswith(FIRST_LINE.encode())
    return True


def run_experiment(
    experiment: Path | str | Mapping[str, Any],
    output: Path | str | None = None,
    *,
    only: Iterable[str] = (),
    data: Path | str | None = None,
    jobs: int | None = None,
    executor: str = PROCESSES,
    many: bool = False,
    progress: bool = True,
    profile_plugins: bool = False,
) -> Sweep:
    """Execute the unfinished runs of an experiment. Scripts need no ``if __name__ == "__main__":`` guard.

    Args:
        experiment: An experiment file, or a mapping with the same keys.
        output: The result directory (default: ``results/<name>``).
        only: Run selectors of the form ``axis=value``.
        data: The folder of public traces (default: $KSCHED_DATA).
        jobs: The number of worker processes (default: one per CPU, at most one per run; 1 runs in this process).
        executor: "processes" or "dask://HOST:PORT".
        many: Whether to allow more runs than the default limit.
        progress: Whether to print progress.
        profile_plugins: Whether to time every plugin (see :func:`ksched.timing`).

    Returns:
        The sweep. Runs whose policy failed are listed in its ``result.failed``.

    Raises:
        InputError: The experiment or an argument is invalid.

    Examples:
        >>> axes = {"policy": {"default": {}, "pack": {"score": {"BestFit": 1}}}}
        >>> experiment = {"name": "example", "axes": axes, "trace": {"generate": {"nodes": 6, "pods": 40}}}
        >>> sweep = ksched.run_experiment(experiment, jobs=1, progress=False, profile_plugins=True)
        >>> len(sweep.table("jobs", policy="pack"))
        38
    """
    check_no_plugin_import()
    purpose = Purpose.VERDICT
    if isinstance(experiment, Mapping):
        name = str(experiment.get("name"))
        inputs = Inputs(ResultStore(Path(output or default_output(name))).inputs_folder(name))
        given = inputs.experiment(experiment, "ksched.run_experiment")
        jobs = inputs.usable_jobs(jobs)
    else:
        given = given_experiment(Path(experiment), data=data)
        purpose = purpose_of(Path(experiment))
    planner = StudyPlanner(given, data=data, purpose=purpose, many=many, notify=to_stderr if progress else None)
    directory = Path(output or default_output(given.name))
    sweep = conduct(
        planner, directory, only=only, jobs=jobs, executor=executor, progress=progress, profile_plugins=profile_plugins
    )
    warn_of_private_changes(sweep)
    return sweep


def start_run(
    experiment: Path | str, *, only: Iterable[str] = (), data: Path | str | None = None, **axes: Any
) -> RunSession:
    """Start one run of an experiment file without storing it.

    Args:
        experiment: The experiment file.
        only: Run selectors of the form ``axis=value``.
        data: The folder of public traces (default: $KSCHED_DATA).
        **axes: Run selectors by axis. Other axes have their first value.

    Returns:
        The session, paused before its first decision.

    Raises:
        InputError: The experiment is invalid, or an axis or value is unknown.

    Examples:
        >>> ksched.start_run("results/example/experiment.yaml", policy="pack").step().node
        't4-0'
    """
    from ksched.experiments.inspection.session import RunSession  # a sweep does without

    chosen = {axis: str(value) for axis, value in axes.items()}
    chosen |= {axis: value for axis, _, value in (text.partition("=") for text in only)}
    path = Path(experiment)
    return RunSession(plan_one_run(given_experiment(path, data=data), chosen, data, purpose_of(path)))


def plan_one_run(
    given: Experiment, axes: Mapping[str, str], data: Path | str | None, purpose: Purpose = Purpose.VERDICT
) -> RunSpec:
    """Resolve a study as a comparison would, and plan one of its runs. Other ``axes`` have their first value."""
    data = None if data is None else Path(data)
    planner = StudyPlanner(given, data=data, purpose=purpose)
    planner.settle_runs(run_in_scratch)
    workloads = Workloads(given.folder, data)
    experiment = with_size_axis(replace(planner.experiment, placed_again=False), workloads)
    return make_plan(one_cell(experiment, axes), data=data, workloads=workloads, only_draws=True).selected[0]
