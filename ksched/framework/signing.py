"""Pod signatures: pods with equal signatures get the same results from every plugin.

Upstream: SignPod in k8s.io/kube-scheduler/framework (KEP-5598). There every plugin that filters or scores has to sign.
Here node-local ones need not, since they see the spec and the labels alone, nor do those that skip the pod.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterator
from typing import TYPE_CHECKING, Any

from ksched.framework.cycle import Cycle
from ksched.framework.decide.evaluation import DecidingPlugins
from ksched.framework.decide.invoke import always_skips, call_plugin
from ksched.framework.decide.plain import always_filters
from ksched.framework.protocols import has_method
from ksched.tables import Memo, PodView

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
        if has_method(plugin, "sign_pod"):
            fragment = call_plugin(plugin, "sign_pod", pod)
            if fragment is None:
                return None
            fragments.append(fragment)
        elif not (
            (name not in filtering or always_skips(plugin, "preFilter", pod))
            and (name not in scoring or always_skips(plugin, "preScore", pod))
        ):
            return None
    return (pod.info, pod.namespace, pod.label_key, *fragments)


def signs_retries(plugin: object) -> bool:
    """Return whether a plugin has a ``retry_signature`` that covers it. An inherited one does not cover a subclass."""
    return "retry_signature" in vars(type(plugin)) and has_method(plugin, "retry_signature")


def is_undeclared_filter(plugin: object) -> bool:
    """Return whether a Filter plugin promises nothing of its results, but is called only when a node reaches it."""
    is_declared = signs_retries(plugin) or getattr(plugin, "node_local", False)
    return not (is_declared or hasattr(plugin, "pre_filter") or always_filters(plugin))


def blocks_bulk_retries(plugin: object, point: str) -> bool:
    """Return whether a plugin must be called at one of the ``RETRY_POINTS`` for each attempt that it does not skip."""
    if point == "place" or (point == "queueSort" and getattr(plugin, "order_changes", False)):
        return True
    if point == "filter" and is_undeclared_filter(plugin):
        return False
    return not (signs_retries(plugin) or (point in ("preFilter", "filter") and getattr(plugin, "node_local", False)))


class RetrySigner:
    """Computes retry signatures: pods with equal ones fail in the same way in one cluster state.

    Scores play no part in a failure, so any Score plugin is compatible. Nor do the ``undeclared`` filters, whose
    results may depend on anything, while no node gets as far as the first of them.
    """

    def __init__(self, framework: Framework) -> None:
        self._framework = framework
        self._signing = tuple(filter(signs_retries, framework.plugins.values()))
        self._blocking = tuple(_blocking_plugins(framework))
        self._can_sign: Memo[Hashable, bool] = Memo()
        undeclared = [
            (order, plugin.name) for order, plugin in framework.deciding.filters if is_undeclared_filter(plugin)
        ]
        self.undeclared = frozenset(name for _, name in undeclared)
        self._first_undeclared = min((order for order, _ in undeclared), default=None)
        judging = [plugin for plugin in framework.plugins.values() if has_method(plugin, "placement_feasible")]
        self._signs_groups = all(map(signs_retries, judging)) and not framework.profile.points["placementGenerate"]

    def sign(self, cycle: Cycle, pod: PodView, *, as_group: bool = False) -> Hashable | None:
        """Return the retry signature of a pod that has just failed, or None if it has none."""
        evaluation = self._framework.evaluation(pod, cycle) if as_group else cycle.failure.evaluation
        key = evaluation.cache_key() if self._signs_groups or not as_group else None
        if key is None or (not as_group and self._reaches_undeclared(cycle)):
            return None
        if key not in self._can_sign:
            self._can_sign[key] = not self._framework.profile.extenders and self._avoids_blocking_plugins(pod)
        if not self._can_sign[key]:
            return None
        fragments = [call_plugin(plugin, "retry_signature", cycle, pod) for plugin in self._signing]
        return None if None in fragments else (key, *fragments)

    def _reaches_undeclared(self, cycle: Cycle) -> bool:
        filtered = cycle.failure.filtered
        if self._first_undeclared is None or filtered is None:
            return False
        return bool(self._framework.verdicts.orders()[filtered.first].max() >= self._first_undeclared)

    def _avoids_blocking_plugins(self, pod: PodView) -> bool:
        return all(
            point in ("preEnqueue", "preFilter") and always_skips(plugin, point, pod)
            for plugin, point in self._blocking
        )


def _blocking_plugins(framework: Framework) -> Iterator[tuple[Any, str]]:
    """Yield the plugins that block bulk retries, each with the point at which it could skip a pod."""
    pre_filters = {enabled.plugin.name for enabled in framework.profile.points["preFilter"]}
    for point in RETRY_POINTS:
        for enabled in framework.profile.points[point]:
            plugin = framework.plugins[enabled.plugin.name]
            if blocks_bulk_retries(plugin, point):
                yield plugin, "preFilter" if point == "filter" and plugin.name in pre_filters else point
