"""Finding plugin classes: by entry point, by ``module:Class`` or by ``path/to/file.py:Class``."""

from __future__ import annotations

import sys
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from operator import attrgetter
from pathlib import Path
from typing import Any, NamedTuple

from pydantic import BaseModel, ConfigDict, Field, create_model

from ksched.common.annotations import signature_of
from ksched.common.documents import Document, validated
from ksched.common.entry_points import entry_points, is_shipped_module
from ksched.common.nouns import did_you_mean
from ksched.errors import InputError, KschedError, PluginError
from ksched.framework.configure.model_kinds import model_kind
from ksched.framework.configure.other_tools import CHART_PLUGINS, foreign_plugin
from ksched.framework.configure.plugin_modules import import_module, load_file, plugin_module
from ksched.framework.configure.plugin_sources import Read, read_source, shipped_digest, source_digest
from ksched.framework.configure.private_copy import active_copy, originals
from ksched.framework.configure.spellings import likely_name
from ksched.framework.descheduling import STRATEGY_POINTS
from ksched.framework.diagnostics.mistakes import check_assigned_hooks, check_methods, meant_methods
from ksched.framework.kubernetes.version import DEFAULT, Features
from ksched.framework.plugin_record import PluginRecord, read_plugin
from ksched.framework.protocols import POINTS, has_method, weak_cache


class Family(NamedTuple):
    """Plugins of one purpose: the entry point group they are installed in, and a method for each extension point.

    A plugin has one of the methods at least.
    """

    group: str
    points: Mapping[str, str]


PLUGINS = Family("ksched.plugins", POINTS)
"""Scheduler plugins."""
STRATEGIES = Family("ksched.strategies", STRATEGY_POINTS)
"""Descheduler plugins."""
FAMILIES = (PLUGINS, STRATEGIES)
FIT = "NodeResourcesFit"
SCORING_STRATEGIES = {
    "LeastAllocated": "The default profile: NodeResourcesFit prefers the node with the most free CPU and memory.",
    "MostAllocated": "The default profile with bin packing: NodeResourcesFit prefers the fullest node.",
}
"""The strategies of NodeResourcesFit that name a policy, and their descriptions."""
SNAPSHOT = ".pkl"
"""File suffix of a class or instance stored by :mod:`ksched.framework.configure.snapshots`."""


def points_of(cls: type) -> list[str]:
    """Return the extension points a plugin of any family takes part in."""
    methods = {point: getattr(cls, method, None) for point, method in (POINTS | STRATEGY_POINTS).items()}
    return [point for point, method in methods.items() if callable(method)]


@dataclass(frozen=True, slots=True)
class PluginClass:
    """A resolved plugin class."""

    name: str
    cls: type
    reference: str
    """An entry point, ``module:Class`` or ``file.py:Class``."""
    is_strategy: bool = False
    """Whether it was named as a plugin of the descheduler."""
    record: PluginRecord = field(init=False, compare=False, repr=False)
    """The hooks and declarations that are known without an instance."""

    def __post_init__(self) -> None:
        object.__setattr__(self, "record", read_plugin(self.cls))

    def source_hash(self, read: Read = read_source) -> str:
        """Return the hash of the class's source, so that an edit changes the policy's identity."""
        return source_hash(self.cls, f"plugin {self.name}", where=self.reference, read=read)

    def make(
        self, args: Mapping[str, Any] | None, *, features: Features | None = None, where: str | None = None
    ) -> Any:
        """Create an instance; raise InputError if ``args`` are invalid.

        ``features`` (default: of the default version) reaches plugins whose constructor has a parameter of that name.
        """
        model = args_model(self.cls)
        if model is None and args:
            raise InputError(f"plugin {self.name} takes no arguments, got {', '.join(sorted(args))}", where=where)
        written = Document(dict(args or {}), where or f"args of {self.name}")
        given: tuple[BaseModel, ...] = ()
        wanted: dict[str, Any] = {}
        if getattr(self.cls, "Args", None) is not None:
            given = (validated(self.cls.Args, written, strict=True),)  # type: ignore[attr-defined]
        elif model is not None:
            wanted = validated(model, written, strict=True).model_dump(by_alias=True, exclude_unset=True)
        if _takes_features(self.cls):
            wanted["features"] = features or DEFAULT.features
        try:
            plugin = self.cls(*given, **wanted)
        except KschedError:
            raise
        except (Exception, SystemExit) as error:
            raise PluginError(
                f"plugin {self.name}: the constructor raised {type(error).__name__}: {error}",
                where=self.reference,
                hint="the constructor receives an Args instance if the plugin defines Args; otherwise its parameters "
                "need defaults",
            ) from error
        if not self.record.is_shipped:
            check_assigned_hooks(plugin, self.name, where=where, is_strategy=self.is_strategy)
        return plugin


