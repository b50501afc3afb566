"""Translate the keys of a policy into a genuine KubeSchedulerConfiguration v1."""

from __future__ import annotations

from pathlib import Path
from typing import Any

from ksched.common.nouns import did_you_mean
from ksched.errors import InputError
from ksched.framework import load_configuration
from ksched.framework.configure import configuration, registry
from ksched.objects.wellknown import DEFAULT_SCHEDULER
from ksched.runs.policies.fragment import PolicyFragment
from ksched.runs.policies.names import absolute_reference, expand_profile_name, expand_strategy, plugins_of
from ksched.runs.run_spec import SchedulerSource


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
        if fragment.plugins is not None or fragment.is_short:
            profile["plugins"] = (
                fragment.plugins if isinstance(fragment.plugins, dict) else _short_form(fragment, base, where)
            )
        if fragment.plugin_config:
            profile["pluginConfig"] = fragment.plugin_config
        data = {"apiVersion": configuration.API_VERSION, "kind": configuration.KIND, "profiles": [profile]}
    data = {**data, **fragment.configuration}
    if fragment.autoscaler:
        data["autoscaler"] = fragment.autoscaler
    if fragment.requests:
        references = [absolute_reference(one, folder) for name in fragment.requests for one in plugins_of(name, folder)]
        data["profiles"] = [_with_requests(profile, references) for profile in data["profiles"]]
    if fragment.args:
        data["profiles"] = [_with_args(profile, fragment.args) for profile in data["profiles"]]
    return SchedulerSource(data, base, where, kubernetes)


def _check_form(fragment: PolicyFragment, where: str) -> None:
    if sum([fragment.profile is not None, fragment.is_inline, fragment.is_short]) > 1:
        raise InputError(
            "a policy is a 'profile' file, or inline 'plugins' and 'pluginConfig', or the short form "
            "'score', 'filter', 'place', 'disable', not a mixture",
            where=where,
            hint="'args' and 'configuration' can be combined with any of these",
        )
    for key in ("apiVersion", "kind", "profiles", "autoscaler"):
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
            problem = f"{name} only implements Score, so it would do nothing under 'filter'"
            raise InputError(problem, where=where, hint=f"write score: {{{name}: 1}}")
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


def _with_requests(profile: dict[str, Any], names: list[str]) -> dict[str, Any]:
    plugins = (profile.get("plugins") or {}) | {"requests": {"enabled": [{"name": name} for name in names]}}
    return profile | {"plugins": plugins}


def _with_args(profile: dict[str, Any], args: dict[str, dict[str, Any]]) -> dict[str, Any]:
    """Merge a fragment's arguments over the profile's, key by key."""
    written = profile.get("pluginConfig") or []
    entries = {entry["name"]: dict(entry) for entry in written if isinstance(entry, dict) and "name" in entry}
    for name, extra in args.items():
        entry = entries.setdefault(name, {"name": name})
        entry["args"] = {**(entry.get("args") or {}), **extra}
    return {**profile, "pluginConfig": list(entries.values())}
