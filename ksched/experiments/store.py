"""Write a result directory, in the layout of ksched.common.result_directory.layout.

Several processes may work on one directory at once. The process that holds a run's lock writes the run under a
temporary name and commits it by one atomic rename.
"""

from __future__ import annotations

import json
import os
import re
import shutil
import socket
import threading
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import Any

import pyarrow as pa

from ksched.common.files import file_sha256, read_json, replacing, staging_folder
from ksched.common.ownership import OwnFiles, entry_names, remove_files, starts_with, visible_entries
from ksched.common.result_directory.axes import axis_columns, result_columns
from ksched.common.result_directory.consent import own_origin
from ksched.common.result_directory.layout import (
    INPUTS,
    ORIGIN,
    POLICIES_FILE,
    RUN_ID_PATTERN,
    SCHEMA_VERSION,
    TABLES,
    ResultDirectory,
    is_run,
    run_files,
)
from ksched.errors import InputError
from ksched.experiments.reuse import USED
from ksched.runs.recording.columns import TableFile, write_table
from ksched.runs.run_spec import RunSpec

try:
    import fcntl
except ImportError:  # Windows has no flock; the atomic rename alone keeps results complete
    fcntl = None  # type: ignore[assignment]


RUN, RUN_ID, STATUS = "run", "run_id", "status"
_DERIVED = ("divergence.json", "until.json", POLICIES_FILE)
_PART = "part-0.parquet"
_PARQUET = b"PAR1"
_INDEX = "runs.parquet"
_EXPERIMENT = "experiment.yaml"
_FOLDERS = ("runs", "timing", "locks", "partial")
_KEYS = {"plan.json": "schema_version", ORIGIN: "experiment", "until.json": "run_ids"}
_KEYS |= {"divergence.json": "entries", POLICIES_FILE: "ideas"}
"""The files that ksched reads back under a fixed name, each with a key that shows that ksched wrote it."""
_PARTIAL_NAME = re.compile(rf"({RUN_ID_PATTERN.pattern}|\w+\.(json|yaml|csv|parquet))\..+\.\d+\.\d+")
_MARKER = "locks/.ksched"
"""It shows that ksched made the folders, until there is a plan."""
_PARTITION = re.compile(rf"{RUN}=run-[0-9a-f]+")
_OTHER_DIRECTORY = "choose an empty or a new directory with -o DIR"


class Claimed(Exception):
    """Another live process is working on this run."""


