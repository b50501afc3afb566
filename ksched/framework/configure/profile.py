"""Profile resolution: the plugins of each extension point, with their order, weights and arguments.

The merge of defaults and file and the expansion of ``multiPoint`` follow upstream's mergePluginSet
(pkg/scheduler/apis/config/v1/default_plugins.go) and expandMultiPointPlugins (framework/runtime/framework.go).
"""

from __future__ import annotations

import difflib
import warnings
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, replace
from functools import cache
from pathlib import Path
from typing import Any

from ksched.common.documents import Document, validated
from ksched.errors import InputError
from ksched.framework.configure import configuration, registry
from ksched.framework.configure.configuration import (
    ClientRateLimit,
    ConfigurationSpec,
    ExtenderSpec,
    PluginEntry,
    PluginSet,
    ProfileSpec,
)
from ksched.framework.configure.input_files import check_files, file_hashes, located
from ksched.framework.configure.other_tools import IDLE_WITHOUT, foreign_plugin
from ksched.framework.configure.plugin_sources import read_source
from ksched.framework.configure.registry import PluginClass
from ksched.framework.extensions.extender_transport import extender_hashes
from ksched.framework.kubernetes.version import DEFAULT, Features, Version, kubernetes_version
from ksched.framework.plugin_record import PluginRecord, read_plugin
from ksched.framework.protocols import GROUP_POINTS, OUTER_POINTS, POINTS, REQUESTS, SCALING_POINTS
from ksched.framework.score_scale import ScoreScale
from ksched.objects.manifests import ManifestWarning

EVERYTHING = "*"
_PLANNED_NODES = "ksched.framework.jobs.node_limits:PlannedNodes"
_TYPO_SIMILARITY = 0.75
_SCORING = ("score", "placementScore")


@dataclass(frozen=True, slots=True)
class Enabled:
    """A plugin enabled at a point."""

    plugin: PluginClass
    weight: int = 1


@dataclass(frozen=True, slots=True)
class Profile:
    """A scheduler: plugins per extension point in running order, and their arguments."""

    scheduler_name: str
    percentage_of_nodes_to_score: int
    points: Mapping[str, tuple[Enabled, ...]]
    args: Mapping[str, Mapping[str, Any]]
    where: str | None = None
    extenders: tuple[ExtenderSpec, ...] = ()
    """Extenders, shared by all profiles of a configuration."""
    features: Features = DEFAULT.features
    """Scheduler behaviour of the configured Kubernetes version."""
    listed: Mapping[str, tuple[Enabled, ...]] = field(default_factory=dict)
    """``points`` plus the plugins that implement a point only in kube-scheduler."""
    uncached: frozenset[str] = frozenset()
    """The plugins whose ``node_local`` has proved false, and is ignored."""

    def __post_init__(self) -> None:
        """Add the filter that enforces a plan's nodes, if a job policy hands out capacity or restricts nodes."""
        policies = self.points.get("jobs", ())
        allocates = _check_job_stages(policies, self.where) - {"admit"}
        is_needed = allocates or any(entry.plugin.record.restricts_nodes for entry in policies)
        if is_needed and all(entry.plugin.reference != _PLANNED_NODES for entry in self.points["filter"]):
            added = Enabled(registry.find(_PLANNED_NODES))
            extended = {point: (*self.points[point], added) for point in ("preFilter", "filter")}
            object.__setattr__(self, "points", {**self.points, **extended})

    def plugins(self) -> list[PluginClass]:
        """Return every plugin of the profile once, sorted by name."""
        by_name = {enabled.plugin.name: enabled.plugin for point in self.points.values() for enabled in point}
        return [by_name[name] for name in sorted(by_name)]

    def instances(self) -> dict[str, Any]:
        """Create one new instance per plugin by name; InputError if arguments are wrong."""
        where = f"{self.where or self.scheduler_name}: pluginConfig args of"
        return {
            plugin.name: plugin.make(self.args.get(plugin.name), features=self.features, where=f"{where} {plugin.name}")
            for plugin in self.plugins()
        }

    def read_plugins(self, instances: Mapping[str, Any]) -> dict[str, PluginRecord]:
        """Return the record of each of the profile's :meth:`instances`."""
        records = {name: read_plugin(instance) for name, instance in instances.items()}
        for name in self.uncached & records.keys():
            records[name] = replace(records[name], node_local=False, overridden=("node_local",))
        for entry in self.points["score"]:
            record = records[entry.plugin.name]
            scale = self.score_scale("score", record)
            if scale != record.scale:
                records[entry.plugin.name] = replace(record, scale=scale)
        return records

    def score_scale(self, point: str, plugin: PluginRecord) -> ScoreScale:
        """Return how a plugin's scores become points, at "score" or "placementScore"."""
        weights = [entry.weight for entry in self.points[point]]
        if point == "score":
            weights += [extender.weight for extender in self.extenders if extender.prioritize_verb]
        return plugin.scale_at(point, weights)

    def read_declarations(self) -> list[PluginRecord]:
        """Return the records of new instances, without the instances: each run has its own."""
        records = self.read_plugins(self.instances()).values()
        return [replace(record, instance=record.cls) for record in records]

    def effective(self, version: Version = DEFAULT) -> dict[str, Any]:
        """Return the profile as an entry of a KubeSchedulerConfiguration that kube-scheduler of ``version`` accepts.

        Nothing is left implicit.
        """
        plugins: dict[str, Any] = {}
        for point, entries in (self.listed or self.points).items():
            if point in (*GROUP_POINTS, *OUTER_POINTS, "place", "jobs") and not entries:
                continue
            enabled = [
                {"name": entry.plugin.reference} | ({"weight": entry.weight} if point in _SCORING else {})
                for entry in entries
            ]
            plugins[point] = {"enabled": enabled, "disabled": [{"name": EVERYTHING}]}
        return {
            "schedulerName": self.scheduler_name,
            "percentageOfNodesToScore": self.percentage_of_nodes_to_score,
            "plugins": plugins,
            "pluginConfig": [
                {"name": plugin.name, "args": _args_of(plugin, self.args.get(plugin.name), version)}
                for plugin in self.plugins()
                if getattr(plugin.cls, "Args", None) or self.args.get(plugin.name)
            ],
        }


