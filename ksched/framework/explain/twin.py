"""Copy a framework for queries without side effects.

The twin shares the read-only table, objects and nominations. It has its own caches, search offset and plugin state.
"""

from __future__ import annotations

import copy
import gc
from collections.abc import Iterator
from types import BuiltinFunctionType, FunctionType, ModuleType
from typing import Any

from ksched.errors import PluginError
from ksched.framework.configure.profile import Profile
from ksched.framework.framework import Framework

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
