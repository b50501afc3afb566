"""Policy fragments, translated into genuine KubeSchedulerConfiguration v1.

A fragment is a ``profile`` file, or upstream's ``plugins`` and ``pluginConfig`` of one profile, or the short form:
``plugins: [ShortestJobFirst]`` (added to the default profile at all their extension points), ``score: {FreeMemory: 5,
NodeResourcesFit: 1}`` (replaces the default scores), ``filter: [GpuShare]`` (added without their scores), ``place:
BatchAssignment`` (places several pods at once), ``disable: [ImageLocality]``. ``args`` and ``configuration`` go with
each form. Names such as ``MostAllocated`` are expanded by :mod:`ksched.experiments.policy_names`.
"""

from __future__ import annotations

import os
import shlex
import shutil
import warnings
from collections.abc import Mapping
from dataclasses import replace
from importlib.util import find_spec
from pathlib import Path
from typing import Any, Self

from pydantic import ConfigDict, Field, NonNegativeInt, model_validator

from ksched.common.files import file_sha256
from ksched.common.nouns import did_you_mean
from ksched.common.options import Options
from ksched.errors import InputError
from ksched.experiments.policy_names import expand_profile_name, expand_strategy
from ksched.framework import SchedulerConfiguration, load_configuration
from ksched.framework.configure import configuration, registry
from ksched.framework.protocols import POINTS
from ksched.objects.wellknown import DEFAULT_SCHEDULER
from ksched.runs.feature import Setup
from ksched.runs.run_spec import ExternalScheduler, SchedulerSource
from ksched.sim.delays import Duration
from ksched.units import SECOND

GANG_PLUGIN = "ksched_plugins.groups.coscheduling:Coscheduling"
ONE_PER_NODE_PLUGIN = "ksched_plugins.groups.one_pod_per_node:OnePodPerNode"
"""The plugin that is added to a policy without gang scheduling of its own."""
_SHORT_FORM = ("score", "filter", "place", "disable")
_OTHER_POINTS = {"multiPoint", *POINTS, *POINTS.values()} - set(_SHORT_FORM)
_KUBE_SCHEDULER_FLAGS = {"--config": "{config}", "--secure-port": "0"}
"""Added for a program named kube-scheduler. By default it listens on a fixed port of every interface."""
_DEFAULT_TIMES_NS = {"skip_after": 11 * SECOND, "timeout": 120 * SECOND}


class PolicyFragment(Options):
    """The keys of a policy in an experiment file."""

    model_config = ConfigDict(populate_by_name=True)

    profile: str | None = Field(
        None,
        description="a KubeSchedulerConfiguration file, relative to the experiment file, or names such as "
        "`MostAllocated+Backfill`. A policy that is a string means this key",
    )
    plugins: list[str] | dict[str, Any] | None = Field(
        None,
        description="a list of plugins to enable at all their extension points; one that scores has weight 1 unless "
        "`score` gives another. Or a mapping: `plugins` of a profile, in upstream's form",
    )
    plugin_config: list[Any] | None = Field(None, alias="pluginConfig", description="`pluginConfig` of a profile")
    score: dict[str, NonNegativeInt] | None = Field(
        None,
        description="exactly these plugins score, with these weights; weight 0 leaves one out. `MostAllocated` and "
        "`LeastAllocated` stand for all default scores, with that strategy and weight for NodeResourcesFit",
    )
    filter: list[str] | None = Field(
        None,
        description="plugins enabled in addition to the defaults at every extension point they have (filter, "
        "preFilter, reserve, permit, ...), without their scores",
    )
    place: str | None = Field(None, description="a plugin that places pods in batches, replacing scoring")
    disable: list[str] | None = Field(None, description="plugins disabled at every extension point")
    args: dict[str, dict[str, Any]] = Field({}, description="plugin -> arguments that override the profile's")
    configuration: dict[str, Any] = Field({}, description="top-level keys of the scheduler configuration")
    command: str | list[str] | None = Field(
        None,
        description="an external scheduler to run in place of the modelled one, in the experiment file's folder. "
        "`{kubeconfig}` and `$KUBECONFIG` name the cluster, and `{config}` a KubeSchedulerConfiguration made from the "
        "other keys",
    )
    skip_after: Duration | None = Field(
        None,
        gt=0,
        description="with `command`: the wait for a rejected pod that now fits, before time jumps (default 11s)",
    )
    timeout: Duration | None = Field(
        None,
        gt=0,
        description="with `command`: how long the scheduler may take to start, or ignore a pod that fits (default 2m)",
    )

    @model_validator(mode="after")
    def _times_need_a_command(self) -> Self:
        if self.command is None and (self.skip_after or self.timeout):
            raise ValueError("'skip_after' and 'timeout' apply only to a policy with a 'command'")
        return self

    @model_validator(mode="before")
    @classmethod
    def _no_extension_points(cls, keys: Any) -> Any:
        """Reject the name of an extension point as a key, and a single name in place of a list."""
        found = [key for key in keys if key in _OTHER_POINTS] if isinstance(keys, dict) else []
        if found:
            raise ValueError(
                f"{found[0]!r} is not a policy key: write plugins: [MyPlugin], which enables a plugin at every "
                "extension point it has; upstream's form goes under 'plugins'"
            )
        if isinstance(keys, dict) and isinstance(keys.get("plugins"), str):
            raise ValueError(f"'plugins' is a list: write plugins: [{keys['plugins']}]")
        return keys