def _args_of(plugin: PluginClass, args: Mapping[str, Any] | None, version: Version) -> dict[str, Any]:
    model = registry.args_model(plugin.cls)
    if model is None:  # creating the plugin reports that
        return dict(args or {})
    dumped: dict[str, Any] = model.model_validate(dict(args or {})).model_dump(mode="json", by_alias=True)
    return {key: value for key, value in dumped.items() if key not in version.not_yet.get(plugin.name, ())}


@dataclass(frozen=True, slots=True)
class SchedulerConfiguration:
    """A checked configuration: profiles and the queue's back-off."""

    profiles: tuple[Profile, ...]
    pod_initial_backoff_seconds: int = 1
    pod_max_backoff_seconds: int = 10
    kubernetes: Version = DEFAULT
    """The version whose kube-scheduler is modelled."""
    client_connection: ClientRateLimit | None = None
    """The rate limit, if the configuration sets ``qps`` or ``burst``."""
    declarations: tuple[PluginRecord, ...] = field(default=(), compare=False, repr=False)
    """What the plugins of all profiles declare with their arguments, for the checks before a run."""
    autoscaler: Mapping[str, Any] = field(default_factory=dict)
    """The settings that the policy gives its autoscaler."""

    def without_autoscaler(self, hint: str) -> SchedulerConfiguration:
        """Return the configuration for a runner that has no autoscaler. Raise InputError if it needs one."""
        for profile in self.profiles:
            if self.autoscaler:
                raise InputError(
                    "this policy has an autoscaler's settings, but none runs", where=profile.where, hint=hint
                )
            for point in SCALING_POINTS:
                for entry in profile.points.get(point, ()):
                    problem = f"plugin {entry.plugin.name}: only an autoscaler calls {POINTS[point]}, but none runs"
                    raise InputError(problem, where=profile.where, hint=hint)
        return self

    @property
    def sets_requests(self) -> bool:
        """Whether a plugin sets the requests of pods."""
        return any(profile.points.get(REQUESTS) for profile in self.profiles)

    def without_sizing(self) -> SchedulerConfiguration:
        """Return the configuration for a runner that cannot change requests. Raise InputError if it has to."""
        for profile in self.profiles:
            for entry in profile.points.get(REQUESTS, ()):
                problem = f"plugin {entry.plugin.name} sets requests, which only the timed replay of a trace can do"
                hint = (
                    "find the requests with `ksched compare HISTORY --policy POLICY`, and put them into your manifests"
                )
                raise InputError(problem, where=profile.where, hint=hint)
        return self

    @property
    def rate_limit(self) -> ClientRateLimit:
        """The rate limit of kube-scheduler with this configuration."""
        return self.client_connection or ClientRateLimit()

    def profile(self, scheduler_name: str) -> Profile | None:
        """Return the profile that places pods with this schedulerName."""
        return next((p for p in self.profiles if p.scheduler_name == scheduler_name), None)

    def named(self, name: str | None) -> SchedulerConfiguration:
        """Keep only the profile called ``name``, or rename a single profile. None changes nothing."""
        if name is None:
            return self
        if not name:
            raise InputError("the name is empty", where="--scheduler-name")
        chosen = self.profile(name)
        if chosen is None and len(self.profiles) > 1:
            known = ", ".join(one.scheduler_name for one in self.profiles)
            raise InputError(f"there is no profile {name!r}", where="--scheduler-name", hint=f"there are: {known}")
        return replace(self, profiles=(chosen or replace(self.profiles[0], scheduler_name=name),))

    def effective(self) -> dict[str, Any]:
        """Return the configuration with all defaults spelled out, ready for YAML."""
        extenders = [
            one.model_dump(mode="json", by_alias=True, exclude_none=True) for one in self.profiles[0].extenders
        ]
        return {
            "apiVersion": configuration.API_VERSION,
            "kind": configuration.KIND,
            "podInitialBackoffSeconds": self.pod_initial_backoff_seconds,
            "podMaxBackoffSeconds": self.pod_max_backoff_seconds,
            "profiles": [profile.effective(self.kubernetes) for profile in self.profiles],
            **({"extenders": extenders} if extenders else {}),
            **({"autoscaler": dict(self.autoscaler)} if self.autoscaler else {}),
            **({} if self.client_connection is None else {"clientConnection": self.client_connection._asdict()}),
        }

    def source_hashes(self) -> dict[str, str]:
        """Hash each plugin, file argument and Python extender (by ``urlPrefix``) for the run's identity."""
        read = cache(read_source)
        plugins = {plugin.name: plugin.source_hash(read) for profile in self.profiles for plugin in profile.plugins()}
        return plugins | self.file_hashes() | extender_hashes(self.profiles[0].extenders)

    def file_hashes(self) -> dict[str, str]:
        """Map ``Plugin.argument`` to the sha256 of the file it names."""
        return {
            f"{plugin.name}.{argument}": digest
            for profile in self.profiles
            for plugin in profile.plugins()
            for argument, digest in file_hashes(plugin.cls, profile.args.get(plugin.name)).items()
        }


