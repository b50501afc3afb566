"""Build the ``RunSpec`` of a stored run, to simulate it again.

A stored run's settings come from its ``run.json``, so changed defaults and edited files do not affect them. That file
has no paths: the copy of the experiment file in the result directory locates the trace and the user's plugins.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from copy import deepcopy
from dataclasses import replace
from functools import reduce
from operator import getitem
from pathlib import Path
from typing import Any, cast

from ksched._version import __version__
from ksched.common.documents import Document, merge
from ksched.common.files import read_json
from ksched.common.foreign_code import NoConsent
from ksched.common.power.options import EnergyOptions
from ksched.common.result_directory.consent import code_named_by
from ksched.common.result_directory.layout import ORIGIN, WARMED_UP, kubernetes_of, possible_places
from ksched.common.result_directory.migrations import (
    has_comparable_prices,
    implied_config,
    implied_trace_keys,
    release_of,
)
from ksched.common.result_directory.moved_files import moved_file, with_moved_files
from ksched.errors import InputError, NoReplay
from ksched.experiments.expand import Cell, Fragment, expand
from ksched.experiments.file import (
    FILE,
    SEED,
    Axis,
    AxisValue,
    Experiment,
    experiment_document,
    find_axis,
    find_value,
    read_experiment,
)
from ksched.experiments.inspection.reopen import RecordedRun
from ksched.experiments.inspection.same_run import require_same_inputs
from ksched.experiments.plan import make_plan
from ksched.experiments.size_axis import with_size_axis
from ksched.experiments.workloads import Workloads
from ksched.framework.configure.private_copy import own_copy
from ksched.runs.builder import source_hashes
from ksched.runs.cluster_options import ClusterOptions
from ksched.runs.replay_options import ReplayOptions
from ksched.runs.run_spec import RunSpec, SchedulerSource, decisions_of
from ksched.runs.simulation import setup_of
from ksched.traces.table_source import source_name

ReadStudy = Callable[[Path, Path, Path | None], tuple[Experiment, Workloads]]


def one_cell(experiment: Experiment, axes: Mapping[str, str]) -> Experiment:
    """Narrow every axis to its value in ``axes``, or to its first. Drop parameters that only other cells use."""
    where = str(experiment.path)
    for name in axes:
        find_axis(experiment.axes, name, where=where)
    chosen = {
        name: replace(axis, values=(find_value(axis, axes[name], where=where) if name in axes else axis.values[0],))
        for name, axis in experiment.axes.items()
    }
    unused = _used_parameters(experiment.axes) - _used_parameters(chosen)
    return replace(experiment, axes={name: axis for name, axis in chosen.items() if name not in unused})


def _used_parameters(axes: Mapping[str, Axis]) -> set[str]:
    text = repr([value.value for axis in axes.values() if axis.target is not None for value in axis.values])
    return {name for name, axis in axes.items() if axis.target is None and name != SEED and f"${{{name}}}" in text}


class _Fragments(Document):
    """Fragments that keep the source text of their values, for keys that read ``8`` or ``1.10`` as a string."""

    def __init__(self, fragments: Mapping[str, Any], file: Path, cell: Cell | None) -> None:
        super().__init__(dict(fragments), str(file))
        self._cell = cell

    def written(self, path: Sequence[str | int]) -> str | None:
        if self._cell is not None:
            return cast(Fragment, getattr(self._cell, str(path[0]))).written(path[1:])
        with suppress(LookupError, TypeError):
            if isinstance(value := reduce(getitem, path, self.data), int | float):
                return str(value)
        return None


def spec_of_fragments(
    fragments: Mapping[str, Any],
    seed: int,
    file: Path,
    data: Path | str | None,
    probes: Iterable[str] = (),
    cell: Cell | None = None,
    energy: EnergyOptions | None = None,
    workloads: Workloads | None = None,
) -> RunSpec:
    """Plan one run from its ``policy``, ``trace`` and ``cluster`` fragments, whose paths are relative to ``file``.

    ``cell`` is the experiment's cell that they were taken from, if any.
    """
    axes = {kind: Axis(kind, kind, (AxisValue(kind, fragment, (kind,)),)) for kind, fragment in fragments.items()}
    axes[SEED] = Axis(SEED, None, (AxisValue(str(seed), seed, ()),))
    experiment = Experiment(
        name="trace",
        question="",
        baseline={},
        axes=axes,
        probes=tuple(probes),
        exports=(),
        energy=energy,
        path=file,
        document=_Fragments(fragments, file, cell),
    )
    data = None if data is None else Path(data)
    return make_plan(experiment, data=data, workloads=workloads, only_draws=True).selected[0]


def check_experiment_exists(experiment: Path | str | None) -> None:
    """Raise InputError for a mistyped path, which falling back to the stored tables would hide."""
    if experiment is not None and not Path(experiment).exists():
        raise InputError(
            "there is no such file or folder", where=str(experiment), hint="give the experiment file or its folder"
        )


def read_study(root: Path, file: Path, data: Path | None) -> tuple[Experiment, Workloads]:
    """Read the experiment of a result directory. Its inputs are beside ``file``."""
    kept = root / FILE
    document = experiment_document(kept if kept.is_file() else file)
    document.data = with_moved_files(document.data, root)
    experiment = read_experiment(document, kept if kept.is_file() else file)
    workloads = Workloads(file.resolve().parent, data)
    return with_size_axis(experiment, workloads), workloads


def spec_of(
    run: RecordedRun,
    *,
    experiment: Path | str | None = None,
    data: Path | str | None = None,
    read: ReadStudy = read_study,
) -> RunSpec:
    """Rebuild a stored run from its recorded settings.

    It has the stored run's ID only if neither ksched nor the experiment changed. Callers must check its schedule.

    Args:
        run: The stored run.
        experiment: The experiment file or its folder, if it was moved.
        data: The folder of public traces, if it was moved.
        read: A cached :func:`read_study`, to rebuild many runs.

    Raises:
        InputError: The trace changed, or it or a plugin cannot be found, or the run is not reproducible.
        NoReplay: The user's code, or a file that it opened, has changed.
        NoConsent: The run needs code that may not run.
    """
    if not run.facts.get("reproducible", True):
        raise InputError("the run used an external scheduler, so it cannot be repeated", where=run.label)
    root = run.directory.root
    origin = read_json(root / ORIGIN)
    if data is None and origin.get("data") and Path(origin["data"]).is_dir():
        data = origin["data"]
    errors = []
    for file in experiment_files(root, experiment):
        try:
            with code_named_by(root, run.run_code, run.run_id):
                spec = _rebuilt(run, file, data, read)
            require_same_inputs(spec, run.facts)
            return spec
        except NoConsent:
            raise
        except InputError as error:
            errors.append(error)
    if changed := [error for error in errors if isinstance(error, NoReplay)]:
        raise changed[0]
    raise InputError(
        errors[0].message,
        where=errors[0].where,
        hint="if the experiment or its trace was moved, give --experiment or --data",
    ) from errors[0]


def experiment_files(root: Path, given: Path | str | None = None) -> list[Path]:
    """List where the experiment file may be: where it was, or above the results if both were moved together."""
    if given is not None:
        return [Path(given) / FILE if Path(given).is_dir() else Path(given)]
    original = Path(read_json(root / ORIGIN).get("experiment") or root / FILE)
    places = possible_places(original, root)
    if original.is_relative_to(root):
        return places
    if moved := moved_file(original, root):
        places.insert(0, moved)
    elif folder := moved_file(original.parent, root):  # ksched.evaluate has no file, only the caller's folder
        places.append(folder / original.name)
    return list(dict.fromkeys(places))


def _rebuilt(run: RecordedRun, file: Path, data: Path | str | None, read: ReadStudy) -> RunSpec:
    """Plan the run's cell from the experiment file, which finds its trace and plugins, then restore its settings."""
    facts = run.facts
    experiment, workloads = read(run.directory.root, file, None if data is None else Path(data))
    # A run of an earlier version of the experiment may have axis values that are gone.
    axes = {axis: value for axis, value in run.axes.items() if value in experiment.axis_values.get(axis, ())}
    (cell,) = expand(one_cell(experiment, axes))
    cluster = cell.cluster.data | {"kubernetes": kubernetes_of(facts)}
    trace = merge(cell.trace.data, implied_trace_keys(facts))
    seed = facts["seed"]
    replicate = facts["config"].get("replicate") or {}
    if "windows" in replicate:
        seed = 1  # every window selects the same run
    elif replicate.get("kind") != WARMED_UP:
        seed = replicate.get("index", seed)  # a table, or the trace itself, runs with another seed than selects it

    def plan(policy: Mapping[str, Any]) -> RunSpec:
        fragments = {"policy": policy, "trace": trace, "cluster": cluster}
        probes = facts["config"]["probes"]
        return spec_of_fragments(fragments, seed, file, data, probes, cell, experiment.energy, workloads)

    try:
        planned = plan(cell.policy.data)
    except InputError:
        # Installed plugins need neither the profile file nor the fragment that named them.
        # Any other is unknown without them, and the first error says why.
        with suppress(InputError):
            return _with_recorded_settings(run, plan({}))
        raise
    return _with_recorded_settings(run, planned)


