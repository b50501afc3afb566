"""Experiments given as Python objects. Classes, instances and tables are stored as files that the experiment names.

Everything after that (planning, workers, re-simulation) sees an ordinary experiment file.
"""

from __future__ import annotations

import atexit
import os
import shutil
import sys
import tempfile
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, nullcontext, suppress
from functools import cache
from itertools import chain
from pathlib import Path
from typing import TYPE_CHECKING, Any

import numpy as np
import yaml
from pydantic import BaseModel

from ksched import traces
from ksched.documents import Document, load_documents
from ksched.errors import InputError
from ksched.experiments.file import Experiment, is_trace_name, read_experiment
from ksched.experiments.identity import ID_LENGTH, sha256
from ksched.experiments.policy_names import fragment_of_names, is_profile_file, split_names
from ksched.experiments.store import writing
from ksched.framework.configure import registry
from ksched.framework.configure.plugin_sources import imported_files
from ksched.framework.configure.private_copy import is_isolating, originals, own_copy
from ksched.traces import Trace
from ksched.traces.known_files import dump_paths

if TYPE_CHECKING:
    from ksched.framework.configure.snapshots import Snapshot

_WITHOUT_PLUGINS = ("args", "command", "configuration", "disable", "disabled", "pluginConfig")


@cache
def scratch_folder() -> Path:
    """Return a temporary folder that is deleted when this process exits."""
    folder = Path(tempfile.mkdtemp(prefix="ksched-"))
    atexit.register(shutil.rmtree, folder, ignore_errors=True)
    return folder


