"""Copy a framework for queries without side effects, optionally with other weights, arguments or plugins.

The twin shares the read-only table, objects and nominations. It has its own caches, search offset and plugin state.
"""

from __future__ import annotations

import copy
import gc
from collections.abc import Iterator, Mapping
from dataclasses import replace
from types import BuiltinFunctionType, FunctionType, ModuleType
from typing import Any

from ksched.common.nouns import did_you_mean
from ksched.errors import InputError, PluginError
from ksched.framework.configure import registry
from ksched.framework.configure.profile import Enabled, Profile
from ksched.framework.framework import Framework
from ksched.framework.protocols import POINTS

_NEVER_COPIED = (type, ModuleType, FunctionType, BuiltinFunctionType)


def twin(framework: Framework, profile: Profile | None = None) -> Framework:
    """Return a twin of ``framework``, or one that runs ``profile`` on its state.

    Plugins that both profiles run with the same arguments keep their state; others are new instances.
    """
    other = profile or framework.profile
    kept = {enabled.cls for enabled in framework.profile.plugins()}
    plugins = {
        plugin.name: copied(framework.plugins[plugin.name])
        if plugin.cls in kept and _args(other, plugin.name) == _args(framework.profile, plugin.name)
        else plugin.make(other.args.get(plugin.name))
        for plugin in other.plugins()
    }
    duplicate = Framework(
        other,
        framework.table,
        seed=framework.seed,
        tie_break=framework.tie_break,
        objects=framework.objects,
        nominator=framework.nominator,
        order=framework.order.copy(),
        plugins=plugins,
        algorithm=framework.algorithm,
        pods=framework.pods,
    )
    if duplicate.plan is not None and framework.plan is not None:
        duplicate.plan.resume(framework.plan)
    return duplicate


def copied(plugin: Any) -> Any:
    """Copy a plugin and its state, sharing the framework's tables, objects and pods."""
    memo = {id(shared): shared for shared in _shared(plugin)}
    try:
        return copy.deepcopy(plugin, memo)
    except Exception as error:
        raise PluginError(
            f"plugin {plugin.name}: its state cannot be copied: {type(error).__name__}: {error}",
            hint="explanations and what-ifs of a run use a copy: give the plugin a __deepcopy__",
        ) from error


def _args(profile: Profile, name: str) -> dict[str, Any]:
    return dict(profile.args.get(name) or {})


def _shared(plugin: Any) -> Iterator[Any]:
    """Yield the objects of ksched's own classes that the plugin's state leads to."""
    seen = {id(plugin)}
    ahead = [plugin]
    while ahead:
        for found in gc.get_referents(ahead.pop()):
            if id(found) in seen or isinstance(found, _NEVER_COPIED):
                continue
            seen.add(id(found))
            if type(found).__module__.partition(".")[0] == "ksched":
                yield found
            else:
                ahead.append(found)


def with_weights(profile: Profile, weights: Mapping[str, int]) -> Profile:
    """Return ``profile`` with these Score weights. 0 removes a plugin; a new one is looked up by name.

    Raises InputError for an unknown plugin, one that does not score, or a weight that is not an integer >= 0.
    """
    for name, weight in weights.items():
        if type(weight) is not int or weight < 0:
            raise InputError(f"the weight of {name} must be an integer of at least 0, not {weight!r}")
        scoring = profile.points["score"]
        entry = next((e for e in scoring if name in (e.plugin.name, e.plugin.reference)), None)
        if entry is None:
            profile = with_plugin(profile, name, weight=weight, points=("preScore", "score"))
        else:
            others = (replace(e, weight=weight) if e is entry else e for e in scoring)
            profile = replace(profile, points={**profile.points, "score": tuple(e for e in others if e.weight)})
    return profile


def with_plugin(
    profile: Profile, plugin: type | str, *, weight: int = 1, points: tuple[str, ...] = tuple(POINTS)
) -> Profile:
    """Return ``profile`` with ``plugin`` (a class or reference) enabled last at the ``points`` that it implements.

    It takes the place of a plugin of the same name, and of the only one at QueueSort and Place.
    Weight 0 leaves it out of Score.
    """
    found = registry.of_class(plugin) if isinstance(plugin, type) else registry.find(plugin)
    if "score" in points and points != tuple(POINTS) and not found.record.implements("score"):
        raise InputError(f"plugin {found.name} does not score, so it has no weight")
    changed = {  # without other classes of this name
        point: tuple(e for e in entries if e.plugin.name != found.name or e.plugin.cls is found.cls)
        for point, entries in profile.points.items()
    }
    for point in points:
        if found.record.implements(point):
            others = () if point in ("queueSort", "place") else profile.points[point]
            entries = tuple(e for e in others if e.plugin.name != found.name)
            new = () if point == "score" and not weight else (Enabled(found, weight),)
            changed[point] = (*entries, *new)
    return replace(profile, points=changed)


def with_args(profile: Profile, args: Mapping[str, Mapping[str, Any]]) -> Profile:
    """Return ``profile`` with these arguments merged into its own, plugin by plugin and key by key."""
    known = [plugin.name for plugin in profile.plugins()]
    merged = {name: dict(given) for name, given in profile.args.items()}
    for name, more in args.items():
        if name not in known:
            hint = did_you_mean(name, known) or f"plugins: {', '.join(known)}"
            raise InputError(f"the profile has no plugin {name!r}", hint=hint)
        merged[name] = {**merged.get(name, {}), **more}
    return replace(profile, args=merged)
