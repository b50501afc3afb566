"""Policies given as Python objects. Classes and instances are stored as files, which a fragment then names."""

from __future__ import annotations

import os
import sys
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, nullcontext, suppress
from itertools import chain
from pathlib import Path
from typing import TYPE_CHECKING, Any

import numpy as np
from pydantic import BaseModel

from ksched.common.files import replacing, scratch_folder
from ksched.common.warning_record import print_warning
from ksched.errors import InputError
from ksched.framework.configure import registry
from ksched.framework.configure.plugin_sources import imported_files
from ksched.framework.configure.private_copy import is_isolating, originals, own_copy
from ksched.runs.policies.names import DEFAULT, ESTIMATING_POLICIES, fragment_of_names, standard_name
from ksched.runs.policies.reading import names_of

if TYPE_CHECKING:
    from ksched.framework.configure.snapshots import Snapshot

DIGEST_LENGTH = 16
"""The characters of a hash in the name of a stored file."""
_WITHOUT_PLUGINS = ("args", "command", "configuration", "disable", "disabled", "pluginConfig")


class PolicyInputs:
    """Converts policies to the plain data of a fragment.

    Files are named by their content, and stored in ``folder`` (default: until this process exits).
    """

    def __init__(self, folder: Path | None = None) -> None:
        self._folder = folder
        self._references: dict[int, str] = {}
        """The references of the plugins that were stored together for the current policy, by their IDs."""
        self._has_named_modules = False
        self.snapshots: list[Snapshot] = []
        """Those taken so far, without their content."""

    def submit(self, given: Any) -> dict[str, Any]:
        """Convert a policy like :meth:`policy`. A plugin that is named by its module is taken as it is in memory."""
        if isinstance(given, str):
            given = self.policy(given)
        _import_named(given)
        return dict(self.as_submitted(given, self.policy))

    def submit_layers(self, layers: list[list[Any]]) -> None:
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
        if isinstance(given, str | os.PathLike):
            names = names_of(os.fspath(given))
            return _fragment_of(names) if names else {"profile": os.fspath(given)}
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
            text = f"a policy holds a {local_types[0]}, so all runs are made in this process"
            print_warning("single-process", text)
            return 1
        return jobs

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
        return self._store(f"{name}-{snapshot.digest[:DIGEST_LENGTH]}{registry.SNAPSHOT}", snapshot.content)

    def _store(self, name: str, content: bytes) -> Path:
        path = self._path(name)
        with suppress(OSError):  # writing the file reports it
            path.parent.mkdir(parents=True, exist_ok=True)
        with replacing(path, "cannot write results") as staging:
            staging.write_bytes(content)
        return path

    def _path(self, name: str) -> Path:
        return (self._folder or scratch_folder() / "inputs").absolute() / name


def _fragment_of(names: Sequence[str]) -> dict[str, Any]:
    """Look up plugins without entering the modules of their files among the caller's."""
    names = [standard_name(name) for name in names]
    has_files = any(".py" in name for name in names)
    with own_copy(is_one_policy=False) if has_files else nullcontext():
        fragment = fragment_of_names(names)
    # No key says that these need estimates, so planning has to see their names.
    if not ESTIMATING_POLICIES.keys().isdisjoint(names):
        return {"profile": "+".join(names)}
    # A policy that asks for the default scores is not one that lacks scores.
    return {"profile": DEFAULT, **fragment} if DEFAULT in names and fragment else fragment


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