class Inputs:
    """Converts Python objects to the plain data of an experiment file.

    Files are named by their content, and stored in ``folder`` (default: until this process exits).
    """

    def __init__(self, folder: Path | None = None) -> None:
        self._folder = folder
        self._references: dict[int, str] = {}
        """The references of the plugins that were stored together for the current policy, by their IDs."""
        self._has_named_modules = False
        self.snapshots: list[Snapshot] = []
        """Those taken so far, without their content."""

    def experiment(self, keys: Mapping[str, Any], caller: str) -> Experiment:
        """Read the keys of an experiment file. Paths are relative to the working directory; errors name ``caller``."""
        keys = dict(keys)
        is_layered = len(_policy_layers(keys)) > 1
        for kind, convert in (("policy", self.policy if is_layered else self.submit), ("trace", self.trace)):
            axes = keys.get("axes")
            if keys.get(kind) is not None:
                keys[kind] = convert(keys[kind])
            elif isinstance(axes, Mapping) and isinstance(axes.get(kind), Mapping) and "target" not in axes[kind]:
                keys["axes"] = {**axes, kind: {name: convert(value) for name, value in axes[kind].items()}}
        keys = self.plain(keys)
        if is_layered:
            self._submit_layers(_policy_layers(keys))
        (document,) = load_documents(yaml.safe_dump(keys, sort_keys=False, allow_unicode=True), caller)
        return read_experiment(_Unnumbered(document), Path(caller).absolute())

    def submit(self, given: Any) -> dict[str, Any]:
        """Convert a policy like :meth:`policy`. A plugin that is named by its module is taken as it is in memory."""
        if isinstance(given, str):
            given = self.policy(given)
        _import_named(given)
        return dict(self.as_submitted(given, self.policy))

    def _submit_layers(self, layers: list[list[Any]]) -> None:
        """Submit fragments together and in place. They are merged, so a plugin needs one reference in all of them."""
        fragments = [fragment for fragment in chain.from_iterable(layers) if isinstance(fragment, dict)]
        _import_named(fragments)
        for fragment, submitted in zip(fragments, self.as_submitted(fragments, self.plain_policy), strict=True):
            fragment.update(submitted)

    @originals()
    def as_submitted(self, given: Any, convert: Callable[[Any], Any]) -> Any:
        """Convert a policy with snapshots of the plugins that it names in modules which are imported."""
        classes = {}
        for reference in _names_in(given):
            module = registry.user_module_of(reference)
            if ".py:" in reference and not is_isolating():  # its runs must not be reused either
                classes[reference] = registry.find(reference).cls
            elif module in sys.modules:
                plugin = registry.find(reference)
                if module != "__main__":
                    plugin.source_hash()  # refuses a module whose file was edited after its import
                    imported_files([module])  # and one whose helper was
                classes[reference] = plugin.cls
        if classes:
            self._has_named_modules = True
            try:
                with suppress(InputError):  # each process then imports the module, and warns if runs share it
                    return convert(_replaced(given, classes))
            finally:
                self._has_named_modules = False
        return convert(given)

    def policy(self, given: Any) -> dict[str, Any]:
        """Convert a mapping, a profile file, names (``A+B``), a plugin or a list of plugins to a fragment.

        Plugins are enabled at all their extension points. If any of them scores, they replace the default scores.
        """
        if given is None or (isinstance(given, str) and given == "default"):
            return {}
        if isinstance(given, Mapping):
            return dict(self.plain_policy(given))
        if isinstance(given, str | os.PathLike) and is_profile_file(Path(given)):
            return {"profile": os.fspath(given)}
        if isinstance(given, str):
            return _fragment_of(split_names(given))
        plugins = given if isinstance(given, list | tuple) else [given]
        with self._together(plugins):
            return _fragment_of([self._reference(plugin) for plugin in plugins])

    def plain_policy(self, given: Any) -> Any:
        """Convert a policy like :meth:`plain`, so that its plugins keep the variables that they share."""
        with self._together(given):
            return self.plain(given)

    @contextmanager
    def _together(self, policy: Any) -> Iterator[None]:
        named: dict[str, object] = {}
        for plugin in {id(plugin): plugin for plugin in _plugins_in(policy)}.values():
            name = (plugin if isinstance(plugin, type) else type(plugin)).__name__
            named[f"{name}{len(named)}" if name in named else name] = plugin
        if named:
            first = next(iter(named))
            path = self._store_snapshot(first, named if len(named) > 1 else named[first])
            self._references = {id(plugin): f"{path}:{name}" for name, plugin in named.items()}
        try:
            yield
        finally:
            self._references = {}

    def usable_jobs(self, jobs: int | None) -> int | None:
        """Return ``jobs``, or 1 with a warning if a policy holds something that no other process can get."""
        local_types = [name for snapshot in self.snapshots for name in snapshot.local_types]
        if local_types and jobs != 1:
            sys.stderr.write(f"warning: a policy holds a {local_types[0]}, so all runs are made in this process\n")
            return 1
        return jobs

    def trace(self, given: Any, nodes: Any = None) -> dict[str, Any]:
        """Convert a job table, a cluster dump, a Trace, a trace's name or folder, or a mapping to a fragment."""
        if isinstance(given, Mapping):
            fragment = dict(self.plain(given))
        elif isinstance(given, Trace):
            fragment = {"path": self._store_trace(given)}
        elif paths := dump_paths(given):
            from ksched.traces.formats.kubectl import load_dump

            fragment = {"path": self._store_trace(load_dump(paths))}
        elif isinstance(given, str | os.PathLike) and not os.path.isfile(given):
            fragment = {"name" if is_trace_name(os.fspath(given)) else "path": os.fspath(given)}
        else:
            return {"path": self._store_trace(traces.from_jobs(given, nodes))}
        if nodes is not None:
            fragment["edit"] = {**fragment.get("edit", {}), "nodes": self._nodes(nodes)}
        return fragment

    def plain(self, value: Any) -> Any:
        """Convert a value, at any depth, to what YAML can hold."""
        if isinstance(value, np.generic | np.ndarray):
            return value.tolist()
        if value is None or isinstance(value, str | int | float):
            return value
        if isinstance(value, Mapping):
            return {self.plain(key): self.plain(item) for key, item in value.items()}
        if isinstance(value, list | tuple | range):
            return [self.plain(item) for item in value]
        if isinstance(value, Trace):
            return self._store_trace(value)
        if isinstance(value, BaseModel) and not registry.points_of(type(value)):
            return value.model_dump(mode="json", by_alias=True, exclude_unset=True)
        return self._reference(value)

    def _reference(self, plugin: Any) -> str:
        if isinstance(plugin, str | os.PathLike):
            return str(os.fspath(plugin))
        if id(plugin) in self._references:
            return self._references[id(plugin)]
        cls = plugin if isinstance(plugin, type) else type(plugin)
        if plugin is not cls and not registry.points_of(cls):
            raise InputError(
                f"a value of type {cls.__name__} is neither a plugin nor plain data",
                hint="a plugin is a class with a name and a method such as score(self, cycle, pod, nodes)",
            )
        if plugin is cls and (name := registry.registered_name(cls)):
            return name
        return f"{self._store_snapshot(cls.__name__, plugin)}:{cls.__name__}"

    def _store_snapshot(self, name: str, plugins: object) -> Path:
        from ksched.framework.configure import snapshots

        if is_isolating():
            snapshot = snapshots.dump(plugins, whole_modules=self._has_named_modules)
        else:
            snapshot = snapshots.lend(plugins)
        self.snapshots.append(snapshot._replace(content=b""))
        return self._store(f"{name}-{snapshot.digest[:ID_LENGTH]}{registry.SNAPSHOT}", snapshot.content)

    def _nodes(self, nodes: Any) -> str:
        """Return the ``nodes`` edit for a count, a share, a file or a table."""
        if isinstance(nodes, str | int | os.PathLike):
            return str(nodes)
        from ksched.traces.jobs.table_files import as_parquet

        content = as_parquet(nodes, called="nodes")
        return str(self._store(f"nodes-{sha256(content)[:ID_LENGTH]}.parquet", content))

    def _store_trace(self, trace: Trace) -> str:
        digest = sha256(trace.content_hash + trace.manifest.model_dump_json())[:ID_LENGTH]
        folder = self._path(digest) / (Path(trace.name).name.strip(".") or "trace")
        if not folder.exists():
            traces.write_trace(trace, folder)
        return str(folder)

    def _store(self, name: str, content: bytes) -> Path:
        path, staging = self._path(name), self._path(f".{name}.{os.getpid()}")
        with writing(path.parent):
            path.parent.mkdir(parents=True, exist_ok=True)
            staging.write_bytes(content)
            staging.replace(path)
        return path

    def _path(self, name: str) -> Path:
        return (self._folder or scratch_folder() / "inputs").absolute() / name


