"""Find a run in a result directory, read its stored tables, and find a pod in them."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from functools import cached_property
from math import inf
from pathlib import Path
from typing import Any

import pyarrow as pa
import pyarrow.compute as pc
import pyarrow.parquet as pq

from ksched.common.nouns import did_you_mean, first_of
from ksched.common.result_directory.axes import axis_values, check_axis, check_value
from ksched.common.result_directory.consent import remember_consent
from ksched.common.result_directory.layout import ResultDirectory, planned_ids
from ksched.common.shell import quoted
from ksched.errors import InputError
from ksched.experiments.file import SEED
from ksched.experiments.plan import describe_run
from ksched.runs.run_spec import RunSpec, decisions_of
from ksched.traces.replaying.specs import object_name

RowFilter = Callable[[pa.RecordBatch], pa.BooleanArray]


@dataclass(frozen=True, eq=False)
class RecordedRun:
    """One finished run of a result directory, and the axis values it has there."""

    directory: ResultDirectory
    run_id: str
    axes: Mapping[str, str]
    recalled: pa.Table | None = field(default=None, repr=False)
    """Its decisions, if it stored none; see :mod:`ksched.experiments.inspection.recorded_choices`."""
    spec: RunSpec | None = field(default=None, repr=False)
    """Its inputs, if they have been rebuilt."""
    run_code: bool | None = field(default=None, repr=False)
    """The caller's choice whether the code that it names may run."""

    @property
    def omits_decisions(self) -> bool:
        """Whether it stored no decisions, and they have not been recovered."""
        return self.recalled is None and decisions_of(self.facts.get("config", {})) == "none"

    @property
    def folder(self) -> Path:
        """The folder of the run's tables."""
        return self.directory.run_folder(self.run_id)

    @property
    def label(self) -> str:
        """The run's name in messages: ``policy=best-fit seed=42``."""
        return describe_run(self.axes) or self.run_id

    @cached_property
    def facts(self) -> dict[str, Any]:
        """The content of its run.json."""
        return self.directory.facts(self.run_id)

    def rows(self, table: str, keep: RowFilter | None = None, columns: list[str] | None = None) -> list[dict[str, Any]]:
        """Read rows of one of its tables, as they were stored."""
        if table == "decisions" and self.omits_decisions:
            return []
        if table == "decisions" and self.recalled is not None:
            batches = (self.recalled if columns is None else self.recalled.select(columns)).to_batches()
            return [row for batch in batches for row in (batch.filter(keep(batch)) if keep else batch).to_pylist()]
        return list(read_table(self.folder, table, columns, keep).to_pylist())


def find_run(
    results: Path | str,
    run: str | None = None,
    *,
    only: Iterable[str] = (),
    axes: Mapping[str, Any] | None = None,
    run_code: bool | None = None,
) -> RecordedRun:
    """Find the finished run that the arguments select.

    ``results`` is a result directory or the folder of one run. ``run`` is a run id or a prefix of one. ``only``
    (``axis=value``) and ``axes`` select by axis values. Of several matching seeds, the first is taken. Raises
    InputError if no run matches, or if the matches differ in another axis.
    """
    directory, named = open_directory(Path(results))
    run = named if run is None else run
    wanted = {str(axis): str(value) for axis, value in (axes or {}).items()} | dict(axis_values(only))
    cells = cells_of(directory)
    check_known(directory, wanted, cells)
    matching = [c for c in cells if all(c.axes.get(axis) == value for axis, value in wanted.items())]
    if run is not None:
        matching = [cell for cell in matching if cell.run_id.startswith(run)]
    finished = [cell for cell in matching if directory.state(cell.run_id) == "done"]
    if not finished:
        raise InputError(
            "no finished run matches" if not matching else f"the run {matching[0].label} is not finished",
            where=str(directory.root),
            hint="`ksched results DIR` lists the runs",
        )
    if run is None:
        _check_unique(directory, finished)
    elif len(ids := {cell.run_id for cell in finished}) > 1:
        raise InputError(
            f"{len(ids)} runs begin with {run!r}", where=str(directory.root), hint="give a longer id prefix"
        )
    return with_choice(finished[0], run_code)


def with_choice(run: RecordedRun, run_code: bool | None) -> RecordedRun:
    """Give a run the caller's choice whether its code may run, and remember a consent."""
    if run_code:
        remember_consent(run.directory.root)
    return replace(run, run_code=run_code)


def open_directory(path: Path) -> tuple[ResultDirectory, str | None]:
    """Open a result directory, with the run if the path is a run's folder; raise InputError if it is neither."""
    if path.parent.name == "runs" and (path / "run.json").is_file():
        return ResultDirectory(path.absolute().parent.parent), path.name
    if not (path / "runs").is_dir():
        raise InputError(
            "this is not a result directory: it has no runs", where=str(path), hint="give the -o DIR of ksched run"
        )
    return ResultDirectory(path), None


def cells_of(directory: ResultDirectory, *, planned_only: bool = False) -> list[RecordedRun]:
    """List all planned cells, finished or not, then the runs of earlier versions of the experiment."""
    planned = [
        RecordedRun(directory, str(run["run_id"]), {str(k): str(v) for k, v in cell.items()})
        for run in directory.plan().get("runs", ())
        for cell in run.get("cells") or [run["axes"]]
    ]
    if planned_only:
        return planned
    known = planned_ids(directory.plan())
    older = [
        RecordedRun(directory, run_id, {str(k): str(v) for k, v in directory.facts(run_id).get("axes", {}).items()})
        for run_id in directory.run_ids()
        if run_id not in known
    ]
    return planned + older


