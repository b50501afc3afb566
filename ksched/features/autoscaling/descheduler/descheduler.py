"""Run the strategies periodically and evict the pods that their evictor allows (pkg/descheduler)."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

import numpy as np

from ksched.cluster.apiserver.client import Client
from ksched.cluster.clock import Clock
from ksched.cluster.priorities import PERIODIC
from ksched.errors import KschedError
from ksched.features.autoscaling.descheduler.evictor import Evictor, Limits, ready_nodes
from ksched.features.autoscaling.descheduler.options import DeschedulerOptions, EvictorOptions
from ksched.features.autoscaling.snapshot import ClusterSnapshot
from ksched.framework.decide.invoke import ignoring_division_by_zero
from ksched.framework.descheduling import STRATEGY_POINTS
from ksched.framework.listers import Listers
from ksched.framework.mistakes import plugin_error
from ksched.framework.plugin_record import PluginRecord, read_plugin
from ksched.objects.apis.scheduling import PriorityClass
from ksched.objects.wellknown import FAILED
from ksched.sim.kernel import SECOND
from ksched.tables import NodeView, PodView
from ksched.tables.arrays import BoolArray


class Strategy(NamedTuple):
    """A plugin by the contract of :mod:`ksched.framework.descheduling`, and the evictor of its profile."""

    plugin: object
    evictor: EvictorOptions


class Descheduler:
    """Runs ``strategies`` in order, first those that deschedule and then those that balance."""

    def __init__(
        self,
        clock: Clock,
        client: Client,
        snapshot: ClusterSnapshot,
        options: DeschedulerOptions,
        strategies: Sequence[Strategy],
    ) -> None:
        self.interval = options.interval
        self.evicted: set[str] = set()
        """Uids of the pods whose eviction the latest round requested."""
        self._clock = clock
        self._kernel = clock.kernel
        self._client = client
        self._snapshot = snapshot
        self._options = options
        self._strategies = [(read_plugin(plugin), evictor) for plugin, evictor in strategies]
        if any(strategy.evictor.priority_threshold_class for strategy in strategies):
            client.informer(PriorityClass, on_add=snapshot.objects.put, on_delete=snapshot.objects.remove)
        self._wait()

    def _wait(self) -> None:
        self._kernel.call_background(self._kernel.now + self.interval, self._round, priority=PERIODIC)

    @ignoring_division_by_zero
    def _round(self) -> None:
        table, limits, grace = self._snapshot.table, Limits(self._options), self._options.grace_period_seconds
        self.evicted = limits.taken
        rows = [table.index[node.name] for node in ready_nodes(self._snapshot, self._options.node_selector)]
        nodes = NodeView(table, None if len(rows) == table.n else rows)
        for method in STRATEGY_POINTS.values() if rows else ():
            for plugin, rules in self._strategies:
                if method in plugin.hooks:
                    cycle = Round(self._clock, self._snapshot, nodes, rules)
                    for pod in _selected(plugin, method, nodes, cycle):
                        if cycle.may_evict(pod) and limits.take(pod):
                            self._client.evict(pod.namespace, pod.name, uid=pod.uid, grace_seconds=grace)
        self._wait()


def _selected(plugin: PluginRecord, method: str, nodes: NodeView, cycle: Round) -> list[PodView]:
    answer = plugin.call(method, nodes, cycle)
    try:
        return list(answer or ())  # a generator does its work only now
    except KschedError:
        raise
    except (Exception, SystemExit) as error:
        raise plugin_error(plugin, method, (nodes, cycle), error) from error


class Round:
    """Implements :class:`ksched.framework.descheduling.DeschedulingCycle` over the ``nodes`` that strategies see."""

    def __init__(self, clock: Clock, snapshot: ClusterSnapshot, nodes: NodeView, rules: EvictorOptions) -> None:
        self.now = clock.kernel.now
        self.objects: Listers = snapshot.objects
        self._clock = clock
        self._snapshot = snapshot
        self._names: list[str] = nodes.names.tolist()
        self._evictor = Evictor(rules, snapshot, self._age)

    def _age(self, timestamp: str) -> int:
        return self.now - self._clock.parse(timestamp)

    def seconds_since(self, timestamp: str) -> float:
        return self._age(timestamp) / SECOND

    def age_s(self, pod: PodView) -> float:
        return self.seconds_since(pod.pod.metadata.creation_timestamp or "")

    def may_evict(self, pod: PodView) -> bool:
        return self._evictor.allows(pod)

    def fits(self, pod: PodView) -> BoolArray:
        found = self._snapshot.other_places(pod)
        return np.array([name in found for name in self._names], dtype=np.bool_)

    def pods_on(self, node_name: str) -> list[PodView]:
        return self._snapshot.pods_on(node_name)

    def finished_pods(self) -> list[PodView]:
        names = set(self._names)
        return [PodView(pod) for pod in self._snapshot.finished.values() if pod.spec.node_name in names]

    def failed_pods(self) -> list[PodView]:
        return [pod for pod in self.finished_pods() if pod.pod.status.phase == FAILED]