def args_model(cls: type) -> type[BaseModel] | None:
    """Return the model of a plugin's arguments: its ``Args``, or else that of its constructor's simple parameters."""
    return getattr(cls, "Args", None) or _keyword_model(cls)


@weak_cache
def _keyword_model(cls: type) -> type[BaseModel] | None:
    """Model the constructor's parameters whose default is a number, a text or a flag; None if there are none."""
    kinds = {bool: bool, int: int | float, float: float, str: str}
    fields: dict[str, Any] = {}
    for name, parameter in signature_of(cls).parameters.items():
        if type(parameter.default) in kinds and parameter.kind is not parameter.POSITIONAL_ONLY:
            # A name such as `copy` or `_x` cannot be that of a field.
            fields[f"argument_{name}"] = (kinds[type(parameter.default)], Field(parameter.default, alias=name))
    config = ConfigDict(frozen=True, extra="forbid")
    return create_model(f"{cls.__name__}Args", __config__=config, **fields) if fields else None


@weak_cache
def _takes_features(cls: type) -> bool:
    return "features" in signature_of(cls).parameters


def source_hash(found: Any, what: str, *, where: str | None = None, read: Read = read_source) -> str:
    """Hash the source of a class or function (:mod:`ksched.framework.configure.plugin_sources`).

    InputError calls it ``what``.
    """
    if (snapshot := getattr(found, "__snapshot__", None)) is not None:
        with originals():
            return str(snapshot.source_hash(read))
    name = getattr(found, "__module__", "")
    copy = active_copy()
    module = sys.modules.get(name) or (copy.find(name) if copy else None)
    file = getattr(module, "__file__", None)
    if file is not None and name.startswith("ksched_plugins."):
        return shipped_digest(name, file)
    if module is None or file is None or read(Path(file)) is None:
        raise InputError(
            f"{what} has no source file to identify it by",
            where=where,
            hint="define it in a module or a .py file, or pass the class itself to ksched.evaluate",
        )
    with originals():
        return source_digest(module.__name__, Path(file), read)


def registered(family: Family = PLUGINS) -> list[str]:
    """Return names of all plugins installed through the entry point group of their family, sorted."""
    return sorted(entry_points(family.group))


def registered_name(cls: type) -> str | None:
    """Return the entry point under which this very class is shipped, if it is."""
    if not is_shipped_module(cls.__module__):
        return None
    value = f"{cls.__module__}:{cls.__qualname__}"
    points = (point for family in FAMILIES for point in entry_points(family.group).values())
    return next((point.name for point in points if point.value == value and point.load() is cls), None)


def user_module_of(reference: str) -> str | None:
    """Return the user's module that ``module:Class`` or an entry point names; None for any other text."""
    point = entry_points(PLUGINS.group).get(reference)
    module = point.module if point else reference.rpartition(":")[0]
    is_module = all(map(str.isidentifier, module.split("."))) and not module.endswith((".py", SNAPSHOT))
    return module if is_module and not is_shipped_module(module) else None


def find(
    reference: str,
    *,
    base: Path | None = None,
    where: str | None = None,
    family: Family = PLUGINS,
    other_names: Iterable[str] = (),
) -> PluginClass:
    """Resolve a plugin reference; files are relative to ``base`` (default: the working directory).

    The error for an unknown name may suggest one of ``other_names``, which the caller accepts in place of a plugin.
    """
    if reference.endswith(".py"):
        reference = sole_plugin(reference, base, where)
    if ":" in reference:
        cls = load_class(reference, base=base, where=where)
    else:
        point = entry_points(family.group).get(reference)
        strategies = SCORING_STRATEGIES if family is PLUGINS else {}
        if point is None and reference in strategies:
            raise InputError(
                f"{reference} is a scoring strategy of {FIT}, not a plugin",
                where=where,
                hint=f"write plugins: [{reference}] in a policy; `ksched profile export {reference}` prints it as a "
                "KubeSchedulerConfiguration",
            )
        if point is None and family is PLUGINS and reference in CHART_PLUGINS:
            return find(CHART_PLUGINS[reference], where=where)
        if point is None and family is PLUGINS and (foreign := foreign_plugin(reference, registered())):
            raise InputError(f"{reference} is {foreign.what}", where=where, hint=foreign.advice)
        if point is None:
            known = [*other_names, *registered(family), *strategies]
            raise InputError(
                f"unknown plugin {reference!r}{suggestion(reference, known)}",
                where=where,
                hint="`ksched plugins list` shows what is installed; a custom plugin is named module:Class or "
                "path/to/file.py:Class",
            )
        try:
            cls = attrgetter(point.attr)(plugin_module(point.module))
        except Exception as error:
            raise InputError(
                f"plugin {reference!r} ({point.value}) cannot be imported: {type(error).__name__}: {error}",
                where=where,
            ) from error
    return PluginClass(_checked_name(cls, reference, where, family), cls, reference, family is STRATEGIES)