def check_known(directory: ResultDirectory, wanted: Mapping[str, str], cells: list[RecordedRun]) -> None:
    """Raise InputError, with the nearest name, for an axis or a value that no cell has."""
    where = str(directory.root)
    for axis, value in wanted.items():
        check_axis({name: None for cell in cells for name in cell.axes}, axis, where=where)
        check_value(axis, {cell.axes[axis]: None for cell in cells if axis in cell.axes}, value, where=where)


def _check_unique(directory: ResultDirectory, finished: list[RecordedRun]) -> None:
    for axis in finished[0].axes:
        values = list(dict.fromkeys(cell.axes[axis] for cell in finished if axis in cell.axes))
        runs = {cell.run_id for cell in finished}
        if axis != SEED and len(values) > 1 and len(runs) > 1:
            raise InputError(
                f"ambiguous {axis}: choose from {', '.join(values[:20])}",
                where=str(directory.root),
                hint=f"name it, for example --only {quoted(f'{axis}={values[0]}')}, or give a run's id",
            )


def read_table(folder: Path, name: str, columns: list[str] | None = None, keep: RowFilter | None = None) -> pa.Table:
    """Read a run's table in batches, so that only the rows to ``keep`` stay in memory. InputError if it is damaged."""
    with open_table(folder, name) as file:
        if keep is None or not file.metadata.num_rows:
            return file.read(columns=columns)
        return pa.Table.from_batches([batch.filter(keep(batch)) for batch in file.iter_batches(columns=columns)])


@contextmanager
def open_table(folder: Path, name: str) -> Iterator[pq.ParquetFile]:
    """Open a run's table, and report errors in reading it as InputError."""
    path = folder / f"{name}.parquet"
    try:
        with pq.ParquetFile(path) as file:
            yield file
    except (OSError, ValueError) as error:
        raise InputError(
            f"the table of {name} cannot be read: {str(error).splitlines()[0]}",
            where=str(path),
            hint=f"remove {folder} and run the experiment again: only this run will be repeated",
        ) from error


def equals(column: str, value: int | str) -> RowFilter:
    """Select the rows that have ``value`` in ``column``."""
    return lambda batch: pc.equal(batch[column], value)


_MAX_LISTED = 8


def find_pod(run: RecordedRun, name: str) -> tuple[str, tuple[str, ...]]:
    """Resolve a name to a pod. The name of a pod takes precedence over that of a job.

    Of a job's pods, the one that was placed last is chosen; one that never was counts as later.

    Returns:
        The pod as ``namespace/name``, and a note that lists the job's pods if it has several.

    Raises:
        InputError: The run has no such pod or job, or several jobs had this name in the trace.
    """
    key = name if "/" in name else f"default/{name}"
    if run.rows("pods", equals("pod", key), ["pod"]):
        return key, ()
    with open_table(run.folder, "pods") as file:
        column = (
            "job" if "job" in file.schema_arrow.names else "workload"
        )  # results of early releases have no job column
    job = _find_job(run, name, column)
    pods = run.rows("pods", equals(column, job), ["pod", column, "t_scheduled_us"])
    chosen = max(reversed(pods), key=lambda pod: inf if pod["t_scheduled_us"] is None else pod["t_scheduled_us"])["pod"]
    names = list(dict.fromkeys(pod["pod"] for pod in pods))
    if len(names) == 1:
        return chosen, ()
    return chosen, (f"The job {job} has {len(names)} pods: {first_of(names, _MAX_LISTED)}. This is {chosen}.",)


def _find_job(run: RecordedRun, name: str, column: str) -> str:
    """Match a job by its name in the tables, or by the trace's name from which that was made."""
    table = read_table(run.folder, "pods", ["pod", column])
    jobs: list[str] = pc.unique(table[column]).drop_null().to_pylist()
    for spelling in dict.fromkeys((name, name.removeprefix("default/"))):
        if spelling in jobs:
            return spelling
        if (renamed := object_name(spelling, 0)) == spelling:
            continue
        pattern = re.compile(re.escape(renamed.removesuffix("0")) + r"\d+")
        found = list(filter(pattern.fullmatch, jobs))
        if len(found) > 1:
            raise InputError(
                f"{name!r} may be any of the jobs {first_of(found, _MAX_LISTED)}",
                where=str(run.folder),
                hint="name one",
            )
        if found:
            return found[0]
    if "jobs" in run.facts["counts"] and (without_pods := run.rows("jobs", equals("job", name))):
        reason = without_pods[0]["reason"] or "it was never created"
        raise InputError(f"the job {name!r} has no pod in the run {run.label}: {reason}", where=str(run.folder))
    key = name if "/" in name else f"default/{name}"
    pods = {*table["pod"].to_pylist(), *(f"default/{job}" for job in jobs)}
    raise InputError(
        f"there is no pod {key!r} and no job of that name in the run {run.label}",
        where=str(run.folder),
        hint=did_you_mean(key, pods) or "the columns `pod` and `job` of the table `pods` list them",
    )
