"""List the runs of result directories, join several directories, and compare the identities of runs.

::

    ksched.results("results/quickstart")                                 # one row a run
    ksched.results("results/a", only=["policy=best-fit"], status="failed")
    side_by_side(["results/a", "results/b"], metrics=["pending_mean"])    # joined on the axes both have

Only the small JSON files are read unless a metric is requested.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Literal, get_args

import pandas as pd

from ksched.common.foreign_code import CONSENT_HINT
from ksched.common.nouns import did_you_mean
from ksched.common.result_directory.axes import axis_columns, axis_filter, check_axis
from ksched.common.result_directory.layout import (
    FAILED,
    RUN_COLUMNS,
    SCHEMA_VERSION,
    ResultDirectory,
    kubernetes_of,
    planned_ids,
    read_facts,
)
from ksched.errors import InputError
from ksched.report.analysis.primary import metrics_of, skipped_code
from ksched.report.data.opening import open_results
from ksched.report.data.results import SEED_AXIS, RunTables
from ksched.report.metrics.registry import Metric, all_metrics, find_metric

Status = Literal["done", "failed", "missing", "stale"]
STATUSES: tuple[str, ...] = get_args(Status)
_MIB = 1024


@dataclass(frozen=True)
class ListedRun:
    """One run of a result directory. "stale": it is here, finished or failed, and today's plan does not need it."""

    run_id: str
    status: Status
    axes: Mapping[str, str]
    cells: Sequence[Mapping[str, str]]
    facts: Mapping[str, Any] = field(repr=False)
    timing: Mapping[str, Any] = field(repr=False)


@dataclass(frozen=True)
class Listing:
    """All runs a result directory plans or holds, planned ones first and in the order of the plan."""

    directory: ResultDirectory
    experiment: str
    axes: Mapping[str, Sequence[str]]
    runs: tuple[ListedRun, ...]

    def select(self, only: Iterable[str] = (), status: str | None = None) -> Listing:
        """Return the runs that match every ``axis=value`` of ``only`` and have this status. Raise InputError for
        unknown ones."""
        if status is not None and status not in STATUSES:
            hint = did_you_mean(status, STATUSES) or f"one of: {', '.join(STATUSES)}"
            raise InputError(f"there is no status {status!r}", where="--status", hint=hint)
        wanted = axis_filter(self.axes, only)
        kept = [r for r in self.runs if status in (None, r.status) and any(wanted(cell) for cell in r.cells)]
        return Listing(self.directory, self.experiment, self.axes, tuple(kept))


def list_runs(directory: Path | str) -> Listing:
    """List a result directory's runs; raise InputError if it is invalid or has another schema version."""
    opened = ResultDirectory(Path(directory))
    plan = opened.plan()
    if not plan:
        raise InputError(
            "this is not a result directory: it has no plan.json",
            where=str(directory),
            hint="give the -o DIR of an earlier 'ksched run EXPERIMENT -o DIR'",
        )
    if plan.get("schema_version") != SCHEMA_VERSION:
        raise InputError(
            f"these results have schema version {plan.get('schema_version')}, this ksched reads {SCHEMA_VERSION}",
            where=str(directory),
            hint="run the experiment again into a new directory, or read them with the ksched that wrote them",
        )
    axes = {name: list(values) for name, values in plan["axes"].items()}
    return Listing(opened, str(plan["experiment"]), axes, tuple(_runs(opened, plan)))


def _runs(directory: ResultDirectory, plan: Mapping[str, Any]) -> Iterator[ListedRun]:
    planned = {run["run_id"]: run for run in plan["runs"]}
    for run_id, run in planned.items():
        by_seed: dict[str | None, list[Mapping[str, str]]] = {}
        for cell in run["cells"]:  # each window of a replay has a row
            by_seed.setdefault(cell.get(SEED_AXIS), []).append(cell)
        state, facts, timing = directory.state(run_id), directory.facts(run_id), directory.timing(run_id)
        for seed, cells in by_seed.items():
            yield ListedRun(run_id, state, run["axes"] | ({SEED_AXIS: seed} if seed else {}), cells, facts, timing)
    needed = planned_ids(plan)
    for run_id in directory.run_ids():
        if run_id not in needed:
            facts = directory.facts(run_id)
            axes = facts.get("axes", {})
            yield ListedRun(run_id, "stale", axes, [axes], facts, directory.timing(run_id))


