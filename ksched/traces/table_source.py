"""Job tables as the source of a trace: their import options as keys, and a text from which a worker imports them."""

from __future__ import annotations

import glob
import json
import os
from collections.abc import Callable, Iterable, Iterator, Mapping
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any, TypeVar, get_origin

from pydantic import BeforeValidator, Field, create_model

from ksched.common.files import file_sha256
from ksched.common.import_options import CLUSTER_OPTIONS, IMPORT_OPTIONS, ImportOption
from ksched.common.options import Options
from ksched.errors import InputError
from ksched.traces.trace import Trace

if TYPE_CHECKING:
    from ksched.traces.jobs.node_list import Proposal

TABLES = "tables:"
"""Prefix of a trace source that consists of a job table, its options and the hashes of their files, as JSON."""
_Model = TypeVar("_Model", bound=Options)


def _as_list(value: Any) -> Any:
    return [value] if isinstance(value, str) else value


def _field(option: ImportOption) -> tuple[Any, Any]:
    value_type = option.type
    if value_type is bool:
        return bool, Field(False, description=option.description)
    if get_origin(value_type) is list:
        return Annotated[list[str], BeforeValidator(_as_list)], Field([], description=option.description)
    if get_origin(value_type) is dict:
        return value_type, Field({}, description=option.description)
    if value_type is Path:
        value_type = str
    return value_type | None, Field(None, description=option.description)


def with_import_keys(model: type[_Model], keys: Iterable[str] = tuple(IMPORT_OPTIONS)) -> type[_Model]:
    """Add a key for each of some import options to a model; by default for all."""
    fields: dict[str, Any] = {key: _field(IMPORT_OPTIONS[key]) for key in keys}
    return create_model(model.__name__, __base__=model, __doc__=model.__doc__, __module__=model.__module__, **fields)


def with_cluster_keys(model: type[_Model]) -> type[_Model]:
    """Add a key for each option that describes the cluster."""
    return with_import_keys(model, CLUSTER_OPTIONS)


def refuse_job_options(options: Mapping[str, Any], spell: Callable[[str], str], where: str | None = None) -> None:
    """Raise InputError if an option has nothing to read, since the workload is no job table."""
    has_tables = bool(options.get("nodes") is not None or options.get("signals") is not None)
    for key in options:
        if key not in CLUSTER_OPTIONS:
            raise InputError(f"{spell(key)} applies only to a job table", where=where, hint="leave it out")
        if not has_tables:
            tables = f"a job table, {spell('nodes')} or {spell('signals')}"
            raise InputError(f"{spell(key)} applies only to {tables}", where=where, hint="leave it out")


@with_import_keys
class ImportKeys(Options):
    """The import options alone."""


def import_options(keys: Options) -> dict[str, Any]:
    """Return the import options that are set in a model, as keywords of ``from_jobs``."""
    return keys.model_dump(include=set(IMPORT_OPTIONS), exclude_defaults=True)


def table_source(jobs: str, options: Mapping[str, Any], folder: Path) -> str:
    """Return the source of a job table's trace. Paths are relative to ``folder``."""
    if glob.has_magic(jobs) and not os.path.exists(folder / jobs):
        hint = "list the tables, as in jobs: [seed1.csv, seed2.csv]"
        raise InputError("an experiment file takes no wildcards", where=jobs, hint=hint)
    located = dict(options)
    for key, value in options.items():
        if IMPORT_OPTIONS[key].type is Path:
            located[key] = str((folder / value).resolve())
        elif IMPORT_OPTIONS[key].names_files:
            located[key] = [str((folder / path).resolve()) for path in value]
    # A link keeps its own name, which becomes that of the trace.
    jobs = os.path.abspath(folder / jobs)
    return TABLES + json.dumps({"jobs": jobs, "options": located, "hashes": dict(_hashes(jobs, located))})


def on_proposal(source: str, proposal: Proposal | None) -> str:
    """Return the source of the same job table on nodes that it shares with others."""
    if proposal is None:
        return source
    return TABLES + json.dumps(json.loads(source.removeprefix(TABLES)) | {"proposal": proposal})


def import_source(source: str, proposal: Proposal | None = None) -> Trace:
    """Import the tables of a source. Raise InputError if one has changed, since runs are identified by its content."""
    from ksched.traces.jobs.from_jobs import from_jobs  # imports pandas
    from ksched.traces.jobs.node_list import Proposal

    described = json.loads(on_proposal(source, proposal).removeprefix(TABLES))
    options = described["options"]
    if "proposal" in described:
        options = options | {"nodes": Proposal(*described["proposal"])}
    trace = from_jobs(described["jobs"], **options)
    for path, digest in _hashes(described["jobs"], described["options"]):
        if digest != described["hashes"].get(path):
            raise InputError("changed after the experiment was started", where=path, hint="start it again")
    return trace


def source_name(source: str) -> str:
    """Name a trace source in a message."""
    if source.startswith(TABLES):
        return str(json.loads(source.removeprefix(TABLES))["jobs"])
    return source


def _hashes(jobs: str, options: Mapping[str, Any]) -> Iterator[tuple[str, str]]:
    paths = [jobs]
    for key, value in options.items():
        if IMPORT_OPTIONS[key].names_files:
            paths += _as_list(value)
    for path in paths:
        if os.path.isfile(path) and os.access(path, os.R_OK):  # the import reports the others
            yield path, file_sha256(Path(path))