def _fragment_of(names: Sequence[str]) -> dict[str, Any]:
    """Look up plugins without entering the modules of their files among the caller's."""
    has_files = any(".py" in name for name in names)
    with own_copy(is_one_policy=False) if has_files else nullcontext():
        return fragment_of_names(names)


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


def _import_named(policy: Any) -> None:
    """Import the user's modules in which a policy names plugins."""
    for reference in _names_in(policy):
        if registry.user_module_of(reference):
            with suppress(InputError):  # planning reports it, with its place
                registry.find(reference)


def _names_in(policy: Any) -> Iterator[str]:
    """Yield the texts of a policy that may name a plugin which it enables."""
    if isinstance(policy, str):
        yield policy
    elif isinstance(policy, Mapping):
        for key, value in policy.items():
            if key not in _WITHOUT_PLUGINS:
                yield from _names_in([key, value])
    elif isinstance(policy, list | tuple):
        for item in policy:
            yield from _names_in(item)


def _replaced(policy: Any, classes: Mapping[str, type]) -> Any:
    """Put classes in the place of their names, except among the values of arguments."""
    if isinstance(policy, str):
        return classes.get(policy, policy)
    if type(policy) in (list, tuple):
        return [_replaced(item, classes) for item in policy]
    if not isinstance(policy, Mapping):
        return policy
    replaced: dict[Any, Any] = {classes.get(key, key): _replaced(value, classes) for key, value in policy.items()}
    if isinstance(policy.get("args"), Mapping):
        replaced["args"] = {classes.get(key, key): value for key, value in policy["args"].items()}
    return replaced


def _plugins_in(value: Any) -> Iterator[object]:
    """Yield the classes and instances of plugins in a policy, except those that are installed."""
    if isinstance(value, Mapping | list | tuple) and not registry.points_of(type(value)):
        for item in chain.from_iterable(value.items()) if isinstance(value, Mapping) else value:
            yield from _plugins_in(item)
    elif isinstance(value, type):
        yield from [value] if registry.points_of(value) and not registry.registered_name(value) else ()
    elif not isinstance(value, str) and registry.points_of(type(value)):
        yield value


class _Unnumbered(Document):
    """A generated document. Messages leave out line numbers, since the user never saw its text."""

    def __init__(self, parsed: Document) -> None:
        super().__init__(parsed.data, parsed.file, parsed.text)
        self._parsed = parsed

    def written(self, path: Sequence[str | int]) -> str | None:
        return self._parsed.written(path)