def results(
    *directories: Path | str,
    only: Iterable[str] = (),
    status: str | None = None,
    metrics: Iterable[Metric | str] = (),
) -> pd.DataFrame:
    """List the runs of one or more result directories.

    Args:
        *directories: Result directories. With several, the first column is ``experiment``.
        only: Run selectors of the form ``axis=value``.
        status: The only status to list, as on the command line.
        metrics: Metrics, their names or ``file.py:function``. The experiment's own metrics have names too. Each adds a
            column, NaN for unfinished runs. An axis of the same name becomes ``axis_<name>``.

    Returns:
        One row per run or window: its axes, run_id, status, Kubernetes version, numbers of pods and decisions, end in
        virtual seconds, wall-clock and CPU seconds, peak memory, and ``error`` if it failed.

    Raises:
        InputError: A directory holds no results, or a selector or metric is unknown.

    Examples:
        >>> ksched.results("results/example", metrics=["job_wait_mean"])[["policy", "job_wait_mean"]].round(1)
            policy  job_wait_mean
        0  default           41.2
        1     pack           41.2
    """
    if not directories:
        raise InputError("give at least one result directory")
    frames: list[pd.DataFrame] = []
    for listing in map(list_runs, directories):
        selected = listing.select(only, status)
        frame = _frame(selected, [(run, run.axes) for run in selected.runs], _metrics(metrics, listing))
        if len(directories) > 1:
            frame.insert(0, "experiment", _labels(directories)[len(frames)])
        frames.append(frame)
    return pd.concat(frames, ignore_index=True)


def side_by_side(
    directories: Sequence[Path | str],
    *,
    only: Iterable[str] = (),
    metrics: Iterable[Metric | str] = (),
    by: Sequence[str] = (),
) -> pd.DataFrame:
    """Join several directories on the axes ``by`` (default: all shared axes).

    One row a combination of values; for each directory the number of finished cells (``<directory>: runs``) and the
    mean of every metric over them (``<directory>: <metric>``). InputError when there is no axis to join on.
    """
    listings = list(map(list_runs, directories))
    shared = [name for name in listings[0].axes if all(name in other.axes for other in listings)]
    for name in by:
        check_axis(shared, name, where="--by")
    keys = list(by) or shared
    if not keys:
        raise InputError("these experiments have no axis in common", where=", ".join(map(str, directories)))
    joined = pd.DataFrame()
    for label, listing in zip(_labels(directories), listings, strict=True):
        selected = listing.select(only, "done")
        chosen = _metrics(metrics, listing)
        frame = _frame(selected, [(run, cell) for run in selected.runs for cell in run.cells], chosen)
        groups = frame.groupby([frame.attrs["axes"][key] for key in keys], sort=False, dropna=False)
        means = groups[frame.attrs["metrics"]].mean().add_prefix(f"{label}: ").rename_axis(keys)
        means.insert(0, f"{label}: runs", groups.size().to_numpy())
        joined = joined.join(means, how="outer") if len(joined.columns) else means
    counts = [column for column in joined.columns if column.endswith(": runs")]
    joined[counts] = joined[counts].fillna(0).astype(int)
    order = {name: {value: i for i, value in enumerate(listings[0].axes[name])} for name in keys}
    return joined.reset_index().sort_values(
        keys, key=lambda column: column.map(order[str(column.name)]), kind="stable", ignore_index=True
    )


def _labels(directories: Sequence[Path | str]) -> list[str]:
    """Return short, distinct names for the directories."""
    paths = [Path(directory).resolve() for directory in directories]
    for path in paths:
        if paths.count(path) > 1:
            raise InputError("this directory is given twice", where=str(path))
    names = [path.name for path in paths]
    return names if len(set(names)) == len(names) else [str(directory) for directory in directories]


def _metrics(given: Iterable[Metric | str], listing: Listing) -> list[Metric]:
    chosen = []
    installed = all_metrics()
    for one in given:
        if isinstance(one, Metric):
            chosen.append(one)
        elif one in installed:
            chosen.append(installed[one])
        elif ":" in one:
            chosen.append(find_metric(one, where="--metric"))
        else:
            chosen.append(_declared_metric(one, listing))
    return chosen


def _declared_metric(name: str, listing: Listing) -> Metric:
    """Load a metric that the experiment of some results declares."""
    opened = open_results(listing.directory.root)
    known = metrics_of(opened).known
    if name in known:
        return known[name]
    hint = did_you_mean(name, known) or f"metrics: {', '.join(known)}"
    if skipped := skipped_code(opened):
        hint = f"the metrics of {', '.join(skipped)} did not run; {CONSENT_HINT}"
    raise InputError(f"there is no metric {name!r}", where="--metric", hint=hint)


