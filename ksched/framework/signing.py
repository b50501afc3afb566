"""Pod signatures: pods with equal signatures get the same results from every plugin.

Upstream: SignPod in k8s.io/kube-scheduler/framework (KEP-5598). There every plugin that filters or scores has to sign.
Here node-local ones need not, since they see only the spec, labels and columns, nor do those that skip the pod.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterator
from typing import TYPE_CHECKING

from ksched.framework.cycle import Cycle
from ksched.framework.decide.evaluation import DecidingPlugins
from ksched.framework.decide.plain import always_filters
from ksched.framework.plugin_record import PluginRecord
from ksched.tables import Memo, PodView
from ksched.tables.own_columns import cells_key

if TYPE_CHECKING:
    from ksched.framework.framework import Framework

RETRY_POINTS = ("preEnqueue", "queueSort", "preFilter", "place", "filter", "postFilter")
"""The extension points that take part in an attempt that fails."""


def sign_pod(plugins: DecidingPlugins, pod: PodView) -> Hashable | None:
    """Return the pod's signature, or None if a plugin cannot sign it."""
    filtering = {plugin.name: plugin for plugin in (*plugins.pre_filters, *(one for _, one in plugins.filters))}
    scoring = {plugin.name: plugin for plugin, _ in plugins.scores}
    fragments: list[Hashable] = []
    for name, plugin in (filtering | scoring).items():
        if name in plugins.node_local:
            continue
        if "sign_pod" in plugin.hooks:
            fragment = plugin.call("sign_pod", pod)
            if fragment is None:
                return None
            fragments.append(fragment)
        elif not (
            (name not in filtering or plugin.always_skips("preFilter", pod))
            and (name not in scoring or plugin.always_skips("preScore", pod))
        ):
            return None
    return (pod.info, pod.namespace, pod.label_key, *cells_key(pod), *fragments)


def is_undeclared_filter(plugin: PluginRecord) -> bool:
    """Return whether a Filter plugin promises nothing of its results, but is called only when a node reaches it."""
    is_declared = "retry_signature" in plugin.hooks or plugin.node_local
    return not (is_declared or "pre_filter" in plugin.hooks or always_filters(plugin))


def blocks_bulk_retries(plugin: PluginRecord, point: str) -> bool:
    """Return whether a plugin must be called at one of the ``RETRY_POINTS`` for each attempt that it does not skip."""
    if point == "place" or (point == "queueSort" and plugin.order_changes):
        return True
    if point == "filter" and is_undeclared_filter(plugin):
        return False
    return not ("retry_signature" in plugin.hooks or (point in ("preFilter", "filter") and plugin.node_local))


class RetrySigner:
    """Computes retry signatures: pods with equal ones fail in the same way in one cluster state.

    Scores play no part in a failure, so any Score plugin is compatible. Nor do the ``undeclared`` filters, whose
    results may depend on anything, while no node gets as far as the first of them.
    """

    def __init__(self, framework: Framework) -> None:
        self._framework = framework
        self._signing = framework.with_hook("retry_signature")
        self._blocking = tuple(_blocking_plugins(framework))
        self._can_sign: Memo[Hashable, bool] = Memo()
        undeclared = [
            (order, plugin.name) for order, plugin in framework.deciding.filters if is_undeclared_filter(plugin)
        ]
        self.undeclared = frozenset(name for _, name in undeclared)
        self._first_undeclared = min((order for order, _ in undeclared), default=None)
        judging = framework.with_hook("placement_feasible")
        self._signs_groups = set(judging) <= set(self._signing) and not framework.profile.points["placementGenerate"]

    def sign(self, cycle: Cycle, pod: PodView, *, as_group: bool = False) -> Hashable | None:
        """Return the retry signature of a pod that has just failed, or None if it has none."""
        evaluation = self._framework.evaluation(pod, cycle) if as_group else cycle.failure.evaluation
        key = evaluation.cache_key() if self._signs_groups or not as_group else None
        if key is None or (not as_group and self._reaches_undeclared(cycle)):
            return None
        if key not in self._can_sign:
            self._can_sign[key] = not self._framework.profile.extenders and self.avoids_blocking_plugins(pod)
        if not self._can_sign[key]:
            return None
        fragments = [plugin.call("retry_signature", cycle, pod) for plugin in self._signing]
        return None if None in fragments else (key, *fragments)

    def _reaches_undeclared(self, cycle: Cycle) -> bool:
        filtered = cycle.failure.filtered
        if self._first_undeclared is None or filtered is None:
            return False
        return bool(self._framework.verdicts.orders()[filtered.first].max() >= self._first_undeclared)

    def avoids_blocking_plugins(self, pod: PodView) -> bool:
        """Return whether a pod is skipped by all plugins that have to see each of its attempts."""
        return all(
            point in ("preEnqueue", "preFilter") and plugin.always_skips(point, pod) for plugin, point in self._blocking
        )


def _blocking_plugins(framework: Framework) -> Iterator[tuple[PluginRecord, str]]:
    """Yield the plugins that block bulk retries, each with the point at which it could skip a pod."""
    pre_filters = {enabled.plugin.name for enabled in framework.profile.points["preFilter"]}
    for point in RETRY_POINTS:
        for plugin in framework.at[point]:
            if blocks_bulk_retries(plugin, point):
                yield plugin, "preFilter" if point == "filter" and plugin.name in pre_filters else point
