"""Open a result directory and check its runs against its plan, reading only the JSON files."""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

from ksched.common.documents import read_document
from ksched.common.result_directory.consent import remember_consent
from ksched.common.result_directory.layout import PLACED_AGAIN, SCHEMA_VERSION, is_run, planned_ids
from ksched.common.result_directory.migrations import migrated_experiment, migrated_facts
from ksched.errors import InputError
from ksched.report.data.counting import measured_alike
from ksched.report.data.missed_faults import with_missed_faults
from ksched.report.data.results import FailedRun, Results, Run

_RERUN = "run the experiment again with this version of ksched into a new directory (ksched run ... -o DIR)"
_GIVE = "give the -o DIR of an earlier 'ksched run EXPERIMENT -o DIR'"


def open_results(directory: Path | str, *, run_code: bool | None = None) -> Results:
    """Open a result directory. Tables are read on demand.

    Args:
        directory: The result directory of an experiment.
        run_code: Whether to run the metrics, policies and models that the directory names. By default they run only if
            it is where it was written. True is remembered for this directory.

    Returns:
        Its finished and failed runs.

    Raises:
        InputError: It holds no finished run, runs of another experiment or an unsupported schema version, or a run's
            files are damaged.

    Examples:
        >>> ksched.open_results("results/example").axes["policy"]
        ('default', 'pack')
    """
    directory = Path(directory)
    _check_directory(directory)
    if run_code:
        remember_consent(directory)
    plan = _read_plan(directory / "plan.json")
    experiment = _read_experiment(directory / "experiment.yaml")
    _check_same_experiment(directory, plan, experiment)
    runs_directory = directory / "runs"
    folders = sorted(p for p in runs_directory.iterdir() if is_run(p)) if runs_directory.is_dir() else []
    if not folders:
        raise InputError("this directory holds no results", where=str(directory), hint=_GIVE)
    stored = [p.name for p in folders if not p.name.endswith(".failed")]
    cells = _cells(plan)
    planned = {run_id for run_id, _ in cells}
    # Every edit of a policy leaves stale runs behind, which need not be read.
    facts = {name: _read_facts(runs_directory / name) for name in stored if name in planned or not cells}
    finished = [
        _run(runs_directory / run_id, facts[run_id], axes, experiment, run_code)
        for run_id, axes in cells or ((name, {k: str(v) for k, v in facts[name]["axes"].items()}) for name in facts)
        if run_id in facts
    ]
    finished = [replace(run, _chosen_keys=chosen_keys(plan)) for run in finished]
    failed = _failed(folders, facts, cells)
    if not finished:
        raise _nothing_finished(directory, plan, stored, failed)
    _check_distinct(finished)
    return Results(
        directory,
        plan=plan,
        experiment=experiment,
        finished=tuple(measured_alike(with_missed_faults(finished))),
        failed=tuple(failed),
        planned=len(planned) or len(finished) + len(failed),
        stale=len(set(stored) - planned_ids(plan)) if cells else 0,
        _run_code=run_code,
    )


def chosen_keys(plan: Mapping[str, Any]) -> frozenset[str]:
    """Return the keys that ksched chose, given the content of plan.json."""
    return frozenset(choice["key"] for choice in plan.get("choices", ()))


def runs_placed_again(results: Results) -> list[Run]:
    """Open the finished replays from an empty cluster, each as the cell that it belongs to."""
    if not (results.plan.get("placed_again") or results.plan.get(PLACED_AGAIN)):
        return []
    # Releases up to 0.10 kept them in a directory of their own, which could outlast an edit of the policy.
    earlier = results.directory / "placed-again"
    if results.plan.get("placed_again") and any(earlier.glob("runs/*/run.json")):
        current = [(run.axes, run.config["policy"], run.facts["plugins"]) for run in results.finished]
        stored = open_results(earlier).finished
        return [run for run in stored if (run.axes, run.config["policy"], run.facts["plugins"]) in current]
    return further_runs(results, PLACED_AGAIN)


def further_runs(results: Results, key: str) -> list[Run]:
    """Open the finished runs that the plan lists under another key than ``runs``."""
    runs = []
    for run_id, axes in _cells(results.plan, key):
        folder = results.directory / "runs" / run_id
        if folder.is_dir():
            runs.append(_run(folder, _read_facts(folder), axes, results.experiment, results._run_code))
    return measured_alike(runs)


def _check_directory(directory: Path) -> None:
    if directory.is_file():
        raise InputError("this is a file, not a directory of results", where=str(directory), hint=_GIVE)
    if not directory.is_dir():
        raise InputError("there is no such directory", where=str(directory), hint=_GIVE)
    has_results = (directory / "plan.json").exists() or (directory / "runs").exists()
    if not has_results and (directory / "experiment.yaml").exists():
        raise InputError("this is the folder of an experiment, not of its results", where=str(directory), hint=_GIVE)


def _read_plan(path: Path) -> dict[str, Any]:
    plan = _read_json(path) if path.exists() else {}
    _check_schema(plan, path)
    runs = plan.get("runs", [])
    good = isinstance(runs, list) and all(isinstance(r, dict) and "run_id" in r and "axes" in r for r in runs)
    if not good:
        raise InputError("invalid experiment plan: 'runs' is not a list of runs", where=str(path), hint=_RERUN)
    return plan


def _check_same_experiment(directory: Path, plan: Mapping[str, Any], experiment: Mapping[str, Any]) -> None:
    planned, written = plan.get("experiment"), experiment.get("name")
    if planned and written and planned != written:
        raise InputError(
            f"plan.json is of the experiment {planned!r}, experiment.yaml of {written!r}: they are mixed",
            where=str(directory),
            hint="run each into a directory of its own (ksched run ... -o DIR)",
        )


