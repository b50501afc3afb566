"""Find likely mistakes in the results that a user's plugins return during a run, without further calls."""

from __future__ import annotations

import math
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING, Any

import numpy as np

from ksched.common.plugin_warnings import about_plugin
from ksched.common.warning_record import WarningRecord
from ksched.errors import PluginError
from ksched.framework.diagnostics.mistakes import line_of, misspelt
from ksched.framework.plugin_record import PluginRecord, changes_since
from ksched.framework.protocols import OUTER_POINTS
from ksched.tables import PodView
from ksched.tables.arrays import AnyArray
from ksched.tables.unknown_names import UnknownNames

if TYPE_CHECKING:
    from ksched.framework.configure.profile import Profile

_OTHER_DECISIONS = ("plan_jobs", "place", "generate_placements", "post_filter", "permit")
"""Beside one of these hooks, a filter or score may only assist, and seldom act."""


class ScoreRange:
    """The range of the scores that one method has returned for equal pods.

    It may span several calls, because the cache may ask for one node at a time.
    """

    def __init__(self) -> None:
        self._lowest = math.inf
        self._highest = -math.inf
        self._has_fractions = False
        self.is_wide = False
        """Whether the scores differ as whole numbers too. Further ones cannot change that."""

    def add(self, scores: AnyArray) -> None:
        """Extend the range by the scores of one call."""
        if not len(scores):
            return
        self._lowest = min(self._lowest, scores.item(scores.argmin()))
        self._highest = max(self._highest, scores.item(scores.argmax()))
        # A share from 0 to 1 may reach 1, which does not make its other values count.
        self.is_wide = not self.is_share and self._lowest // 1 != self._highest // 1
        if not self._has_fractions and self._lowest != self._highest:
            self._has_fractions = bool(self._lowest % 1 or self._highest % 1 or np.count_nonzero(scores % 1))

    @property
    def is_share(self) -> bool:
        """Whether no score is above 1."""
        return self._highest <= 1

    @property
    def loses_differences(self) -> bool:
        """Whether the scores differ, but only until they are cut to whole numbers."""
        return self._has_fractions and not self.is_wide and not math.isclose(self._lowest, self._highest)

    def mistake(self, cls: type, method: str) -> str | None:
        """Describe scores that lose their differences."""
        if not self.loses_differences:
            return None
        place = line_of(cls, method)
        if self.is_share:
            return f"scores go from 0 to 1{place} and are cut to whole numbers, nearly all to 0; multiply by 100"
        return (
            f"scores{place} are cut to whole numbers, all to {int(self._lowest)}; spread them from 0 to 100, or "
            "declare normalizer = MinMaxNormalizer()"
        )


class PluginWatch:
    """What has been observed of the plugins that ksched does not ship."""

    def __init__(self, plugins: Iterable[PluginRecord]) -> None:
        self._plugins: dict[str, PluginRecord] = {}
        self.narrow_scores: dict[tuple[str, str], ScoreRange] = {}
        """By plugin and method, a range that loses its differences, or else an empty one.

        A wide range removes the entry, so a correct plugin costs one lookup per call.
        """
        self.nan_ranks: dict[str, str] = {}
        """The warning for each plugin that has ranked a job or pod as NaN."""
        self.held_gangs: dict[str, str] = {}
        """For each plugin that has held a gang's pod at Permit, the gang scheduler that runs beside it."""
        for plugin in plugins:
            if plugin.is_shipped:
                continue
            self._plugins[plugin.name] = plugin
            if (method := final_score_method(plugin)) is not None:
                self.narrow_scores[plugin.name, method] = ScoreRange()

    def deciding_points(self) -> dict[str, list[str]]:
        """Return the points of each plugin at which an effect is expected."""
        points = {}
        for name, plugin in self._plugins.items():
            own = [point for point in OUTER_POINTS if plugin.implements(point)]
            if plugin.hooks.isdisjoint(_OTHER_DECISIONS):
                own += sorted(plugin.hooks & {"filter", "score"})
            if own:
                points[name] = own
        return points

    def check_scores(self, nodes: int) -> None:
        """Raise PluginError if a score lost its differences, so that a run on so many ``nodes`` did not measure it."""
        if nodes == 1:  # no score decides anything
            return
        for (name, method), scores in self.narrow_scores.items():
            if mistake := scores.mistake(self._plugins[name].cls, method):
                raise PluginError(mistake, where=f"plugin {name}")

    def warnings(self) -> Iterator[WarningRecord]:
        """Yield the warnings of a run."""
        for name, plugin in self._plugins.items():
            for text in (*misspelt(plugin.cls), *plugin.ignored, *_late_changes(plugin)):
                yield about_plugin(name, text)
        for name, other in sorted(self.held_gangs.items()):
            problem = f"it made the pods of a gang wait, and {other} runs beside it, which changes when gangs start"
            yield about_plugin(name, f"{problem}; if it schedules gangs itself, declare keeps_gangs = True")
        for name, text in sorted(self.nan_ranks.items()):
            yield about_plugin(name, text)


def _late_changes(plugin: PluginRecord) -> Iterator[str]:
    if plugin.instance is plugin.cls:
        return
    for name in changes_since(plugin):
        yield f"{name} changed during the run, which has no effect; set it in the constructor, observe or expect"


_watch: PluginWatch | None = None


@contextmanager
def watching_plugins(plugins: Iterable[PluginRecord] = ()) -> Iterator[PluginWatch]:
    """Observe the scores of ``plugins``, and all ranks."""
    global _watch
    outer = _watch
    _watch = PluginWatch(plugins)
    try:
        yield _watch
    finally:
        _watch = outer


def unknown_names_of(profiles: Iterable[Profile]) -> UnknownNames:
    """Return the context that notes what the plugins of ``profiles`` read and the input may lack."""
    plugins = [plugin for profile in profiles for plugin in profile.plugins()]
    has_user_code = not all(plugin.record.is_shipped for plugin in plugins)
    return UnknownNames((plugin.name for plugin in plugins), has_user_code=has_user_code)


def final_score_method(plugin: PluginRecord) -> str | None:
    """Name the method whose results are cut to whole numbers; None if a declared normaliser scales them first."""
    if plugin.normalizer is not None:
        return None
    return "normalize_score" if "normalize_score" in plugin.hooks else "score"


def observe_scores(plugin: PluginRecord, method: str, scores: AnyArray, earlier: ScoreRange | None) -> None:
    """Record the scores that a method returned. Those of other pods are no comparison, since they rank no nodes."""
    if _watch is None or (plugin.name, method) not in _watch.narrow_scores:
        return
    seen = earlier or ScoreRange()
    seen.add(scores)
    if seen.is_wide:
        del _watch.narrow_scores[plugin.name, method]
    elif seen.loses_differences:
        _watch.narrow_scores[plugin.name, method] = seen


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
