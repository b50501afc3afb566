"""The input of ``ksched compare``. Tables, and a dump from a pipe or several files, are stored with the results."""

from __future__ import annotations

import hashlib
import re
import shutil
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import replace
from pathlib import Path

from ksched.cli.table_options import TableOptions, completing_the_command, flag_of
from ksched.common.documents import Document, KeyPath, validated
from ksched.common.files import scratch_folder
from ksched.common.import_options import IMPORT_OPTIONS
from ksched.common.options import Options
from ksched.common.plugin_warnings import mark_printed
from ksched.common.readings import print_readings, stored_readings
from ksched.common.terminal import Console
from ksched.common.warning_record import NO_JOB_FITS, Rank
from ksched.errors import InputError
from ksched.experiments.file import FILE, refuse_other_data
from ksched.experiments.inline import Inputs
from ksched.experiments.store import ResultStore
from ksched.experiments.study.flags import TraceStudy, experiment_name, trace_name
from ksched.experiments.study.loading import is_experiment_file
from ksched.experiments.study.overrides import Overridden
from ksched.experiments.sweep import default_output
from ksched.experiments.table_replicates import OTHER_TABLES, shared_name
from ksched.traces import Trace, write_trace
from ksched.traces.edit import TraceEdits, edit_trace
from ksched.traces.jobs.shared_nodes import import_together
from ksched.traces.known_files import expand_wildcards, is_job_table, is_pipe, refuse_known_file
from ksched.traces.kubernetes.recorded import require_nodes
from ksched.traces.schema import Manifest
from ksched.traces.sources import is_known_trace, load_to_edit
from ksched.traces.table_source import ImportKeys, import_options, refuse_job_options

_VERSION = re.compile("[0-9a-f]{12,}")
"""The name of a folder of inputs, which is a hash of its content."""


@contextmanager
def compared_input(
    arguments: Sequence[Path],
    options: TableOptions,
    study: TraceStudy,
    output: Path | None,
    data: Path | None,
    *,
    dry_run: bool,
    verbose: bool,
) -> Iterator[tuple[Path, TraceStudy]]:
    """Yield the experiment or trace that the arguments stand for, importing them if necessary, and what to study."""
    sources = expand_wildcards(arguments)
    first = sources[0]
    traces: list[Trace] = []
    cluster: TableOptions = {}
    if all(map(is_job_table, sources)):
        options, study = _with_import_overrides(options, study)
        _check_replicates(sources, options, study)
        traces = _read_tables(sources, options)
        manifests = [trace.manifest for trace in traces]
        names = [trace.name for trace in traces]
    else:
        _refuse_table_options(sources, options, study)
        cluster = options
        is_one_path = len(sources) == 1 and not is_pipe(first)
        if is_one_path and not cluster:
            yield first, study
            return
        workload, manifests = _read_workload(first if is_one_path else sources, cluster, data)
        names = [trace_name(first, data) if is_one_path else workload.name]
        if not is_one_path:
            traces = [workload]

    names = list(map(experiment_name, names))
    name = names[0] if len(names) == 1 else shared_name(names)
    for override in study.overrides:
        if override.path == ("name",):
            name = experiment_name(str(override.value))
    store = ResultStore(scratch_folder() if dry_run else output or default_output(name))
    _print_import(dict(zip(sources, manifests, strict=False)), store, verbose=verbose)
    if not study.buys_nodes:
        for table, manifest in zip(sources, manifests, strict=False):
            _require_a_fitting_job(manifest, table)
    # Each version has its own folder, since stored results or a running comparison may need the previous one.
    inputs = store.inputs_folder(name)
    folders = [inputs / _digest(trace) / own_name for trace, own_name in zip(traces, names, strict=False)]
    with _removed_if_unused(inputs, store):
        for folder in folders:
            write_trace(traces.pop(0), folder, force=True)  # the runs read the folder
        path, *replicates = folders or [first]
        try:
            yield path, replace(study, replicates=tuple(replicates), cluster=Inputs(inputs).cluster(cluster))
        except InputError as error:
            if error.where == str(path):
                error.where = str(first)
            raise


def _read_workload(
    source: Path | Sequence[Path], cluster: TableOptions, data: Path | None
) -> tuple[Trace, list[Manifest]]:
    """Load a trace or a dump. Also read its cluster, if it gets one, and return what that adds to its manifest."""
    edits = validated(TraceEdits, Document({"cluster": Inputs().cluster(cluster)}, "options"))
    workload = load_to_edit(source, data, gets_nodes=edits.replaces_nodes())
    if not cluster:
        require_nodes(workload)
        return workload, []
    with Console(stderr=True).status("reading the tables"):
        joined = edit_trace(workload, edits, data=data).manifest
    added = {}
    for key in ("records", "notes", "readings"):
        added[key] = tuple(entry for entry in getattr(joined, key) if entry not in getattr(workload.manifest, key))
    return workload, [joined.model_copy(update=added | {"changes": {}, "drops": {}, "unknown_values": {}})]