class ResultStore(ResultDirectory):
    """A result directory opened for writing. Cheap to pickle."""

    @classmethod
    def create(
        cls, root: Path, *, experiment: str, plan: Mapping[str, Any], source: str, source_file: Path | None = None
    ) -> ResultStore:
        """Make or reopen the directory for ``experiment`` and write its plan and its experiment file.

        ``source`` is the text of that file, and ``source_file`` the file from which the experiment was read.
        Raises InputError when the directory belongs to another experiment or an older schema, or cannot be written.
        """
        store = cls(root)
        store._make_folders(experiment)
        own = OwnFiles(store.root, "experiment", lambda folder: [folder / _EXPERIMENT])
        path = store.root / _EXPERIMENT
        # Moving an input aside would change what the same command does next time.
        is_edited_input = source_file is not None and bool(own.edited()) and source_file.resolve() == path.resolve()
        if is_edited_input and path.read_text("utf-8-sig").splitlines() != source.splitlines():
            hint = "move it out of the result directory, and run it from there"
            raise InputError("has your edits, which this run would overwrite", where=str(path), hint=hint)
        # The plan comes first, since it shows other processes whose directory this is.
        store.write(store.plan_file, pretty_json(plan))
        if not is_edited_input:
            own.replace({_EXPERIMENT: source.encode()})
        return store

    def _make_folders(self, experiment: str) -> None:
        self.check_owner(experiment)
        with writing(self.root):
            for folder in _FOLDERS:
                (self.root / folder).mkdir(parents=True, exist_ok=True)
            (self.root / _MARKER).touch()

    @contextmanager
    def reserve(self, experiment: str, identity: str) -> Iterator[None]:
        """Hold the directory for one version of an experiment. Raise InputError if a live process has another."""
        self._make_folders(experiment)
        with ExitStack() as held:
            with writing(self.root), open(self.lock_file("entry"), "ab") as entry:
                # One process at a time looks at the current owner, and takes its place.
                _wait_for_lock(entry.fileno(), is_shared=False)
                owner = held.enter_context(open(self.lock_file("owner"), "a+b", buffering=0))
                try:
                    _lock(owner.fileno())
                    owner.truncate(0)
                    owner.write(identity.encode())
                except Claimed:
                    owner.seek(0)
                    if owner.read() != identity.encode():
                        hint = "wait until it has finished, or choose another directory with -o DIR"
                        problem = "another comparison is running in this directory"
                        raise InputError(problem, where=str(self.root), hint=hint) from None
                _wait_for_lock(owner.fileno(), is_shared=True)
            yield

    def inputs_folder(self, experiment: str) -> Path:
        """Return the folder for inputs given as Python objects. Raise InputError as :meth:`create` does."""
        self.check_owner(experiment)
        return self.root / INPUTS

    def check_owner(self, experiment: str) -> None:
        """Raise InputError unless the directory is new, or holds results of this experiment."""
        if self.root.exists() and not self.root.is_dir():
            raise InputError("this is not a directory", where=str(self.root), hint="choose another with -o DIR")
        if (others := self._other_files()) and not self.holds_results():
            problem = f"this directory holds other files and no results: {entry_names(self.root, others)}"
            raise InputError(problem, where=str(self.root), hint=_OTHER_DIRECTORY)
        for name in _KEYS:
            _require_replaceable(self.root / name)
        index = self.tables / _INDEX
        if index.is_file() and not (_is_torn(index) or starts_with(index, _PARQUET)):
            raise _name_in_use(index)
        plan = self.plan()
        if not plan:
            return
        if plan.get("experiment") != experiment:
            raise InputError(
                f"this directory holds results of the experiment {plan.get('experiment')!r}, not of {experiment!r}",
                where=str(self.root),
                hint="choose another directory with -o DIR",
            )
        if plan.get("schema_version") != SCHEMA_VERSION:
            raise InputError(
                f"these results have schema version {plan.get('schema_version')}, this ksched writes {SCHEMA_VERSION}",
                where=str(self.root),
                hint="choose another directory with -o DIR, or read them with the ksched that wrote them",
            )

    def _other_files(self) -> list[Path]:
        """List what ksched does not put into a directory before its plan."""
        others = []
        for path in visible_entries(self.root):
            if not (path.is_dir() and path.name in (INPUTS, *_FOLDERS)):
                others.append(path)
            elif path.name != INPUTS and not (self.root / _MARKER).exists():
                others += visible_entries(path)
        return others

    @contextmanager
    def claim(self, run_id: str) -> Iterator[None]:
        """Hold the run's lock and remove leftovers of dead processes. Raises Claimed if a live process holds it."""
        with writing(self.root):
            handle = os.open(self.lock_file(run_id), os.O_CREAT | os.O_RDWR, 0o666)
        try:
            if _lock(handle):
                for leftover in self.partial_paths(f"{run_id}.*"):
                    shutil.rmtree(leftover, ignore_errors=True)
            yield
        finally:
            os.close(handle)

    def commit(self, run_id: str, facts: Mapping[str, Any], tables: Mapping[str, pa.Table | TableFile]) -> None:
        """Write a finished run; ``facts`` is run.json without the sizes and hashes, which are added here.

        Tables that are given as files must already be in the run's :meth:`new_folder`.
        """
        folder = self.partial_path(run_id)
        if not folder.is_dir():
            self.new_folder(run_id)
        with writing(self.root, folder):
            files = {}
            for name in sorted(tables):
                path, table = folder / f"{name}.parquet", tables[name]
                if not isinstance(table, TableFile):
                    write_table(path, table)
                files[path.name] = {"bytes": path.stat().st_size, "sha256": file_sha256(path)}
            (folder / "run.json").write_bytes(pretty_json({**facts, "files": files}))
            self._publish(folder, self.run_folder(run_id))
            _remove_run(self.failed_folder(run_id))

    def commit_failure(self, run_id: str, facts: Mapping[str, Any], traceback: str) -> None:
        """Record that the run failed; it is tried again by the next invocation."""
        folder = self.new_folder(run_id)
        with writing(self.root, folder):
            (folder / "run.json").write_bytes(pretty_json(facts))
            (folder / "traceback.txt").write_text(traceback, encoding="utf-8")
            self._publish(folder, self.failed_folder(run_id))

    def discard(self, run_id: str) -> None:
        """Remove a claimed run if it exists, with what was derived from it and is known only by its ID."""
        if not is_run(self.run_folder(run_id)):
            return
        with writing(self.root):
            remove_files(self.tables, [f"{table}/{RUN}={_name(run_id)}/{_PART}" for table in TABLES])
            remove_files(self.root, _DERIVED)
            _remove_run(self.run_folder(run_id))

    def remove(self, path: Path) -> None:
        """Remove a run's files, given its folder, or one of the :meth:`partial_paths`."""
        with writing(self.root):
            if path.parent == self.partial:
                _remove(path)
            else:
                _remove_run(path)

    def relabel(self, spec: RunSpec) -> None:
        """Update what a finished run's ID does not cover: its axis values, and the part of it that is measured."""
        path = self.run_folder(spec.run_id) / "run.json"
        facts = read_json(path)
        config = {key: value for key, value in facts["config"].items() if key != "replicate"}
        if "replicate" in spec.config:
            config["replicate"] = spec.config["replicate"]
        relabelled = facts | {"axes": dict(spec.axes), "trace": spec.trace, "config": config}
        # Unlike ==, JSON tells 1 from 1.0 and heeds the order of keys. Only its indented form is slow.
        if json.dumps(relabelled) != json.dumps(facts):
            self.write(path, pretty_json(relabelled))

    def write_origin(self, experiment: Path, data: Path | None) -> None:
        """Record the locations of the experiment file, of the data folder and of this directory."""
        places = {"experiment": str(experiment.resolve()), "data": None if data is None else str(data.resolve())}
        self.write(self.root / ORIGIN, pretty_json(places | own_origin(self)))

    def write(self, path: Path, data: bytes) -> None:
        """Replace a file of this directory in one step, so that a reader sees the old content or the new."""
        _require_replaceable(path)
        temporary = self.partial_path(path.name)
        with writing(self.root, temporary):
            self.partial.mkdir(exist_ok=True)
            temporary.write_bytes(data)
            os.replace(temporary, path)

    def partial_path(self, name: str) -> Path:
        """Return a temporary path that is unique to this process."""
        return self.partial / f"{name}.{socket.gethostname()}.{os.getpid()}.{threading.get_ident()}"

    def partial_paths(self, pattern: str = "*") -> list[Path]:
        """List the temporary paths of all processes."""
        return sorted(path for path in self.partial.glob(pattern) if _PARTIAL_NAME.fullmatch(path.name))

    def new_folder(self, run_id: str) -> Path:
        """Create an empty folder for a run in progress; :meth:`commit` renames it."""
        folder = self.partial_path(run_id)
        with writing(self.root):
            shutil.rmtree(folder, ignore_errors=True)
            folder.mkdir(parents=True)
        return folder

    def _publish(self, folder: Path, target: Path) -> None:
        _remove_run(target)  # left by an earlier failure or an incomplete run
        if not target.exists():
            os.rename(folder, target)
            return
        # The user keeps files there. run.json comes last, since it makes the run finished.
        for file in sorted(folder.iterdir(), key=lambda file: file.name == "run.json"):
            os.replace(file, target / file.name)
        folder.rmdir()