def default_configuration(kubernetes: str | None = None) -> SchedulerConfiguration:
    """Return kube-scheduler's default profile in a version of Kubernetes, all nodes scored."""
    return load_configuration({}, kubernetes=kubernetes)


def load_configuration(
    source: Path | str | Mapping[str, Any],
    *,
    where: str | None = None,
    base: Path | None = None,
    kubernetes: str | None = None,
) -> SchedulerConfiguration:
    """Read and validate a KubeSchedulerConfiguration, including its plugins and their arguments.

    Args:
        source: A file or a parsed mapping.
        where: The name of the source in error messages.
        base: The folder that plugin files are relative to; by default that of the file.
        kubernetes: The version whose defaults apply, such as "1.36"; by default the newest.

    Returns:
        The configuration, with the version's defaults filled in.

    Raises:
        InputError: The configuration is invalid, or a plugin cannot be loaded.

    Examples:
        >>> ksched.load_configuration({"podMaxBackoffSeconds": 20}).profiles[0].scheduler_name
        'default-scheduler'
    """
    if isinstance(source, (str, Path)):
        path = Path(source)
        document, where, base = configuration.read(path), where or str(path), base or path.parent
    else:
        document = Document(dict(source), where)
    spec = configuration.parse(document)
    version = kubernetes_version(kubernetes)
    profiles = tuple(_profile(profile, spec, version, base, where) for profile in spec.profiles)
    declarations: list[PluginRecord] = []
    for index, profile in enumerate(profiles):
        _check_args(profile, spec.profiles[index], document, index, base)
        declarations += profile.read_declarations()
    policies = [{e.plugin.name: p.args.get(e.plugin.name) or {} for e in p.points["jobs"]} for p in profiles]
    if any(own and own != next(filter(None, policies)) for own in policies):
        hint = "give them the same job policies and arguments, or none"
        raise InputError("the profiles of one scheduler have different job policies", where=where, hint=hint)
    connection = spec.client_connection
    limit = ClientRateLimit.of(connection) if connection.keys() & set(ClientRateLimit._fields) else None
    return SchedulerConfiguration(
        profiles,
        spec.pod_initial_backoff_seconds,
        spec.pod_max_backoff_seconds,
        version,
        limit,
        tuple(declarations),
        spec.autoscaler,
    )