def _with_import_overrides(options: TableOptions, study: TraceStudy) -> tuple[TableOptions, TraceStudy]:
    """Move the import options among the ``--set`` keys from the study to those of the flags."""
    imports = []
    others = []
    for override in study.overrides:
        if override.path[:2] == ("trace", "jobs"):
            raise InputError("trace.jobs conflicts with the argument", where="--set", hint="keep one of them")
        if len(override.path) > 1 and override.path[0] == "trace" and override.path[1] in IMPORT_OPTIONS:
            imports.append(override)
        else:
            others.append(override)
    if not imports:
        return options, study
    flags: dict[KeyPath, str] = {("trace", key): flag_of(key, value) for key, value in options.items()}
    keys = Overridden(Document({"trace": Inputs().plain(options)}), imports, flags)
    return import_options(validated(_TraceKeys, keys).trace), replace(study, overrides=tuple(others))


class _TraceKeys(Options):
    trace: ImportKeys


def _check_replicates(tables: Sequence[Path], options: TableOptions, study: TraceStudy) -> None:
    """Refuse what cannot be combined with several job tables, before any is read."""
    if len(tables) == 1:
        return
    if study.draws:
        hint = "leave it out: the test is across the tables"
        raise InputError("several job tables are replicates already", where="--draws", hint=hint)
    paths = [table.resolve() for table in tables]
    for table, path in zip(tables, paths, strict=True):
        if paths.count(path) > 1:
            raise InputError("this table is given twice", where=str(table), hint="each replicate needs its own jobs")
        if "nodes" in options and path == Path(options["nodes"]).resolve():
            hint = "choose a pattern that matches only the job tables"
            raise InputError("this is both a job table and the node table", where=str(table), hint=hint)
    for kind in ("node", "usage"):
        named = [table for table in tables if kind in table.name.lower()]
        if 0 < len(named) < len(tables):
            problem = f"several tables are replicates of the jobs, but this one is named like a {kind} table"
            raise InputError(problem, where=str(named[0]), hint=f"{OTHER_TABLES}; or rename it")


def _read_tables(tables: Sequence[Path], options: TableOptions) -> list[Trace]:
    with Console(stderr=True).status("reading the tables"), completing_the_command():
        return list(import_together(tables, **options))


def _require_a_fitting_job(manifest: Manifest, table: Path) -> None:
    if any(record.kind == NO_JOB_FITS for record in manifest.import_records()):
        hint = "check the columns and units above; to replay it as it is, first use ksched traces import"
        raise InputError("no job fits on the nodes", where=str(table), hint=hint)


def _refuse_table_options(sources: Sequence[Path], options: TableOptions, study: TraceStudy) -> None:
    if not options:
        return
    key, value = next(iter(options.items()))
    first = sources[0]
    if not (is_pipe(first) or first.exists() or is_known_trace(str(first))):
        raise InputError("there is no such file", where=str(first))
    if len(sources) == 1 and not is_pipe(first) and is_experiment_file(first, study):
        if first.is_file():
            refuse_known_file(first, "experiment")
            refuse_other_data(first)
        hint = f"write {key!r} in the file's trace, or use --set trace.{key}=VALUE"
        raise InputError(f"{flag_of(key, value)} does not apply to an experiment file", where=str(first), hint=hint)
    try:
        refuse_job_options(options, lambda key: flag_of(key, options.get(key)), str(first))
    except InputError as error:
        if is_pipe(first):
            error.hint = "a pipe is read as a cluster dump, so save a table to a file first"
        raise


def _print_import(manifests: Mapping[Path, Manifest], store: ResultStore, *, verbose: bool) -> None:
    """Say how the tables were read, before any time is spent on a wrong column or unit.

    If the stored results have read the same tables in the same way, only the warnings are repeated.
    """
    readings = [reading for manifest in manifests.values() for reading in manifest.readings]
    known = [] if verbose else stored_readings(store.plan())
    is_unchanged = bool(readings) and set(known).issuperset(readings)
    print_readings(readings, known)

    console = Console(stderr=True, highlight=False, soft_wrap=True)
    printed: set[str] = set()
    for number, (table, manifest) in enumerate(manifests.items()):
        for record in sorted(manifest.import_records(first_ignored=True), key=lambda record: record.rank):
            if record.note not in printed and (record.rank > Rank.NOTE or not is_unchanged):
                console.print(f"{table}: {record.note}" if number else record.note, markup=False)
            printed.add(record.note)
            # Only verbose output repeats notes, and a marked one would keep the report from being cached.
            if verbose or record.rank > Rank.NOTE:
                mark_printed(record)


def _digest(trace: Trace) -> str:
    text = trace.content_hash + trace.source_hash + trace.manifest.model_dump_json()
    return hashlib.sha256(text.encode()).hexdigest()[:12]


@contextmanager
def _removed_if_unused(inputs: Path, store: ResultStore) -> Iterator[None]:
    """Afterwards remove the new versions that the stored experiment does not name, and the new empty folders."""
    new_folders = [folder for folder in (inputs, *inputs.parents) if not folder.exists()]
    earlier = set(inputs.glob("*/"))
    try:
        yield
    finally:
        experiment = store.root / FILE
        stored = experiment.read_bytes() if experiment.is_file() else b""
        for version in set(inputs.glob("*/")) - earlier:
            if _VERSION.fullmatch(version.name) and version.name.encode() not in stored:
                shutil.rmtree(version, ignore_errors=True)
        for folder in new_folders:
            with suppress(OSError):  # it has other content by now
                folder.rmdir()
