"""Find traces by directory, by name, or in the raw files of a public data set."""

from __future__ import annotations

import os
import sys
from collections.abc import Iterable, Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import lru_cache
from pathlib import Path
from typing import Any

from ksched.common.nouns import did_you_mean
from ksched.errors import InputError, nearest
from ksched.traces.download.data_sets import DATA_SETS, DataSet, data_set_of, source_hint
from ksched.traces.download.downloads import cache_folder, fetch, missing_files, remembered_sha256, terms_of_use
from ksched.traces.formats import TraceFormat, format_names, found_files, trace_format
from ksched.traces.known_files import FROM_PROMETHEUS, dump_paths, refuse_known_file
from ksched.traces.named.named_workloads import (
    NAMED_WORKLOADS,
    NamedWorkload,
    ServiceWorkload,
    TrafficWorkload,
    build_workload,
)
from ksched.traces.named.workload_cache import cached_trace
from ksched.traces.trace import MANIFEST, Trace, read_manifest, read_trace

DATA_VARIABLE = "KSCHED_DATA"
PATH_VARIABLE = "KSCHED_TRACES"
PROMETHEUS = "prometheus"
"""The format whose data is a server, and not a folder."""
DEFAULT_VARIANT = "default"
ARCHIVES = ("*.tar", "*.tar.*", "*.tgz", "*.zip", "*.7z")
OWN_FILES = "convert a job table with `ksched traces import FILE`"


@dataclass(frozen=True)
class TraceSource:
    """The name, description and path of a trace that :func:`load_trace` can find."""

    name: str
    description: str
    where: Path


def load_to_edit(source: Any, data: Path | None, *, gets_nodes: bool) -> Trace:
    """Load a trace as :func:`load_trace` does. If it ``gets_nodes``, its own are about to be replaced."""
    if gets_nodes and not isinstance(source, Trace) and (paths := dump_paths(source)):
        return _load_dump(paths, gets_nodes=True)
    return load_trace(source, data=data)


def _load_dump(paths: Sequence[Path], *, gets_nodes: bool = False) -> Trace:
    read_files = trace_format("kubectl").read_files
    assert read_files is not None
    return read_files(paths, gets_nodes=gets_nodes)


def load_trace(
    source: str | Path | Sequence[str | Path] | Trace,
    *,
    data: Path | str | None = None,
    initial: Path | str | None = None,
) -> Trace:
    """Load a trace and validate its required tables.

    Args:
        source: A trace directory, a dump of a Kubernetes cluster, a name from :func:`available_traces`, or
            FORMAT:NAME for a public trace, such as ``swf:KTH-SP2-1996-2.1-cln``.
            FORMAT alone selects its only or default trace. A named workload such as ``philly-busy`` downloads
            its files if they are neither in ``data`` nor in the cache. A dump may be a file, a folder, a list of
            them, or "-" for standard input.
        data: The folder of public traces (default: $KSCHED_DATA). It precedes the cache of downloads.
            For ``prometheus``, the URL of a server, whose last seven days are read.
        initial: For ``prometheus`` and ``audit-log``, a snapshot with the objects that they do not show.

    Returns:
        The trace.

    Raises:
        InputError: There is no such trace, or it is damaged.

    Examples:
        >>> ksched.load_trace("quickstart").nodes.num_rows
        150
    """
    if source == PROMETHEUS and "://" in str(data):
        from ksched.traces.prometheus.conversion import read_prometheus

        return read_prometheus(str(data), initial=None if initial is None else Path(initial))
    if initial is not None:
        name, _, variant = str(source).partition(":")
        return read_format(name, variant, None if data is None else Path(data), Path(initial))
    if isinstance(source, Trace):
        return source
    if paths := dump_paths(source):
        return _load_dump(paths)
    if not isinstance(source, str | os.PathLike):
        raise InputError(
            f"expected the name or folder of a trace, found a value of type {type(source).__name__}",
            hint="ksched.traces.from_jobs(jobs, nodes) converts a job table",
        )
    text, data = str(source), None if data is None else Path(data)
    name, colon, variant = text.partition(":")
    if colon and name in format_names():
        return read_format(name, variant, data)
    path = Path(source)
    # A folder of results may have the name of the trace that they are about.
    if (path / MANIFEST).is_file() or (path.is_dir() and not is_known_trace(text)):
        return read_trace(path)
    if folder := _stored_trace(text):
        return read_trace(folder)
    if text in NAMED_WORKLOADS:
        return load_workload(NAMED_WORKLOADS[text], data)
    if text in format_names():
        return read_format(text, "", data)
    if path.is_file():
        refuse_known_file(path, "trace")
        raise InputError("this is a file; a trace is a directory", where=text, hint=OWN_FILES)
    if text == PROMETHEUS:
        raise InputError("convert the history first", where=text, hint=FROM_PROMETHEUS)
    if text in DATA_SETS:
        return load_trace(DATA_SETS[text].trace_name, data=data)
    known = [s.name for s in available_traces(data)]
    if path.name != text:
        named = f"there is a trace of that name: write name: {path.name}" if path.name in known else _beside(path)
        raise InputError("no such trace directory", where=text, hint=named or "see `ksched traces list`")
    hint = did_you_mean(text, known, quoted=False) or _beside(path) or "known: " + (", ".join(known) or "none")
    raise InputError("no such trace directory, and no trace of that name", where=text, hint=hint)