def scheduler_source(
    fragment: PolicyFragment, folder: Path, *, where: str, kubernetes: str | None = None
) -> SchedulerSource:
    """Expand a fragment into a scheduler configuration for a version of ``kubernetes``.

    ``folder`` is what its paths are relative to.
    """
    keys = expand_profile_name(fragment.model_dump(exclude_unset=True), folder, where)
    _check_form(PolicyFragment.model_validate(keys), where)
    fragment = PolicyFragment.model_validate(expand_strategy(keys, kubernetes, where))
    base = folder
    if fragment.profile is not None:
        path = folder / fragment.profile
        base = path.resolve().parent
        data = _profile_file(path, where)
        if not fragment.args and fragment.command is None:  # an external scheduler has plugins of its own
            # Validate here, while errors can still name a line of the file.
            load_configuration(path, base=base, kubernetes=kubernetes)
        where = str(path)
    else:
        profile: dict[str, Any] = {"schedulerName": DEFAULT_SCHEDULER}
        if fragment.plugins is not None or _is_short(fragment):
            profile["plugins"] = (
                fragment.plugins if isinstance(fragment.plugins, dict) else _short_form(fragment, base, where)
            )
        if fragment.plugin_config:
            profile["pluginConfig"] = fragment.plugin_config
        data = {"apiVersion": configuration.API_VERSION, "kind": configuration.KIND, "profiles": [profile]}
    data = {**data, **fragment.configuration}
    if fragment.args:
        data["profiles"] = [_with_args(profile, fragment.args) for profile in data["profiles"]]
    return SchedulerSource(data, base, where, kubernetes)


def keeping_gangs_whole(source: SchedulerSource, *, one_per_node: bool = False) -> SchedulerSource:
    """Add gang scheduling to the profiles of ``source`` that lack it, and OnePodPerNode if asked to.

    A Permit plugin replaces Coscheduling only if it declares ``keeps_gangs``. A profile that disables a plugin does not
    get it.
    """
    loaded = source.load()
    gang_schedulers = {plugin.name for plugin in loaded.declarations if plugin.keeps_gangs}
    profiles = []
    for profile, written in zip(loaded.profiles, source.data["profiles"], strict=True):
        plugins = written.get("plugins") or {}
        multi = plugins.get("multiPoint") or {}
        known = {one["name"] for one in multi.get("disabled") or ()} | {each.name for each in profile.plugins()}
        keeps_gangs = any(entry.plugin.name in gang_schedulers for entry in profile.points["permit"])
        needed = {GANG_PLUGIN: not keeps_gangs, ONE_PER_NODE_PLUGIN: one_per_node}
        if added := [name for name in needed if needed[name] and known.isdisjoint((name, name.rpartition(":")[2]))]:
            multi = {**multi, "enabled": [*(multi.get("enabled") or ()), *({"name": name} for name in added)]}
            written = {**written, "plugins": {**plugins, "multiPoint": multi}}
        profiles.append(written)
    return replace(source, data={**source.data, "profiles": profiles})