def _remove_run(folder: Path) -> None:
    remove_files(folder.parent, [f"{folder.name}/{name}" for name in run_files(folder)])


def _require_replaceable(path: Path) -> None:
    """Refuse a file of the user's that has one of the fixed names. A file that a power cut has torn is ksched's."""
    if path.name not in _KEYS or not path.is_file():
        return
    content = read_json(path)
    if _KEYS[path.name] not in content and (content or not _is_torn(path)):
        raise _name_in_use(path)


def _is_torn(path: Path) -> bool:
    return not path.stat().st_size or starts_with(path, b"\0") or starts_with(path, b"{")


def _name_in_use(path: Path) -> InputError:
    hint = "rename the file, or choose another directory with -o DIR"
    return InputError("ksched did not write this file, and needs its name", where=str(path), hint=hint)


def pretty_json(value: Mapping[str, Any]) -> bytes:
    """Format JSON reproducibly: indented, in UTF-8, with one final newline."""
    return (json.dumps(value, indent=1, ensure_ascii=False, allow_nan=False) + "\n").encode()


@contextmanager
def writing(root: Path, temporary: Path | None = None) -> Iterator[None]:
    """Convert an OSError to an InputError, and remove the temporary file or folder."""
    try:
        yield
    except OSError as error:
        if temporary is not None:
            _remove(temporary)
        raise InputError(
            f"cannot write results: {error.strerror or error}",
            where=str(error.filename or root),
            hint="choose a writable directory with -o DIR; finished runs are kept",
        ) from error


def link_run(source: Path, target: Path) -> None:
    """Copy a run atomically, by hard links if possible. A failure only means that the run is simulated again."""
    if is_run(source) and not target.exists():
        for copy in (os.link, shutil.copyfile):
            with suppress(OSError), staging_folder(target.parent) as staging:
                for name in run_files(source):
                    copy(source / name, staging / name)
                staging.rename(target)
                return


def cache_run(source: Path, target: Path) -> None:
    """Copy a run to a cache like :func:`link_run`. It replaces one that used or stored other files."""
    facts = read_json(source / "run.json")
    cached = read_json(target / "run.json")
    if facts and cached and any(facts.get(key) != cached.get(key) for key in (USED, "files")):
        with suppress(OSError):
            _remove_run(target)
    link_run(source, target)