def is_known_trace(text: str) -> bool:
    """Return whether :func:`load_trace` knows this name, apart from the folders in the working directory."""
    if text in NAMED_WORKLOADS or text in DATA_SETS or text.partition(":")[0] in format_names():
        return True
    return _stored_trace(text) is not None


def _stored_trace(name: str) -> Path | None:
    if Path(name).name != name or name in (".", ".."):
        return None
    return next((folder / name for folder in trace_folders() if (folder / name / MANIFEST).is_file()), None)


def workload_named(name: str) -> NamedWorkload | None:
    """Return the named workload that :func:`load_trace` builds for a name, unless a user's trace has that name."""
    if name not in NAMED_WORKLOADS or Path(name, MANIFEST).is_file() or _stored_trace(name):
        return None
    return NAMED_WORKLOADS[name]


def provide_files(data_set: DataSet, data: Path | None) -> tuple[Path, str]:
    """Find a data set in the user's files, or else in the cache, downloading what that lacks.

    Returns:
        Its folder, and the names and hashes of its files.
    """
    if data is not None and not data.exists():
        raise InputError("there is no such file or folder", where=str(data))
    reader = trace_format(data_set.format)
    folder = _given_folder(data)
    is_first_use = False
    if folder is None or data_set.variant not in reader.variants(folder):
        is_first_use = bool(missing_files(DATA_SETS[data_set.name]))
        folder = fetch(data_set)
    digest = _files_digest(data_set, folder, reader.variants(folder)[data_set.variant])
    if is_first_use:
        sys.stderr.write(terms_of_use(_source_trace(data_set.trace_name, folder, digest).manifest) + "\n")
    return folder, digest


def _files_digest(data_set: DataSet, folder: Path, main_file: Path) -> str:
    """Hash each file that a reader may take for one of a data set, whatever its suffix."""
    if main_file.is_dir():
        return _digest_of(main_file.iterdir())
    if data_set.archive:
        return _digest_of([main_file])
    patterns = [f"{Path(file.name).stem}*" for file in data_set.files]
    paths = {main_file, *found_files(folder, *patterns)}
    for pattern in patterns:  # also a plain file that has a gzipped copy
        paths.update(main_file.parent.glob(pattern))
    return _digest_of(paths)


def _digest_of(paths: Iterable[Path]) -> str:
    return ascii([(path.name, remembered_sha256(path)) for path in sorted(paths) if path.is_file()])


