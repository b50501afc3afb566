"""The plugins that are not node-local, and which of them must be called for the pods of a signature."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from typing import Any

from ksched.framework.decide.evaluation import DecidingPlugins, PreFilterOutcome, ZeroScores, merge
from ksched.framework.decide.invoke import always_skips, call_plugin
from ksched.framework.protocols import has_method, is_shipped, serves_only_gangs
from ksched.framework.status import Status
from ksched.tables import PodView

Contents = tuple[frozenset[type], bool]
"""What dormancy depends on: the kinds of object seen, and whether a placed pod has an affinity term."""


def with_dormancy(plugins: DecidingPlugins) -> list[Any]:
    """Return the plugins whose own class declares ``is_dormant``."""
    by_name = {plugin.name: plugin for plugin in (*plugins.pre_filters, *(plugin for plugin, _ in plugins.scores))}
    return [p for p in by_name.values() if "is_dormant" in vars(type(p)) and has_method(p, "is_dormant")]


class UncachedCalls:
    """The calls that each pod of a signature needs while the cluster has these ``contents``.

    ``answers`` are the PreFilter results known without a call, by plugin, and ``outcome`` merges them.
    ``pre_filters`` are the remaining plugins. ``scores`` are (plugin, weight, zeros); with ``zeros`` there is no call.
    """

    __slots__ = (
        "_filters",
        "_outcomes",
        "_plugins",
        "answers",
        "calls_scores",
        "contents",
        "filters_are_cached",
        "outcome",
        "pre_filters",
        "scores",
        "scores_are_pure",
        "selective",
    )

    def __init__(
        self,
        plugins: DecidingPlugins,
        pod: PodView,
        local_answers: Mapping[str, Any],
        may_be_dormant: list[Any],
        contents: Contents,
    ) -> None:
        self._plugins = plugins
        self.contents = contents
        dormant = {plugin.name for plugin in may_be_dormant if call_plugin(plugin, "is_dormant", pod, *contents)}
        self.answers = answers = dict(local_answers)
        self.pre_filters: list[Any] = []
        for plugin in plugins.pre_filters:
            if plugin.name in answers:
                continue
            if plugin.name in dormant or always_skips(plugin, "preFilter", pod):
                answers[plugin.name] = Status.skip()
            else:
                self.pre_filters.append(plugin)
        self.outcome = merge((plugin, answers[plugin.name]) for plugin in plugins.pre_filters if plugin.name in answers)
        self.scores: list[tuple[Any, int, ZeroScores | None]] = []
        for plugin, weight in plugins.scores:
            if plugin.name in plugins.node_local:
                continue
            if not (plugin.name in dormant or always_skips(plugin, "preScore", pod)):
                self.scores.append((plugin, weight, None))
            elif not hasattr(plugin, "pre_score"):
                self.scores.append((plugin, weight, ZeroScores(plugin.name, weight)))
        self.calls_scores = any(zeros is None for _, _, zeros in self.scores)
        self.scores_are_pure = all(zeros is not None or is_shipped(plugin) for plugin, _, zeros in self.scores)
        """Whether the Score plugins that are called keep no state, and read nothing about other pending pods."""
        self._outcomes: dict[tuple[str, ...], PreFilterOutcome] = {}
        self._filters: dict[frozenset[str], list[tuple[int, Any]]] = {}
        self.selective = [plugin for plugin in self.pre_filters if is_shipped(plugin) and hasattr(plugin, "concerns")]
        """Plugins that can tell without a cycle whether they would skip a pod."""
        self.filters_are_cached = (
            self.outcome == PreFilterOutcome(self.outcome.skipped)
            and all(serves_only_gangs(plugin) or plugin in self.selective for plugin in self.pre_filters)
            and not self.filters(self.outcome.skipped | {plugin.name for plugin in self.selective})
        )
        """Whether cached results tell where a pod fits that is in no gang and concerns no ``selective`` plugin."""

    def outcome_without(self, skipping: tuple[str, ...]) -> PreFilterOutcome:
        """Return the outcome where the filters of these plugins are skipped too."""
        found = self._outcomes.get(skipping)
        if found is None:
            found = self._outcomes[skipping] = replace(self.outcome, skipped=self.outcome.skipped | set(skipping))
        return found

    def filters(self, skipped: frozenset[str]) -> list[tuple[int, Any]]:
        """Return (order, plugin) of the Filter plugins to call, given those that PreFilter ``skipped``."""
        found = self._filters.get(skipped)
        if found is None:
            left_out = self._plugins.node_local | skipped
            found = self._filters[skipped] = [each for each in self._plugins.filters if each[1].name not in left_out]
        return found