def classes_in(file: str, base: Path | None = None, where: str | None = None) -> list[type]:
    """List the classes that a Python file defines."""
    module = load_file(file, base, where)
    return [
        cls
        for name, cls in vars(module).items()
        if isinstance(cls, type) and cls.__module__ == module.__name__ and cls.__name__ == name
    ]


def refuse_model(cls: type, reference: str, where: str | None = None) -> None:
    """Raise InputError if a class that was given as a plugin is a model."""
    kind = model_kind(cls)
    if kind is not None:
        raise InputError(f"{reference} is a {kind.noun}, not a plugin", where=where, hint=kind.usage(reference))


def plugins_in(reference: str, base: Path | None = None, where: str | None = None) -> list[str]:
    """Expand a Python file to the plugins that it defines, without their base classes. Keep any other reference."""
    if not reference.endswith(".py"):
        return [reference]
    classes = classes_in(reference, base, where)
    plugins = [cls for cls in classes if points_of(cls)]
    if not plugins:
        for cls in classes:
            refuse_model(cls, f"{reference}:{cls.__name__}", where)
        hint = "a plugin is a class with a name and a method such as score(self, cycle, pod, nodes)"
        hint = next(filter(None, map(meant_methods, classes)), hint)
        raise InputError("the source defines no plugin", where=reference, hint=hint)
    bases = {base for cls in plugins for base in cls.__mro__[1:]}
    return [f"{reference}:{cls.__name__}" for cls in plugins if cls not in bases]


def sole_plugin(file: str, base: Path | None = None, where: str | None = None) -> str:
    """Return the reference of a file's only plugin. Raise InputError if it has none or several."""
    references = plugins_in(file, base, where)
    if len(references) > 1:
        names = ", ".join(reference.rpartition(":")[2] for reference in references)
        hint = f"name one, as in {references[0]}, or join several with +"
        raise InputError(f"{file} defines several plugins: {names}", where=where, hint=hint)
    return references[0]


def suggestion(name: str, known: Iterable[str]) -> str:
    """Return the end of a message that suggests the plugin or policy that a name means; "" if there is none."""
    guess = likely_name(name, known)
    return f"; did you mean {guess!r}?" if guess else ""


def load_class(reference: str, *, base: Path | None = None, where: str | None = None) -> type:
    """Load any class named ``module:Class`` or ``path/to/file.py:Class``."""
    target, colon, attribute = reference.rpartition(":")
    if colon and not (target and attribute):
        problem = "no class after" if target else "no module or file before"
        hint = f"write {target or 'my_policy.py'}:{attribute or 'MyPolicy'}"
        raise InputError(f"{reference!r} names {problem} the colon", where=where, hint=hint)
    if target.endswith(SNAPSHOT):
        from ksched.framework.configure import snapshots  # most runs need no cloudpickle

        return snapshots.load((base or Path()) / target, where, attribute)
    module = load_file(target, base, where) if target.endswith(".py") else import_module(target, where)
    cls = getattr(module, attribute, None)
    if not isinstance(cls, type):
        classes = [key for key, value in vars(module).items() if isinstance(value, type)]
        problem = f"{target} has no class {attribute!r}"
        guess = did_you_mean(attribute, classes)
        raise InputError(f"{problem}; {guess}" if guess else problem, where=where)
    return cls


def of_class(cls: type) -> PluginClass:
    """Validate and wrap a plugin class that is already imported."""
    reference = f"{cls.__module__}:{cls.__qualname__}"
    return PluginClass(_checked_name(cls, reference, None, PLUGINS), cls, reference)


def _checked_name(cls: type, reference: str, where: str | None, family: Family) -> str:
    name = getattr(cls, "name", None)
    if hasattr(cls, "__snapshot__"):
        reference = cls.__name__
    refuse_model(cls, reference, where)
    if not isinstance(name, str) or not name:
        raise InputError(
            f"plugin class {reference} has no name",
            where=where,
            hint=f'write name = "{cls.__name__}" below class {cls.__name__}',
        )
    args = getattr(cls, "Args", None)
    if args is not None and not (isinstance(args, type) and issubclass(args, BaseModel)):
        raise InputError(f"Args of plugin {name} ({reference}) is not a pydantic model", where=where)
    if not any(has_method(cls, hook) for hook in family.points.values()):
        suggestion = meant_methods(cls) if family is PLUGINS else None
        raise InputError(
            f"plugin {name} ({reference}) implements no extension point",
            where=where,
            hint=suggestion or "write at least one of: " + ", ".join(family.points.values()),
        )
    if not is_shipped_module(cls.__module__):
        check_methods(cls, name, where=where, is_strategy=family is STRATEGIES)
    return name