def provide_trace(name: str, data: Path | None) -> str:
    """Return a trace's full name. openb's workloads need no edit, so they are downloaded like named workloads."""
    if name == "openb":
        name = DATA_SETS[name].trace_name
    format_name, _, variant = name.partition(":")
    if format_name == "openb" and (data_set := data_set_of(format_name, variant)):
        provide_files(data_set, data)
    return name


def load_workload(workload: NamedWorkload, data: Path | None) -> Trace:
    """Load a named workload, downloading its files if they are missing."""
    built = _built_workload(workload, *provide_files(workload.data_set, data))
    # Tables are immutable, but a caller may replace the manifest of its trace.
    return Trace(built.manifest, built.where, built.table)


@lru_cache(maxsize=len(NAMED_WORKLOADS))
def _built_workload(workload: NamedWorkload, folder: Path, digest: str) -> Trace:
    """Load a workload once per process, not once per draw."""

    def take_source() -> Trace:
        source = _source_trace(workload.source, folder, digest)
        _source_trace.cache_clear()  # it is too large to keep
        return source

    def build() -> Trace:
        if isinstance(workload, ServiceWorkload):
            from ksched.traces.named.service_workloads import build_services  # the edits import this module

            return build_services(workload, take_source)
        if isinstance(workload, TrafficWorkload):
            from ksched.traces.named.service_workloads import build_with_traffic

            return build_with_traffic(workload, take_source())
        return build_workload(workload, _source_trace(workload.source, folder, digest))

    return cached_trace(workload, digest, "whole", build)


@lru_cache(maxsize=1)
def _source_trace(source: str, folder: Path, digest: str) -> Trace:
    """Read a public trace once for several of its periods."""
    return load_trace(source, data=folder)


def read_format(name: str, variant: str = "", data: Path | None = None, initial: Path | None = None) -> Trace:
    """Read one trace of a public format. An empty ``variant`` selects the default or only one."""
    if initial is None:
        reader = trace_format(name)
    elif name == "audit-log":
        from ksched.traces.formats.audit_log import audit_format

        reader = audit_format(initial)
    else:
        raise InputError(
            "only prometheus, with a URL, and audit-log take an initial snapshot",
            where=str(initial),
            hint="leave it out",
        )
    folder = _fetched_folder(reader, variant, data) or data_folder(data, name)
    if folder.is_file():
        refuse_known_file(folder, name)
    if not variant:
        there = list(reader.variants(folder))
        if not there:
            raise _nothing_found(reader, folder)
        if DEFAULT_VARIANT in there:
            there = [DEFAULT_VARIANT]
        if len(there) > 1:
            listed = ", ".join(there[:12]) + (" ..." if len(there) > 12 else "")
            raise InputError(f"there are several traces of {name}", hint=f"write {name}:NAME with one of: {listed}")
        variant = there[0]
    try:
        return reader.read(folder, variant)
    except InputError as error:
        if not source_hint(name) or folder.is_file() or variant.partition("@")[0] in reader.variants(folder):
            raise
        raise InputError(error.message, where=error.where, hint=_with_source(error.hint, name)) from None


def _fetched_folder(reader: TraceFormat, variant: str, data: Path | None) -> Path | None:
    """Return the cache's folder with a trace, unless the user's own files come first."""
    data_set = data_set_of(reader.name, variant)
    if data_set is None or missing_files(data_set):
        return None
    # FORMAT with --data means whatever trace is there, and a mistyped folder must not pass unnoticed.
    if data is not None and not (variant and data.is_dir()):
        return None
    folder = _given_folder(data)
    if folder is not None:
        own_variants = reader.variants(folder)
        if data_set.variant in own_variants or (own_variants and not variant):
            return None
    return cache_folder(data_set)


