"""Experiments given as Python objects. Classes, instances and tables are stored as files that the experiment names.

Everything after that (planning, workers, re-simulation) sees an ordinary experiment file.
"""

from __future__ import annotations

import glob
import os
from collections.abc import Mapping, Sequence
from pathlib import Path
from types import UnionType
from typing import Any

import yaml

from ksched import traces
from ksched.common.csv_files import with_row_names
from ksched.common.documents import Document, load_documents, validated
from ksched.common.import_options import CLUSTER_OPTIONS, IMPORT_OPTIONS
from ksched.errors import InputError
from ksched.experiments.file import Experiment, is_trace_name, read_experiment
from ksched.experiments.identity import sha256
from ksched.framework.configure.private_copy import is_isolating
from ksched.runs.policies.python_objects import DIGEST_LENGTH, PolicyInputs
from ksched.traces import Trace
from ksched.traces.edit.own_cluster import is_node_count
from ksched.traces.known_files import dump_paths, expand_wildcards, is_job_table
from ksched.traces.sources import load_to_edit
from ksched.traces.table_source import ImportKeys, import_options, refuse_job_options
from ksched.traces.trace import compacted


class Inputs(PolicyInputs):
    """Converts the policies, traces and other keys of an experiment to the plain data of an experiment file."""

    def experiment(self, keys: Mapping[str, Any], caller: str) -> Experiment:
        """Read the keys of an experiment file. Paths are relative to the working directory; errors name ``caller``."""
        keys = dict(keys)
        is_layered = len(_policy_layers(keys)) > 1
        of_policy = self.policy if is_layered else self.submit
        if keys.get("defaults") != "fixed" and not is_layered:
            of_policy = self._submit_with_names
        for kind, convert in (("policy", of_policy), ("trace", self.trace)):
            axes = keys.get("axes")
            if keys.get(kind) is not None:
                keys[kind] = convert(keys[kind])
            elif isinstance(axes, Mapping) and isinstance(axes.get(kind), Mapping) and "target" not in axes[kind]:
                keys["axes"] = {**axes, kind: {name: convert(value) for name, value in axes[kind].items()}}
        keys = self.plain(keys)
        if is_layered:
            self.submit_layers(_policy_layers(keys))
        (document,) = load_documents(yaml.safe_dump(keys, sort_keys=False, allow_unicode=True), caller)
        return read_experiment(_Unnumbered(document), Path(caller).absolute())

    def _submit_with_names(self, given: Any) -> dict[str, Any]:
        """Keep names such as ``backfill``, which choose defaults, unless a plugin has to be taken from memory."""
        if isinstance(given, str) and ":" not in given and is_isolating():
            return {"profile": given}
        return self.submit(given)

    def trace(self, given: Any, nodes: Any = None, options: Mapping[str, Any] | None = None) -> dict[str, Any]:
        """Convert job tables, a cluster dump, a Trace, a trace's name or folder, or a mapping to a fragment.

        ``options`` are import options. Those about jobs need job tables.
        """
        options = dict(options or {})
        if nodes is not None:
            options["nodes"] = nodes
        if _is_job_tables(given):
            given = {"jobs": given}
        if isinstance(given, Mapping):
            for key in options.keys() & given.keys():
                raise InputError(f"{key!r} is given both as an argument and in the workload", hint="keep one")
            if "jobs" in given:
                return self._imported(given, options)
            fragment = dict(given)
            options |= {key: fragment.pop(key) for key in CLUSTER_OPTIONS if key in fragment}
        refuse_job_options(options, lambda key: f"{key}=")
        cluster = self.cluster(options)
        if isinstance(given, Mapping):
            fragment = dict(self.plain(fragment))
        elif isinstance(given, Trace):
            fragment = {"path": self._store_trace(given)}
        elif _is_list_of(given, Trace):
            fragment = {"path": self.plain(given)}
        elif paths := dump_paths(given):
            gets_nodes = not is_node_count(cluster.get("nodes", "0"))
            fragment = {"path": self._store_trace(load_to_edit(paths, None, gets_nodes=gets_nodes))}
        else:
            fragment = {"name" if is_trace_name(os.fspath(given)) else "path": os.fspath(given)}
        return fragment | cluster

    def cluster(self, options: Mapping[str, Any]) -> dict[str, Any]:
        """Convert the options of a cluster to keys. Stored results get their own copy of each file."""
        keys = dict(options)
        if keys.get("nodes") is not None:
            keys["nodes"] = self._table_path(keys["nodes"], "nodes")
        if keys.get("signals") is not None:
            keys["signals"] = [self._table_path(table, "signals") for table in _listed_tables(keys["signals"])]
        return {key: self.plain(value) for key, value in keys.items() if value is not None}

    def _imported(self, fragment: Mapping[str, Any], options: Mapping[str, Any]) -> dict[str, Any]:
        """Import the job tables of a fragment, and name the stored traces in their place."""
        keys = {**fragment, **options}
        if any(_has_placeholder(keys.get(key)) for key in ("jobs", *IMPORT_OPTIONS)):  # each cell imports its own
            return dict(self.plain(keys))
        tables = _listed_tables(keys.pop("jobs"))
        given = {key: keys.pop(key) for key in IMPORT_OPTIONS if key in keys}
        files = {key: given.pop(key) for key in list(given) if IMPORT_OPTIONS[key].names_files}
        checked = import_options(validated(ImportKeys, Document(self.plain(given))))

        from ksched.traces.jobs.shared_nodes import import_together  # it imports pandas

        paths = [self._store_trace(trace) for trace in import_together(tables, **files, **checked)]
        return {"path": paths if len(paths) > 1 else paths[0], **self.plain(keys)}

    def plain(self, value: Any) -> Any:
        """Convert a value, at any depth, to what YAML can hold. A trace is stored, and becomes its path."""
        if isinstance(value, Trace):
            return self._store_trace(value)
        if isinstance(value, Mapping):
            value = dict(value)
            for key in ("calls", "round_trips"):
                if hasattr(value.get(key), "columns"):
                    value[key] = self._store_table(with_row_names(value[key]), key)
            for key, item in value.items():
                _refuse_data_frame(key, item)
        return super().plain(value)

    def _table_path(self, table: Any, name: str) -> str:
        """Return the path of a table. The nodes may also be a count, a share or a trace."""
        if not isinstance(table, str | int | os.PathLike):
            return self._store_table(table, name)
        path = Path(str(table))
        if self._folder is None or not (path.is_file() and os.access(path, os.R_OK)):
            return str(table)
        content = path.read_bytes()
        return str(self._store(f"{sha256(content)[:DIGEST_LENGTH]}/{path.name}", content))

    def _store_table(self, table: Any, name: str) -> str:
        from ksched.traces.table_reader.table_files import as_parquet

        content = as_parquet(table, called=name)
        return str(self._store(f"{name}-{sha256(content)[:DIGEST_LENGTH]}.parquet", content))

    def _store_trace(self, trace: Trace) -> str:
        digest = sha256(trace.content_hash + trace.source_hash + trace.manifest.model_dump_json())[:DIGEST_LENGTH]
        folder = self._path(digest) / (Path(trace.name).name.strip(".") or "trace")
        if not folder.exists():
            traces.write_trace(compacted(trace), folder)
        return str(folder)