def _is_short(fragment: PolicyFragment) -> bool:
    return isinstance(fragment.plugins, list) or any(getattr(fragment, key) is not None for key in _SHORT_FORM)


def _check_form(fragment: PolicyFragment, where: str) -> None:
    inline = isinstance(fragment.plugins, dict) or fragment.plugin_config is not None
    if sum([fragment.profile is not None, inline, _is_short(fragment)]) > 1:
        raise InputError(
            "a policy is a 'profile' file, or inline 'plugins' and 'pluginConfig', or the short form "
            "'score', 'filter', 'place', 'disable', not a mixture",
            where=where,
            hint="'args' and 'configuration' can be combined with any of these",
        )
    for key in ("apiVersion", "kind", "profiles"):
        if key in fragment.configuration:
            raise InputError(f"{key!r} does not belong under 'configuration'", where=where)


def _short_form(fragment: PolicyFragment, base: Path, where: str) -> dict[str, Any]:
    """Expand the short form into a profile's ``plugins``.

    Named plugins are enabled through multiPoint, so that one that scores may also prepare (PreScore) and one that
    filters may also reserve; the Score point alone says whose scores count. One that orders the queue does so in place
    of the default plugin.
    """
    # Upstream reads weight 0 as 1; in a sweep over weights 0 has to mean none.
    score = None if fragment.score is None else {name: weight for name, weight in fragment.score.items() if weight}
    extra = [*(fragment.filter or ()), *([] if fragment.place is None else [fragment.place])]
    listed = list(fragment.plugins or ())
    extra = [name for name in extra if name not in listed]
    named = dict.fromkeys([*(score or ()), *listed, *extra])
    plugins: dict[str, Any] = {"multiPoint": {"enabled": [{"name": name} for name in named]}}
    records = {name: registry.find(name, base=base, where=where).record for name in named}
    for name in fragment.filter or ():
        if name not in (*(score or ()), *listed) and set(registry.points_of(records[name].cls)) <= {
            "preScore",
            "score",
        }:
            text = f"{where}: {name} only implements Score, which is ignored under 'filter'"
            warnings.warn(f"{text}: write score: {{{name}: 1}}", stacklevel=2)
    sorting = [name for name, record in records.items() if record.implements("queueSort")]
    if sorting:
        plugins["queueSort"] = {"disabled": [{"name": "*"}], "enabled": [{"name": name} for name in sorting]}
    if fragment.disable:
        plugins["multiPoint"]["disabled"] = [{"name": name} for name in fragment.disable]
    if score is not None:
        score |= {
            name: 1 for name in listed if name not in (fragment.score or ()) and records[name].implements("score")
        }
        plugins["score"] = {
            "disabled": [{"name": "*"}],
            "enabled": [{"name": name, "weight": weight} for name, weight in score.items()],
        }
    elif extra:
        plugins["score"] = {"disabled": [{"name": name} for name in extra]}
    return plugins


def _profile_file(path: Path, where: str) -> dict[str, Any]:
    if not path.is_file():
        raise InputError(
            f"there is no profile file {path}",
            where=where,
            hint=did_you_mean(path.name, [p.name for p in path.parent.glob("*.yaml")]),
        )
    document = configuration.read(path)
    configuration.parse(document)
    written = {key: value for key, value in document.data.items() if value is not None}
    return {**written, "profiles": written.get("profiles") or [{}]}


def _with_args(profile: dict[str, Any], args: dict[str, dict[str, Any]]) -> dict[str, Any]:
    """Merge a fragment's arguments over the profile's, key by key."""
    written = profile.get("pluginConfig") or []
    entries = {entry["name"]: dict(entry) for entry in written if isinstance(entry, dict) and "name" in entry}
    for name, extra in args.items():
        entry = entries.setdefault(name, {"name": name})
        entry["args"] = {**(entry.get("args") or {}), **extra}
    return {**profile, "pluginConfig": list(entries.values())}


