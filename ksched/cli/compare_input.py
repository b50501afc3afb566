"""The input of ``ksched compare``. A job table, or a dump from a pipe or several files, is stored with the results."""

from __future__ import annotations

import hashlib
import shutil
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path

from ksched.cli.table_options import TableOptions
from ksched.common.files import scratch_folder
from ksched.common.plugin_warnings import mark_printed
from ksched.common.terminal import Console
from ksched.common.warning_record import Rank
from ksched.errors import InputError
from ksched.experiments.file import FILE
from ksched.experiments.store import ResultStore
from ksched.experiments.study.flags import experiment_name
from ksched.experiments.sweep import default_output
from ksched.traces import Trace, load_trace, write_trace
from ksched.traces.jobs.import_notes import NO_JOB_FITS
from ksched.traces.known_files import dump_paths, is_job_table, is_pipe, refuse_known_file
from ksched.traces.kubernetes.recorded import require_nodes
from ksched.traces.schema import Manifest
from ksched.traces.sources import is_known_trace


@contextmanager
def input_path(
    sources: Sequence[Path],
    options: TableOptions,
    output: Path | None,
    *,
    dry_run: bool,
    verbose: bool,
    buys_nodes: bool,
) -> Iterator[Path]:
    """Yield the path of the experiment or trace that the arguments stand for, importing them if necessary."""
    first = sources[0]
    if all(map(is_job_table, sources)):
        if len(sources) > 1:
            hint = "give the node table with --nodes FILE, and measured usage with --usage FILE"
            raise InputError("only one job table can be compared", where=str(sources[1]), hint=hint)
        with Console(stderr=True).status("reading the tables"):
            trace = options.read(first)
        _print_reading(trace.manifest, verbose=verbose)
        if not buys_nodes:
            _require_a_fitting_job(trace.manifest, first)
    else:
        _refuse_table_options(sources, options)
        if len(sources) == 1 and not is_pipe(first):
            yield first
            return
        trace = load_trace(sources)
        require_nodes(trace)

    name = experiment_name(trace.name)
    store = ResultStore(scratch_folder() if dry_run else output or default_output(name))
    # Each version has its own folder, since stored results or a running comparison may need the previous one.
    folder = store.inputs_folder(name) / _digest(trace) / name
    with _removed_if_unused(folder.parent, store):
        write_trace(trace, folder, force=True)
        del trace  # the runs read the folder
        try:
            yield folder
        except InputError as error:
            if error.where == str(folder):
                error.where = str(first)
            raise


def _require_a_fitting_job(manifest: Manifest, table: Path) -> None:
    if any(record.kind == NO_JOB_FITS for record in manifest.import_records()):
        hint = "check the columns and units above; to replay it as it is, first use ksched traces import"
        raise InputError("no job fits on the nodes", where=str(table), hint=hint)


def _refuse_table_options(sources: Sequence[Path], options: TableOptions) -> None:
    flags = options.given_flags()
    if not flags:
        return
    first = sources[0]
    hint = "leave it out; to change a trace, use ksched traces edit"
    if is_pipe(first):
        hint = "a pipe is read as a cluster dump, so save a table to a file first"
    elif not first.exists() and not is_known_trace(str(first)):
        raise InputError("there is no such file", where=str(first))
    elif first.is_file() and not dump_paths(sources):
        refuse_known_file(first, "experiment")
    raise InputError(f"{flags[0]} applies only to a job table", where=str(first), hint=hint)


def _print_reading(manifest: Manifest, *, verbose: bool) -> None:
    """Say how the tables were read, before any time is spent on a wrong column or unit."""
    console = Console(stderr=True, highlight=False, soft_wrap=True)
    columns = ", ".join(f"{meaning}={column}" for meaning, column in manifest.columns.items())
    console.print(f"columns: {columns}", markup=False)
    for record in sorted(manifest.import_records(first_ignored=True), key=lambda record: record.rank):
        console.print(record.note, markup=False)
        # Only verbose output repeats notes, and a marked one would keep the report from being cached.
        if verbose or record.rank > Rank.NOTE:
            mark_printed(record)


def _digest(trace: Trace) -> str:
    text = trace.content_hash + trace.manifest.model_dump_json()
    return hashlib.sha256(text.encode()).hexdigest()[:12]


@contextmanager
def _removed_if_unused(version: Path, store: ResultStore) -> Iterator[None]:
    """Afterwards remove a new folder and its new parents, unless the stored experiment refers to it."""
    is_new = not version.exists()
    new_parents = [parent for parent in version.parents if not parent.exists()]
    try:
        yield
    finally:
        experiment = store.root / FILE
        is_used = experiment.is_file() and version.name.encode() in experiment.read_bytes()
        if is_new and not is_used:
            shutil.rmtree(version, ignore_errors=True)
            for parent in new_parents:
                with suppress(OSError):  # it has other content by now
                    parent.rmdir()
