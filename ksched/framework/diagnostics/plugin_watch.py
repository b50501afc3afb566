"""Find likely mistakes in the results that a user's plugins return during a run, without further calls."""

from __future__ import annotations

import math
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING, Any

import numpy as np

from ksched.common.plugin_warnings import about_plugin
from ksched.common.warning_record import WarningRecord
from ksched.framework.diagnostics.mistakes import line_of
from ksched.framework.plugin_record import PluginRecord, changes_since
from ksched.framework.protocols import OUTER_POINTS
from ksched.tables import PodView
from ksched.tables.known_names import KnownNames
from ksched.tables.remedies import Remedies
from ksched.tables.unknown_names import UnknownNames

if TYPE_CHECKING:
    from ksched.framework.configure.profile import Profile

_OTHER_DECISIONS = ("plan_jobs", "place", "generate_placements", "post_filter", "permit")
"""Beside one of these hooks, a filter or score may only assist, and seldom act."""


class PluginWatch:
    """What has been observed of the plugins that ksched does not ship."""

    def __init__(self, plugins: Iterable[PluginRecord]) -> None:
        self._plugins = {plugin.name: plugin for plugin in plugins if not plugin.is_shipped}
        self.nan_ranks: dict[str, str] = {}
        """The warning for each plugin that has ranked a job or pod as NaN."""
        self.held_gangs: dict[str, str] = {}
        """For each plugin that has held a gang's pod at Permit, the gang scheduler that runs beside it."""

    def warnings(self) -> Iterator[WarningRecord]:
        """Yield the warnings of a run."""
        for name, plugin in self._plugins.items():
            for text in (*plugin.ignored, *_late_changes(plugin)):
                yield about_plugin(name, text)
        for name, other in sorted(self.held_gangs.items()):
            problem = f"it made the pods of a gang wait, and {other} runs beside it, which changes when gangs start"
            yield about_plugin(name, f"{problem}; if it schedules gangs itself, declare keeps_gangs = True")
        for name, text in sorted(self.nan_ranks.items()):
            yield about_plugin(name, text)


def deciding_points(plugins: Iterable[PluginRecord]) -> dict[str, list[str]]:
    """Return the points at which an effect is expected of each of the user's plugins."""
    points = {}
    for plugin in plugins:
        if plugin.is_shipped:
            continue
        own = [point for point in OUTER_POINTS if plugin.implements(point)]
        if plugin.hooks.isdisjoint(_OTHER_DECISIONS):
            own += sorted(plugin.hooks & {"filter", "score"})
        if own:
            points[plugin.name] = own
    return points


def _late_changes(plugin: PluginRecord) -> Iterator[str]:
    if plugin.instance is plugin.cls:
        return
    for name in changes_since(plugin):
        yield f"{name} changed during the run, which has no effect; set it in the constructor, observe or expect"


_watch: PluginWatch | None = None


@contextmanager
def watching_plugins(plugins: Iterable[PluginRecord] = ()) -> Iterator[PluginWatch]:
    """Observe ``plugins``, and all ranks."""
    global _watch
    outer = _watch
    _watch = PluginWatch(plugins)
    try:
        yield _watch
    finally:
        _watch = outer


def unknown_names_of(
    profiles: Iterable[Profile], known_names: Callable[[], KnownNames], remedies: Remedies
) -> UnknownNames:
    """Return the context that notes what the plugins of ``profiles`` read and the input may lack.

    A PluginError that leaves it names the missing inputs, with the ``remedies`` of the entry point.
    """
    plugins = [plugin for profile in profiles for plugin in profile.plugins()]
    has_user_code = not all(plugin.record.is_shipped for plugin in plugins)
    names = [plugin.name for plugin in plugins]
    return UnknownNames(names, has_user_code=has_user_code, known_names=known_names, remedies=remedies)


def observe_rank(policy: Any, method: str, rank: object) -> None:
    """Record the sort key that a method returned."""
    if _watch is not None and has_nan(rank) and policy.name not in _watch.nan_ranks:
        _watch.nan_ranks[policy.name] = nan_rank_warning(type(policy), method)


def observe_held_gang(plugin: PluginRecord, permits: Iterable[PluginRecord]) -> None:
    """Record that a plugin which does not declare ``keeps_gangs`` holds a gang's pod beside one that does."""
    if _watch is not None:
        for other in permits:
            if other.keeps_gangs:
                _watch.held_gangs[plugin.name] = other.name


def observed_sort_key(
    plugin: PluginRecord, sort_key: Callable[[PodView, int], Any], pod: PodView, queued_at: int
) -> Any:
    """Return a pod's key in the scheduling queue, and record it."""
    key = sort_key(pod, queued_at)
    observe_rank(plugin.instance, "queue_sort_key", key)
    return key


def has_nan(rank: object) -> bool:
    """Return whether a sort key is NaN or contains one."""
    if isinstance(rank, (tuple, list)):
        return any(map(has_nan, rank))
    return isinstance(rank, (float, np.floating)) and math.isnan(rank)


def nan_rank_warning(cls: type, method: str) -> str:
    """Describe a sort key that is NaN."""
    return f"{method}{line_of(cls, method)} returned NaN, which cannot be ordered; use math.inf to come last"