def _nothing_finished(
    directory: Path, plan: Mapping[str, Any], stored: Sequence[str], failed: Sequence[FailedRun]
) -> InputError:
    if stored:
        return InputError(
            f"none of the {len(stored)} finished runs here belongs to the plan of {plan.get('experiment')!r}",
            where=str(directory),
            hint="they are of another experiment, or of an older state of its file; run the experiment again",
        )
    hint = f"first failure: {failed[0].error}" if failed else "run the experiment: ksched run EXPERIMENT -o DIR"
    return InputError(f"no run of this experiment has finished ({len(failed)} failed)", where=str(directory), hint=hint)


def _read_json(path: Path) -> dict[str, Any]:
    try:
        value = json.loads(path.read_text(encoding="utf-8"))
    except (OSError, ValueError) as error:
        raise InputError(f"cannot read this file: {error}", where=str(path), hint=_RERUN) from error
    if not isinstance(value, dict):
        raise InputError("expected a JSON object", where=str(path), hint=_RERUN)
    return value


def _read_facts(folder: Path) -> dict[str, Any]:
    path = folder / "run.json"
    if not path.exists():
        raise InputError(
            "the run has no run.json",
            where=str(folder),
            hint="remove this folder and run the experiment again: only this run will be repeated",
        )
    facts = _read_json(path)
    if "schema_version" not in facts:
        raise InputError("run.json has no 'schema_version'", where=str(path), hint=_RERUN)
    _check_schema(facts, path)
    for key in ("axes", "trace", "t_end_us", "pending_time_meaningful"):
        if key not in facts:
            raise InputError(f"run.json has no {key!r}", where=str(path), hint=_RERUN)
    return migrated_facts(facts)


def _check_schema(facts: Mapping[str, Any], path: Path) -> None:
    version = facts.get("schema_version", SCHEMA_VERSION)
    if version == SCHEMA_VERSION:
        return
    newer = isinstance(version, int) and version > SCHEMA_VERSION
    raise InputError(
        f"these results have schema version {version}, this ksched reads {SCHEMA_VERSION}",
        where=str(path),
        hint="install a newer ksched to read them" if newer else _RERUN,
    )


def _cells(plan: Mapping[str, Any], key: str = "runs") -> list[tuple[str, dict[str, str]]]:
    """Return (run id, axes) of every cell of the plan; several cells share a run when an axis makes no difference to
    it."""
    return [
        (str(run["run_id"]), {str(k): str(v) for k, v in cell.items()})
        for run in plan.get(key, ())
        for cell in run.get("cells") or [run["axes"]]
    ]


def _run(
    folder: Path,
    facts: Mapping[str, Any],
    axes: Mapping[str, str],
    experiment: Mapping[str, Any],
    run_code: bool | None,
) -> Run:
    return Run(
        path=folder,
        run_id=folder.name,
        axes=dict(axes),
        seed=int(facts.get("seed", 0)),
        trace=facts["trace"],
        t_end_us=int(facts["t_end_us"]),
        pending_time_meaningful=bool(facts["pending_time_meaningful"]),
        counts=facts.get("counts") or {},
        notes=tuple(str(note) for note in facts.get("notes") or ()),
        config=facts.get("config") or {},
        facts=facts,
        experiment=experiment,
        _run_code=run_code,
    )


def _failed(
    folders: Sequence[Path], facts: Mapping[str, Any], cells: Sequence[tuple[str, dict[str, str]]]
) -> list[FailedRun]:
    planned: dict[str, dict[str, str]] = {}
    for run_id, axes in cells:
        planned.setdefault(run_id, axes)
    failed = []
    for folder in folders:
        run_id = folder.name.removesuffix(".failed")
        if not folder.name.endswith(".failed") or run_id in facts or (cells and run_id not in planned):
            continue
        run_json = _read_json(folder / "run.json") if (folder / "run.json").exists() else {}
        axes = planned.get(run_id) or {k: str(v) for k, v in (run_json.get("axes") or {}).items()}
        error = str(run_json.get("error") or _last_line(folder / "traceback.txt"))
        failed.append(FailedRun(run_id, axes, error))
    return failed


def _last_line(path: Path) -> str:
    try:
        lines = [line.strip() for line in path.read_text(encoding="utf-8").splitlines() if line.strip()]
    except (OSError, UnicodeDecodeError):
        return "no traceback was kept"
    return lines[-1] if lines else "no traceback was kept"


def _check_distinct(finished: Sequence[Run]) -> None:
    seen: dict[tuple[tuple[str, str], ...], Run] = {}
    for run in finished:
        key = tuple(sorted(run.axes.items()))
        if key in seen:
            raise InputError(
                f"the runs {seen[key].run_id} and {run.run_id} have the same axes ({run.label})",
                where=str(run.path.parent),
                hint="plan.json, which identifies the current runs, is missing: run the experiment again",
            )
        seen[key] = run


def _read_experiment(path: Path) -> dict[str, Any]:
    """Read the copy of the experiment file; a report needs only its name, question, baseline and axes."""
    if not path.exists():
        return {}
    document = read_document(path, "experiment file")
    if not isinstance(document.data, dict):
        return {}
    # YAML reads the names `on` and 2024 as a boolean and a number: take them as they are written.
    names = {
        key: document.written((key,)) for key in ("name", "question") if not isinstance(document.data.get(key, ""), str)
    }
    return migrated_experiment({**document.data, **names})