def _remove(path: Path) -> None:
    if path.is_dir():
        shutil.rmtree(path, ignore_errors=True)
    else:
        path.unlink(missing_ok=True)


def _lock(handle: int) -> bool:
    """Take the lock; return False if locks are unsupported, raise Claimed if another process holds it."""
    if fcntl is None:
        return False
    try:
        fcntl.flock(handle, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError as error:
        raise Claimed from error
    except OSError:
        # A file system without locks: two processes may compute the same run twice, and write the same bytes.
        return False
    return True


def _wait_for_lock(handle: int, *, is_shared: bool) -> None:
    if fcntl is not None:
        with suppress(OSError):  # a file system without locks
            fcntl.flock(handle, fcntl.LOCK_SH if is_shared else fcntl.LOCK_EX)


def update_dataset(store: ResultStore) -> None:
    """Bring ``tables/`` up to date with the plan and the finished runs. InputError when it cannot be written.

    Each table is one Parquet data set, partitioned by run::

        DIR/tables/runs.parquet                        one row a cell of the grid: its axes, run, run_id, status
        DIR/tables/pods/run=run-<id>/part-0.parquet    and likewise nodes, decisions, samples, events

    pandas, DuckDB and Polars read a folder or a glob of this form and give every row its ``run``; joined with
    ``runs.parquet`` a row knows its axes. An axis that is called like a column of a result table is ``axis_<name>``
    there (see ksched.common.result_directory.axes).
    The parts are links to the runs' own files, or copies on a file system
    without links. Runs that the current plan does not need are left out.
    """
    plan = store.plan()
    runs = plan.get("runs", [])
    states = {run["run_id"]: store.state(run["run_id"]) for run in runs}
    finished = {run_id for run_id, state in states.items() if state == "done"}
    temporary = store.partial_path(_INDEX)
    with writing(store.root, temporary):
        files = {run_id: os.listdir(store.run_folder(run_id)) for run_id in finished}
        for name in TABLES:
            _update_parts(store, name, [run_id for run_id in finished if f"{name}.parquet" in files[run_id]])
        store.tables.mkdir(exist_ok=True)  # it does not exist before the first run has finished
        taken = result_columns(store.run_folder(min(finished))) if finished else set()
        write_table(temporary, _runs_table(axis_columns(plan.get("axes", ()), taken), runs, states))
        os.replace(temporary, store.tables / _INDEX)


def _update_parts(store: ResultStore, table: str, run_ids: Sequence[str]) -> None:
    folder = store.tables / table
    # A run may lack some tables, and readers reject a data set folder without parts.
    wanted = {f"{RUN}={_name(run_id)}": run_id for run_id in run_ids}
    if not wanted and not folder.exists():
        return
    folder.mkdir(parents=True, exist_ok=True)
    present = set(filter(_PARTITION.fullmatch, os.listdir(folder)))
    remove_files(folder, [f"{name}/{_PART}" for name in present.difference(wanted)])
    for name, run_id in sorted(wanted.items()):
        # Where git cannot check out a link, it leaves a small file with the link's target.
        if name not in present or not starts_with(folder / name / _PART, _PARQUET):
            _link(folder / name / _PART, store.run_folder(run_id) / f"{table}.parquet")


def _name(run_id: str) -> str:
    # Readers guess the type of a partition's values, and an id may happen to be all digits.
    return f"run-{run_id}"


def _link(part: Path, file: Path) -> None:
    """Link ``part`` to ``file``, or copy it. Windows restricts symbolic links, and exFAT has no links at all."""
    part.parent.mkdir(exist_ok=True)
    part.unlink(missing_ok=True)
    for link, source in ((os.symlink, os.path.relpath(file, part.parent)), (os.link, file)):
        with suppress(OSError, NotImplementedError):
            link(source, part)
        if part.exists():  # also if another sweep has just created it
            return
    with replacing(part, "cannot write results") as temporary:
        shutil.copyfile(file, temporary)


def _runs_table(axes: Mapping[str, str], runs: Sequence[Mapping[str, Any]], states: Mapping[str, str]) -> pa.Table:
    cells = [(run["run_id"], cell) for run in runs for cell in run["cells"]]
    columns = {name: pa.array([cell[axis] for _, cell in cells], pa.string()) for axis, name in axes.items()}
    columns[RUN] = pa.array([_name(run_id) for run_id, _ in cells], pa.string())
    columns[RUN_ID] = pa.array([run_id for run_id, _ in cells], pa.string())
    columns[STATUS] = pa.array([states[run_id] for run_id, _ in cells], pa.string())
    return pa.table(columns)