def _refuse_data_frame(key: object, value: Any) -> None:
    """Raise InputError for a table in memory, which its method ``filter`` would let pass for a plugin."""
    is_of_library = type(value).__module__.partition(".")[0] in ("pandas", "polars", "pyarrow")
    if not (is_of_library and hasattr(value, "columns")):
        return
    hint = "if it takes a table, write this one to a file, and give the path"
    if key == "usage":
        hint = 'give measured usage with the job table, as the workload {"jobs": jobs, "usage": table}'
    raise InputError(f"the key {key!r} cannot be a {type(value).__name__}", hint=hint)


def _is_list_of(value: Any, kind: type | UnionType) -> bool:
    return isinstance(value, list | tuple) and bool(value) and all(isinstance(item, kind) for item in value)


def _is_job_tables(given: Any) -> bool:
    """Return whether a workload is one job table or several, in memory or in files."""
    if isinstance(given, Mapping | Trace) or _is_list_of(given, Trace):
        return False
    if isinstance(given, str | os.PathLike):
        if os.path.exists(given):
            return os.path.isfile(given) and not dump_paths(given)
        return glob.has_magic(os.fspath(given))
    if _is_list_of(given, str | os.PathLike):
        return all(is_job_table(Path(path)) for path in given) or not dump_paths(given)
    return True


def _listed_tables(given: Any) -> list[Any]:
    """List the tables that a value stands for. A list of records is one table."""
    is_list = isinstance(given, list | tuple) and any(map(_is_table, given))
    tables = []
    for table in given if is_list else [given]:
        if isinstance(table, str | os.PathLike):
            tables += expand_wildcards([Path(table)])
        else:
            tables.append(table)
    return tables


def _is_table(item: Any) -> bool:
    """Tell a table from a record."""
    return isinstance(item, str | os.PathLike) or hasattr(item, "columns") or _is_list_of(item, Mapping)


def _has_placeholder(value: Any) -> bool:
    if isinstance(value, Mapping):
        value = list(value.values())
    if _is_list_of(value, str):
        return any(map(_has_placeholder, value))
    return isinstance(value, str) and "${" in value


def _policy_layers(keys: Mapping[str, Any]) -> list[list[Any]]:
    """List the fragments of the ``policy`` key, and those of each axis that targets the policy."""
    layers = [] if keys.get("policy") is None else [[keys["policy"]]]
    axes = keys.get("axes")
    if not isinstance(axes, Mapping):
        return layers
    for name, axis in axes.items():
        if isinstance(axis, Mapping) and axis.get("target", name) == "policy":
            values = axis.get("values") if "target" in axis else axis
            if isinstance(values, Mapping):
                layers.append(list(values.values()))
    return layers


def is_inline(experiment: Experiment) -> bool:
    """Return whether an experiment's keys are the keyword arguments of a call."""
    return isinstance(experiment.document, _Unnumbered)


class _Unnumbered(Document):
    """A generated document. Messages leave out line numbers, since the user never saw its text."""

    def __init__(self, parsed: Document) -> None:
        super().__init__(parsed.data, parsed.file, parsed.text)
        self._parsed = parsed

    def written(self, path: Sequence[str | int]) -> str | None:
        return self._parsed.written(path)