def _check_args(profile: Profile, spec: ProfileSpec, document: Document, index: int, base: Path | None) -> None:
    """Validate the arguments of every plugin where they are written, so that InputError can name the line."""
    plugins = {name: plugin for plugin in profile.plugins() for name in (plugin.name, plugin.reference)}
    for number, entry in enumerate(spec.plugin_config):
        plugin = plugins.get(entry.name)
        if plugin is not None and entry.args and (model := registry.args_model(plugin.cls)):
            at = ("profiles", index, "pluginConfig", number, "args")
            written = document.part(entry.args, at, f"pluginConfig args of {plugin.name}")
            validated(model, written, strict=True)
            check_files(plugin.cls, written, base)


def _profile(
    spec: ProfileSpec, whole: ConfigurationSpec, version: Version, base: Path | None, where: str | None
) -> Profile:
    found: dict[str, PluginClass] = {}

    def find(name: str) -> PluginClass:
        if name not in found:
            found[name] = registry.find(name, base=base, where=where)
        return found[name]

    sets = {point: _without_removed(spec.plugins.at(point), point, version, where) for point in (*POINTS, "multiPoint")}
    sets["multiPoint"] = _without_idle(sets["multiPoint"], where)
    multi = _merge(PluginSet.model_validate({"enabled": version.plugins}), sets["multiPoint"])
    listed = {point: _expand(point, multi, sets[point], find, version, where) for point in POINTS}
    if listed["jobs"] and not listed["queueSort"]:  # the job policy was meant to replace the default
        listed["queueSort"] = (Enabled(find("PrioritySort")),)
    if not listed["queueSort"]:
        listed["queueSort"] = _delegates("queueSort", multi, sets["queueSort"], find)
    points = {
        point: tuple(entry for entry in entries if entry.plugin.record.implements(point))
        for point, entries in listed.items()
    }
    known = {plugin.name for plugin in found.values()} | set(found)
    _check_disabled(sets, known | {plugin["name"] for plugin in version.plugins} | set(version.removed), where)
    args = _args(spec, found, base, where)
    profile = Profile(
        spec.scheduler_name,
        whole.percentage_of_nodes_to_score
        if spec.percentage_of_nodes_to_score is None
        else spec.percentage_of_nodes_to_score,
        points,
        _without_ignored(args, whole.extenders),
        where,
        whole.extenders,
        version.features,
        listed,
    )
    _check_names(profile, where)
    for point, usual in (("queueSort", "PrioritySort"), ("bind", "DefaultBinder")):
        if not profile.points[point]:
            hint = f"enable one, such as {usual}"
            raise InputError(f"profile {spec.scheduler_name!r} has no {point} plugin", where=where, hint=hint)
    for point in ("queueSort", "place"):
        if len(profile.points[point]) > 1:
            names = ", ".join(entry.plugin.name for entry in profile.points[point])
            raise InputError(
                f"profile {spec.scheduler_name!r} has more than one {point} plugin: {names}",
                where=where,
                hint="keep one",
            )
    return profile


def _check_job_stages(policies: Iterable[Enabled], where: str | None) -> set[str]:
    """Return the stages of job policies; raise InputError if two of them would hand out the same capacity."""
    names: dict[str, str] = {}
    for plugin in (enabled.plugin for enabled in policies):
        stage = plugin.record.job_stage
        if stage in names and stage != "admit":
            problem = f"the job policies {names[stage]} and {plugin.name} both decide which jobs start"
            raise InputError(
                problem, where=where, hint='keep one; a policy that only holds jobs has job_stage = "admit"'
            )
        names[stage] = plugin.name
    return set(names)