def _with_source(hint: str | None, name: str) -> str | None:
    """Add a line to a hint that says where to get the files of a public format."""
    return "\n  ".join(filter(None, [hint, source_hint(name)])) or None


def _nothing_found(reader: TraceFormat, folder: Path) -> InputError:
    """Explain why a folder has none of a format's files."""
    if not folder.exists():
        return InputError("there is no such folder", where=str(folder))
    packed = [path.name for pattern in ARCHIVES for place in ("", "*/") for path in folder.glob(place + pattern)]
    hint = f"{reader.title}: expected {reader.files or 'others'}"
    if folder.is_dir():
        hint += " in it, its subfolders or those of traces/"
    if packed:
        hint += f"; unpack {sorted(packed)[0]} first if it holds them"
    return InputError(f"there are no files of {reader.name}", where=str(folder), hint=_with_source(hint, reader.name))


def _beside(path: Path) -> str | None:
    """Suggest the trace with the most similar name in the same folder."""
    close = nearest(path.name, [manifest.parent.name for manifest in path.parent.glob(f"*/{MANIFEST}")])
    return f"did you mean {path.with_name(close)}?" if close else None


def available_traces(data: Path | None = None) -> list[TraceSource]:
    """List the traces that can be loaded by name. Of two with the same name, the first is kept.

    Nothing is downloaded. The path of a named workload is the folder of the cache that its files would go to.

    Args:
        data: The folder of public traces (default: $KSCHED_DATA, if set).

    Returns:
        The name, description and path of each trace, in a fixed order.

    Raises:
        InputError: A manifest is damaged.

    Examples:
        >>> "quickstart" in [source.name for source in ksched.traces.available_traces()]
        True
    """
    found: dict[str, TraceSource] = {}
    for folder in trace_folders():
        for path in sorted(folder.glob(f"*/{MANIFEST}")):
            name = path.parent.name
            if name not in found:
                found[name] = TraceSource(name, read_manifest(path.parent).source, path.parent)
    for name, workload in NAMED_WORKLOADS.items():
        found.setdefault(name, TraceSource(name, workload.description, cache_folder(workload.data_set)))
    if _given_folder(data) is not None:
        for name in format_names():
            with suppress(InputError):  # an installed reader that cannot be loaded hides no other trace
                reader = trace_format(name)
                title = reader.title if reader.verified else f"{reader.title} (unverified)"
                for variant, path in reader.variants(data_folder(data)).items():
                    found[f"{name}:{variant}"] = TraceSource(f"{name}:{variant}", title, path)
    for data_set in DATA_SETS.values():
        name = data_set.trace_name
        if name not in found and not missing_files(data_set):
            found[name] = TraceSource(name, trace_format(data_set.format).title, cache_folder(data_set))
    return list(found.values())


def trace_folders() -> list[Path]:
    """List the folders searched for named traces: $KSCHED_TRACES, ./traces, the repository's and the package's."""
    package = Path(__file__).resolve().parent.parent
    folders = [*map(Path, filter(None, os.environ.get(PATH_VARIABLE, "").split(os.pathsep))), Path("traces")]
    if (package.parent / "pyproject.toml").is_file():
        folders.append(package.parent / "traces")
    folders.append(package / "_shipped" / "traces")
    return list(dict.fromkeys(folder.resolve() for folder in folders if folder.is_dir()))


def data_folder(data: Path | None, name: str | None = None) -> Path:
    """Return ``data`` or else $KSCHED_DATA. Raise InputError if neither is set."""
    folder = _given_folder(data)
    if folder is None:
        hint = _with_source(f"give their folder with --data DIR or ${DATA_VARIABLE}", name or "")
        raise InputError("the raw files of this trace are not part of ksched", where=name, hint=hint)
    return folder


def _given_folder(data: Path | None) -> Path | None:
    if data is None and os.environ.get(DATA_VARIABLE):
        return Path(os.environ[DATA_VARIABLE])
    return data