def canonical_policy(loaded: SchedulerConfiguration) -> dict[str, Any]:
    """Return the effective configuration with plugin names instead of file references.

    Files in plugin arguments are replaced by the hashes of their content.
    """
    effective, hashes = loaded.effective(), loaded.file_hashes()
    for profile, entry in zip(loaded.profiles, effective["profiles"], strict=True):
        names = {plugin.reference: plugin.name for plugin in profile.plugins()}
        for plugin_set in entry["plugins"].values():
            for plugin in plugin_set["enabled"]:
                plugin["name"] = names.get(plugin["name"], plugin["name"])
        for configured in entry["pluginConfig"]:
            for argument in configured["args"]:
                if digest := hashes.get(f"{configured['name']}.{argument}"):
                    configured["args"][argument] = f"sha256:{digest[:16]}"
    return effective


def external_scheduler(
    fragment: PolicyFragment, configuration: Mapping[str, Any], folder: Path, where: str
) -> ExternalScheduler:
    """Resolve a policy with a ``command``, whose other keys gave ``configuration``, for :mod:`ksched.serve.external`.

    Raises:
        InputError: The program is missing, or would not receive the configuration.
    """
    if missing := [name for name in ("uvicorn", "starlette", "cryptography") if find_spec(name) is None]:
        raise InputError(f"{missing[0]} is not installed", where=where, hint="pip install 'ksched[serve]'")
    command = _words(fragment.command or "", where)
    program = shutil.which(folder / command[0] if "/" in command[0] else command[0])
    if program is None:
        raise InputError(
            f"there is no program {command[0]!r}",
            where=where,
            hint="name one on PATH, or an executable file relative to the experiment file, such as ./my-scheduler",
        )
    if Path(program).name == "kube-scheduler":
        given = {word.partition("=")[0] for word in command}
        command += [f"{flag}={value}" for flag, value in _KUBE_SCHEDULER_FLAGS.items() if flag not in given]
    ignored = fragment.model_fields_set - {"command", *_DEFAULT_TIMES_NS}
    if ignored and not any("{config}" in word for word in command):
        raise InputError(
            f"{min(ignored)!r} has no effect: the command does not read the policy's configuration",
            where=where,
            hint="pass it the generated file, for example with --config={config}",
        )
    files = [Path(program), *(folder / word.rpartition("=")[2] for word in command[1:])]
    return ExternalScheduler(
        command=command,
        configuration=_for_default_scheduler(configuration, where),
        sha256=[file_sha256(file) for file in files if os.path.isfile(file)],
        **{f"{key}_ns": getattr(fragment, key) or default for key, default in _DEFAULT_TIMES_NS.items()},
    )


def _words(command: str | list[str], where: str) -> list[str]:
    try:
        words = shlex.split(command) if isinstance(command, str) else list(command)
    except ValueError as error:
        raise InputError(f"the command cannot be split into words: {error}", where=where) from None
    if not words:
        raise InputError("the command is empty", where=where, hint="write for example command: kube-scheduler")
    return words


def _for_default_scheduler(configuration: Mapping[str, Any], where: str) -> dict[str, Any]:
    """Rename a single profile to the scheduler that a trace's pods ask for."""
    profiles = configuration["profiles"]
    if len(profiles) == 1:
        profiles = [{**profiles[0], "schedulerName": DEFAULT_SCHEDULER}]
    elif all(profile.get("schedulerName") != DEFAULT_SCHEDULER for profile in profiles):
        raise InputError(f"no profile is named {DEFAULT_SCHEDULER}, which the pods of a trace ask for", where=where)
    return {**configuration, "profiles": profiles}


def check_cluster(setup: Setup, where: str) -> None:
    """Raise InputError for options that an external scheduler cannot honour."""
    options, decisions = setup.options, (setup.replay or {}).get("decisions")
    reasons = [
        None if setup.is_timed else "a replay mode other than timestamp",
        "several scheduler instances" if options.scheduler.instances > 1 else None,
        "`decisions: none`, which relies on re-simulation" if decisions == "none" else None,
        "etcd options" if options.etcd != type(options.etcd)() else None,
        *(feature.needs_modelled_scheduler() for feature in setup.features()),
    ]
    if reason := next(filter(None, reasons), None):
        raise InputError(
            f"an external scheduler cannot be combined with {reason}",
            where=where,
            hint="run that with the modelled scheduler in another experiment",
        )