def _check_names(profile: Profile, where: str | None) -> None:
    """Reject different plugins with the same name: there is one instance per name."""
    known: dict[str, PluginClass] = {}
    for enabled in (entry for point in profile.points.values() for entry in point):
        plugin = enabled.plugin
        other = known.setdefault(plugin.name, plugin)
        if other.cls is not plugin.cls:
            raise InputError(
                f"two plugins have the name {plugin.name!r}: {other.reference} and {plugin.reference}",
                where=where,
                hint="rename one, or disable the other at multiPoint",
            )


def _merge(defaults: PluginSet, custom: PluginSet) -> PluginSet:
    """Merge plugin sets: drop disabled defaults, override others in place and append new entries."""
    disabled = {entry.name for entry in custom.disabled}
    last = {entry.name: position for position, entry in enumerate(custom.enabled)}
    enabled: list[PluginEntry] = []
    replacing: set[int] = set()
    if EVERYTHING not in disabled:
        for entry in defaults.enabled:
            if entry.name in disabled:
                continue
            position = last.get(entry.name)
            if position is not None:
                replacing.add(position)
            enabled.append(entry if position is None else custom.enabled[position])
    # A plugin the file names twice is here twice, and refused when the points are expanded.
    enabled += [entry for position, entry in enumerate(custom.enabled) if position not in replacing]
    return PluginSet(enabled=tuple(enabled), disabled=custom.disabled)


def _expand(
    point: str, multi: PluginSet, own: PluginSet, find: Any, version: Version, where: str | None
) -> tuple[Enabled, ...]:
    """Order a point's plugins: overridden multiPoint entries, other multiPoint entries, then the rest."""

    def takes_part(plugin: PluginClass) -> bool:
        if point in version.also_at.get(plugin.name, ()):
            return True
        return plugin.record.implements(point) and point not in version.not_yet.get(plugin.name, ())

    explicit: dict[str, Enabled] = {}
    for entry in own.enabled:
        # A plugin may name another that acts for it at a point, without being enabled there by multiPoint.
        plugin = find(dict(find(entry.name).record.delegates).get(point, entry.name))
        if not takes_part(plugin):
            points = ", ".join(registry.points_of(plugin.cls))
            hint = f"it has {points}: name it there, or write plugins: [{entry.name}] in the policy"
            raise InputError(f"plugin {entry.name} does not implement {point}", where=where, hint=hint)
        if plugin.name in explicit:
            raise InputError(f"plugin {entry.name} is enabled twice at {point}", where=where)
        explicit[plugin.name] = Enabled(plugin, entry.weight or 1)
    disabled = {entry.name for entry in own.disabled}
    overriding: set[str] = set()
    expanded: dict[str, Enabled] = {}
    if EVERYTHING not in disabled:
        for entry in multi.enabled:
            plugin = find(entry.name)
            if not takes_part(plugin) or disabled & {entry.name, plugin.name}:
                continue
            if plugin.name in explicit:
                overriding.add(plugin.name)
            elif plugin.name in expanded:
                raise InputError(f"plugin {entry.name} is enabled twice at multiPoint", where=where)
            else:
                expanded[plugin.name] = Enabled(plugin, entry.weight or 1)
    first = [enabled for name, enabled in explicit.items() if name in overriding]
    last = [enabled for name, enabled in explicit.items() if name not in overriding]
    return (*first, *expanded.values(), *last)


def _delegates(point: str, multi: PluginSet, own: PluginSet, find: Any) -> tuple[Enabled, ...]:
    """Return the plugins that act at a point for those of multiPoint. They count only if the point has no other."""
    disabled = {entry.name for entry in own.disabled}
    delegates = []
    for entry in multi.enabled:
        plugin = find(entry.name)
        reference = dict(plugin.record.delegates).get(point)
        if reference is not None and disabled.isdisjoint((EVERYTHING, entry.name, plugin.name)):
            delegates.append(Enabled(find(reference)))
    return tuple(delegates)


