"""Contract checks of user plugins before an experiment starts."""

from __future__ import annotations

import json
from collections.abc import Iterator
from typing import TYPE_CHECKING, Any

from rich.console import Console

from ksched.errors import InputError

if TYPE_CHECKING:
    from ksched.experiments.plan import Plan
    from ksched.framework.configure.registry import PluginClass
    from ksched.result_directory.layout import ResultDirectory


def warn_of_own_plugins(plan: Plan, directory: ResultDirectory, console: Console) -> None:
    """Check each user plugin of the pending runs once and print its contract violations.

    Violations may be deliberate, so only a plugin that hangs stops the experiment.
    """
    for plugin, args in _own_plugins(plan, directory):
        warn_of_plugin(plugin, args, console)


def warn_of_plugin(plugin: PluginClass, args: dict[str, Any], console: Console) -> None:
    """Print one plugin's contract violations; raise PluginContractError if it hangs."""
    from ksched.contract.check import PluginContractError, plugin_checks, plugin_warnings, raise_violations
    from ksched.contract.warnings import printing

    try:
        checks = plugin_checks(plugin.cls, args)
    except InputError as error:
        console.print(f"warning: {error}", markup=False, highlight=False, soft_wrap=True)
        return
    with printing(lines=0) as printed:
        try:
            raise_violations(checks)
            found = plugin_warnings(checks, names=False)
        except PluginContractError as error:
            if checks[0].subject.endless:
                raise
            found = [str(error)]
    for text in (*found, printed.warning()):
        if text is not None:
            about = text if text.startswith("plugin ") else f"plugin {plugin.name}: {text}"
            console.print(f"warning: {about}", markup=False, highlight=False, soft_wrap=True)


def _own_plugins(plan: Plan, directory: ResultDirectory) -> Iterator[tuple[PluginClass, dict[str, Any]]]:
    seen: set[object] = set()
    for spec in plan.selected:
        source = spec.scheduler
        if source is None or (key := json.dumps(source.data, sort_keys=True, default=str)) in seen:
            continue
        if ".py:" not in key or directory.state(spec.run_id) == "done":
            continue
        seen.add(key)
        for profile in source.load().profiles:
            for plugin in profile.plugins():
                args = dict(profile.args.get(plugin.name, {}))
                if ".py:" in plugin.reference and (one := (plugin.cls, json.dumps(args, default=str))) not in seen:
                    seen.add(one)
                    yield plugin, args