def _frame(
    listing: Listing, rows: Sequence[tuple[ListedRun, Mapping[str, str]]], metrics: Sequence[Metric]
) -> pd.DataFrame:
    values = _values(listing, metrics)
    measured = list(dict.fromkeys(name for found in values.values() for name in found))
    names = axis_columns(listing.axes, measured)
    frame = pd.DataFrame(
        [
            _summary(run)
            | {names.get(axis, axis): value for axis, value in axes.items()}
            | values.get((run.run_id, axes.get(SEED_AXIS)), {})
            for run, axes in rows
        ],
        columns=[*names.values(), *(name for name in RUN_COLUMNS if name not in listing.axes), *measured],
    )
    frame.attrs["metrics"] = measured
    frame.attrs["axes"] = names
    return frame


def _summary(run: ListedRun) -> dict[str, Any]:
    counts = run.facts.get("counts", {})
    t_end_us = run.facts.get("t_end_us")
    rss_kib = run.timing.get("max_rss_kib")
    values = (
        run.run_id,
        run.status,
        kubernetes_of(run.facts),
        counts.get("pods"),
        run.facts.get("attempts", counts.get("decisions")),
        None if t_end_us is None else t_end_us / 1e6,
        run.timing.get("wall_s"),
        run.timing.get("cpu_s"),
        None if rss_kib is None else round(rss_kib / _MIB, 1),
        run.facts.get("error"),
    )
    return dict(zip(RUN_COLUMNS, values, strict=True))


def _values(listing: Listing, metrics: Sequence[Metric]) -> dict[tuple[str, str | None], dict[str, float]]:
    """Map (run id, seed) -> column -> value; a metric with parts has a column for each, ``allocation_mean.gpu``."""
    wanted = {(run.run_id, run.axes.get(SEED_AXIS)) for run in listing.runs if run.status == "done"}
    if not metrics or not wanted:
        return {}
    found: dict[tuple[str, str | None], dict[str, float]] = {}
    for run in open_results(listing.directory.root).finished:
        if (key := (run.run_id, run.axes.get(SEED_AXIS))) in wanted and key not in found:
            tables = RunTables(run)
            found[key] = {
                f"{metric.name}.{part}" if part else metric.name: value
                for metric in metrics
                for part, value in metric(tables).items()
            }
    return found


_PARTS = ("config", "trace", "plugins", "ksched", "seed", "schema_version")
"""The keys of run.json that are hashed into a run's id."""
ABSENT = "(absent)"


def run_differences(one: Path | str, other: Path | str) -> pd.DataFrame:
    """Compare the identities of two runs: columns ``what`` (a dotted path below configuration, trace,
    plugin sources, ksched or seed), ``one``, ``other``. Empty for the same run.

    A run is named by its folder (``DIR/runs/ID``), by ``DIR/ID`` where a unique prefix of the id is enough, or by
    ``DIR/axis=value,axis=value``. InputError when it matches no run, or several.
    """
    facts = (read_facts(Path(run)) or _find(str(run)).facts for run in (one, other))
    first, second = (dict(_identity(each)) for each in facts)
    rows = [
        (key, first.get(key, ABSENT), second.get(key, ABSENT))
        for key in {**first, **second}
        if first.get(key, ABSENT) != second.get(key, ABSENT)
    ]
    return pd.DataFrame(rows, columns=["what", "one", "other"])


def _identity(facts: Mapping[str, Any]) -> Iterator[tuple[str, Any]]:
    for part in _PARTS:
        if part in facts:
            yield from _flat(facts[part], part)


def _flat(value: Any, path: str) -> Iterator[tuple[str, Any]]:
    """Flatten values to dotted paths, identifying list entries by name where they have one."""
    if isinstance(value, Mapping):
        for key, inner in value.items():
            if key == "name" and len(value) > 1 and path.endswith(f"[{inner}]"):
                continue  # encoded in the path
            yield from _flat(inner, f"{path}.{key}")
    elif isinstance(value, list):
        for position, inner in enumerate(value):
            yield from _flat(inner, f"{path}[{_label(inner, position)}]")
    else:
        yield path, value


def _label(entry: Any, position: int) -> Any:
    if isinstance(entry, Mapping):
        return entry.get("name", entry.get("schedulerName", position))
    return position


def _find(reference: str) -> ListedRun:
    directory, _, selector = reference.rstrip("/").rpartition("/")
    listing = list_runs(directory or ".")
    if "=" in selector:
        found = [run for run in listing.select(selector.split(",")).runs if run.status in ("done", "failed")]
    else:
        found = [run for run in listing.runs if run.facts and run.run_id.startswith(selector.removesuffix(FAILED))]
    found = list({run.run_id: run for run in found}.values())
    if len(found) == 1:
        return found[0]
    raise InputError(
        f"{len(found)} runs match" if found else "no run matches",
        where=reference,
        hint="name one run: DIR/ID, or DIR/axis=value,axis=value; `ksched results DIR` lists them",
    )