def _without_idle(plugins: PluginSet, where: str | None) -> PluginSet:
    """Drop, with a warning, the plugins of scheduler-plugins that have no effect without their custom resources."""
    enabled = []
    for entry in plugins.enabled:
        if entry.name in IDLE_WITHOUT and entry.name not in registry.registered():
            text = f"multiPoint.enabled names {entry.name}, whose {IDLE_WITHOUT[entry.name]} ksched does not read"
            _warn_of_ignored(text, where)
        else:
            enabled.append(entry)
    return plugins.model_copy(update={"enabled": tuple(enabled)})


def _without_removed(plugins: PluginSet, point: str, version: Version, where: str | None) -> PluginSet:
    """Drop, with a warning, plugins that upstream removed in this version or earlier.

    kube-scheduler refuses to start with them. Here a configuration of an older version keeps working.
    """
    removed = [entry.name for entry in plugins.enabled if entry.name in version.removed]
    if not removed:
        return plugins
    text = f"{point}.enabled names {', '.join(removed)}, which kube-scheduler {version.name} no longer has"
    _warn_of_ignored(text, where)
    return plugins.model_copy(update={"enabled": tuple(e for e in plugins.enabled if e.name not in removed)})


def _check_disabled(sets: Mapping[str, PluginSet], known: set[str], where: str | None) -> None:
    """Check the names under ``disabled``."""
    for point, plugin_set in sets.items():
        for entry in plugin_set.disabled:
            if entry.name in known or entry.name == EVERYTHING or entry.name in registry.registered():
                continue
            _ignore_unless_typo(entry.name, f"{point}.disabled", known, where)


def _ignore_unless_typo(name: str, key: str, known: set[str], where: str | None) -> None:
    """Warn of an absent plugin under a ``key`` where kube-scheduler ignores it. Raise InputError for a likely typo."""
    names = [*known, *registry.registered(), *registry.SCORING_STRATEGIES]
    if foreign := foreign_plugin(name, names):
        text = f"{key} names {name}, {foreign.what}"
    else:
        text = f"{key} names unknown plugin {name!r}"
        of_its_length = [other.lower() for other in names if abs(len(other) - len(name)) <= 2]
        is_similar = difflib.get_close_matches(name.lower(), of_its_length, cutoff=_TYPO_SIMILARITY)
        if is_similar or ":" in name:  # a file or module is meant for ksched
            raise InputError(text + registry.suggestion(name, set(names) - {name}), where=where)
    _warn_of_ignored(text, where)


def _warn_of_ignored(text: str, where: str | None) -> None:
    warnings.warn(f"{where}: {text}: ignored" if where else f"{text}: ignored", ManifestWarning, stacklevel=2)


def _ignores_args(cls: type) -> bool:
    """Return whether this is an in-tree plugin without arguments, for which kube-scheduler accepts any."""
    return cls.__module__.startswith("ksched_plugins.kubernetes.") and not getattr(cls, "Args", None)


def _without_ignored(args: dict[str, dict[str, Any]], extenders: Iterable[ExtenderSpec]) -> dict[str, dict[str, Any]]:
    """Make NodeResourcesFit skip resources marked ``ignoredByScheduler`` (upstream: scheduler.New)."""
    ignored = [r.name for extender in extenders for r in extender.managed_resources if r.ignored_by_scheduler]
    if ignored:
        fit = args.setdefault("NodeResourcesFit", {})
        fit["ignoredResources"] = [*fit.get("ignoredResources", ()), *ignored]
    return args


def _args(
    spec: ProfileSpec, found: Mapping[str, PluginClass], base: Path | None, where: str | None
) -> dict[str, dict[str, Any]]:
    by_reference = {reference: plugin.name for reference, plugin in found.items()}
    classes = {plugin.name: plugin.cls for plugin in found.values()}
    names = set(by_reference.values())
    args: dict[str, dict[str, Any]] = {}
    for entry in spec.plugin_config:
        name = by_reference.get(entry.name, entry.name)
        if name in args:
            raise InputError(f"pluginConfig names {entry.name!r} twice", where=where)
        if name not in names and name not in registry.registered():
            _ignore_unless_typo(entry.name, "pluginConfig", names, where)
            continue
        if entry.args and name in classes and _ignores_args(classes[name]):
            _warn_of_ignored(f"pluginConfig has arguments for {name}, which takes none", where)
            continue
        args[name] = located(classes[name], entry.args, base) if name in classes else dict(entry.args)
    return args