def _with_recorded_settings(run: RecordedRun, planned: RunSpec) -> RunSpec:
    planned = replace(planned, axes=dict(run.axes), uncached=tuple(run.facts.get("uncached_plugins", ())))
    planned = replace(planned, seed=run.facts["seed"], keeps_starts=bool(run.facts.get("keeps_starts")))
    planned = planned.recording(decisions_of(run.facts["config"]))
    if planned.run_id == run.run_id:
        return planned
    facts, where = run.facts, str(run.folder / "run.json")
    recorded = implied_config(facts)
    trace = facts["trace"]
    if json.loads(planned.trace_edits or "{}").get("prices") and not has_comparable_prices(facts):
        trace = trace | {"content_hash": planned.trace["content_hash"]}  # only the decisions can show a change
    if planned.trace["content_hash"] != trace["content_hash"]:
        raise InputError("the trace changed after the run", where=source_name(planned.trace_source))
    try:
        cluster = ClusterOptions.model_validate(recorded["cluster"])
    except ValueError as error:
        raise InputError("this version of ksched does not support the recorded cluster options", where=where) from error
    replay = ReplayOptions().resolved(recorded["replay"]["mode"], where=where) | recorded["replay"]
    scheduler = planned.scheduler
    assert scheduler is not None
    if planned.config["policy"] != recorded["policy"]:
        scheduler = _recorded_scheduler(recorded["policy"], scheduler, where)
    config = recorded | {"cluster": cluster.model_dump(mode="json"), "replay": replay}
    rebuilt = replace(planned, config=config, trace=trace, scheduler=scheduler)
    return replace(rebuilt, plugin_hashes=_source_hashes(rebuilt))


def _source_hashes(spec: RunSpec) -> dict[str, str]:
    """Load and hash all that the recorded settings name. The experiment file may name other code by now."""
    setup = setup_of(spec)
    assert setup.scheduler is not None
    try:
        with setup.copy.active():
            return setup.scheduler.source_hashes() | source_hashes(setup, setup.features())
    except OSError as error:
        raise InputError(f"cannot be read: {error.strerror}", where=str(error.filename)) from error


@own_copy()
def _recorded_scheduler(policy: dict[str, Any], current: SchedulerSource, where: str) -> SchedulerSource:
    """Undo ``canonical_policy``: put back the plugin files and file arguments that ``current`` names."""
    loaded = current.load()
    references = {plugin.name: plugin.reference for profile in loaded.profiles for plugin in profile.plugins()}
    files = {
        (entry["name"], argument): value
        for profile in loaded.effective()["profiles"]
        for entry in profile["pluginConfig"]
        for argument, value in entry["args"].items()
    }
    policy = deepcopy(policy)
    for profile in policy["profiles"]:
        for point in profile["plugins"].values():
            for plugin in point["enabled"]:
                plugin["name"] = references.get(plugin["name"], plugin["name"])
        for entry in profile["pluginConfig"]:
            for argument, value in entry["args"].items():
                if isinstance(value, str) and value.startswith("sha256:"):
                    entry["args"][argument] = files.get((entry["name"], argument), value)
    source = replace(current, data=policy, where=where)
    source.load()
    return source


def change_notes(run: RecordedRun, spec: RunSpec) -> tuple[str, ...]:
    """Return a note for the reader if ``spec`` is not exactly what produced ``run``."""
    if spec.run_id == run.run_id:
        return ()
    cause = "ksched or the experiment changed after this run"
    if release_of(run.facts) != __version__:
        cause = f"ksched {release_of(run.facts)} made this run"
    return (f"{cause}. It was re-simulated with its recorded settings.",)


def fallback_note(error: InputError) -> str:
    """Say that an answer comes from the stored tables, and why."""
    reason = "; ".join(line.strip() for line in str(error).splitlines())
    return f"Answered from the stored tables, without re-simulation: {reason}"
