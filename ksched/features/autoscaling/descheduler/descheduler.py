"""Run the strategies periodically and evict the pods that their evictor allows (pkg/descheduler)."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from functools import partial
from typing import NamedTuple

import numpy as np

from ksched.cluster.apiserver.errors import ApiError
from ksched.cluster.clock import Clock
from ksched.cluster.priorities import PERIODIC
from ksched.cluster.scaling_port import ScalingPort
from ksched.cluster.scheduler.port import Handlers
from ksched.errors import KschedError
from ksched.features.autoscaling.descheduler.evictor import EvictionCounts, Evictor, ready_nodes
from ksched.features.autoscaling.descheduler.options import DeschedulerOptions, EvictorOptions
from ksched.features.autoscaling.snapshot import ClusterSnapshot
from ksched.framework.decide.invoke import ignoring_division_by_zero
from ksched.framework.descheduling import STRATEGY_POINTS, Eviction
from ksched.framework.diagnostics.mistakes import plugin_error
from ksched.framework.listers import Listers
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
    upstream_errors: Sequence[str] = ()
    """What upstream would refuse in its arguments."""


class Descheduler:
    """Runs ``strategies`` in order, first those that deschedule and then those that balance."""

    def __init__(
        self,
        clock: Clock,
        port: ScalingPort,
        snapshot: ClusterSnapshot,
        options: DeschedulerOptions,
        strategies: Sequence[Strategy],
    ) -> None:
        self.interval = options.interval
        self._limits = EvictionCounts(options)
        self._unanswered = 0
        self._steps: Iterator[None] = iter(())
        """The rest of the present round."""
        self._clock = clock
        self._kernel = clock.kernel
        self._port = port
        self._snapshot = snapshot
        self._options = options
        self._strategies = [(read_plugin(strategy.plugin), strategy.evictor) for strategy in strategies]
        if any(strategy.evictor.priority_threshold_class for strategy in strategies):
            port.watch_kind(PriorityClass, Handlers(on_add=snapshot.objects.put, on_delete=snapshot.objects.remove))
        self._kernel.call_background(self._kernel.now + self.interval, self._start_round, priority=PERIODIC)

    @property
    def evicted(self) -> set[str]:
        """Uids of the pods that the latest round has evicted, or is evicting."""
        return self._limits.taken

    def _start_round(self) -> None:
        self._limits = EvictionCounts(self._options)
        self._steps = self._round()
        self._resume()

    @ignoring_division_by_zero
    def _resume(self) -> None:
        next(self._steps, None)

    def _round(self) -> Iterator[None]:
        """Run the strategies. Yield to wait for the answers to all evictions."""
        next_round = self._kernel.now + self.interval
        for method in STRATEGY_POINTS.values():
            for plugin, rules in self._strategies:
                if method in plugin.hooks and len(nodes := self._ready_nodes()):
                    cycle = Round(self._clock, self._snapshot, nodes, rules)
                    for pods in _selected(plugin, method, nodes, cycle):
                        yield from self._evict(pods, cycle)
        self._kernel.call_background(max(next_round, self._kernel.now), self._start_round, priority=PERIODIC)

    def _ready_nodes(self) -> NodeView:
        table = self._snapshot.table
        rows = [table.index[node.name] for node in ready_nodes(self._snapshot, self._options.node_selector)]
        return NodeView(table, None if len(rows) == table.n else rows)

    def _evict(self, pods: Sequence[PodView], cycle: Round) -> Iterator[None]:
        """Evict pods in order. Only successes count towards a limit, so a pod at one waits for the earlier answers."""
        outcomes = [cycle.followed.pop(pod.uid, Eviction()) for pod in pods]
        allowed = [cycle.may_evict(pod) for pod in pods]
        grace = self._options.grace_period_seconds
        for pod, outcome, is_allowed in zip(pods, outcomes, allowed, strict=True):
            if is_allowed and self._unanswered and not self._limits.allow(pod):
                yield
            if not is_allowed or not self._limits.allow(pod):
                outcome.failed = True
                continue
            self._limits.take(pod)
            self._unanswered += 1
            then = partial(self._answered, pod, outcome)
            self._port.evict(pod.pod, then, grace_seconds=grace)
        if self._unanswered:
            yield

    def _answered(self, pod: PodView, outcome: Eviction, result: object, error: ApiError | None) -> None:
        if error is not None:
            outcome.failed = True
            self._limits.give_back(pod)
        self._unanswered -= 1
        if not self._unanswered:
            self._resume()


def _selected(plugin: PluginRecord, method: str, nodes: NodeView, cycle: Round) -> Iterator[list[PodView]]:
    """Yield a strategy's pods in batches. One ends with each pod whose outcome the strategy follows."""
    answer = plugin.call(method, nodes, cycle)
    batch = []
    try:
        for pod in answer or ():  # a generator does its work only now
            batch.append(pod)
            if cycle.followed and pod.uid in cycle.followed:
                yield batch
                batch = []
    except KschedError:
        raise
    except (Exception, SystemExit) as error:
        raise plugin_error(plugin, method, (nodes, cycle), error) from error
    yield batch


class Round:
    """Implements :class:`ksched.framework.descheduling.DeschedulingCycle` over the ``nodes`` that strategies see."""

    def __init__(self, clock: Clock, snapshot: ClusterSnapshot, nodes: NodeView, rules: EvictorOptions) -> None:
        self.now = clock.kernel.now
        self.objects: Listers = snapshot.objects
        self.followed: dict[str, Eviction] = {}
        """By uid, the outcomes that the strategy waits for."""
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

    def is_candidate(self, pod: PodView) -> bool:
        return self._evictor.is_candidate(pod)

    def follow(self, pod: PodView) -> Eviction:
        return self.followed.setdefault(pod.uid, Eviction())

    def fits(self, pod: PodView) -> BoolArray:
        found = self._snapshot.other_places(pod)
        return np.array([name in found for name in self._names], dtype=np.bool_)

    def pods_on(self, node_name: str) -> list[PodView]:
        return self._snapshot.pods_on(node_name)

    def finished_pods(self) -> list[PodView]:
        names = set(self._names)
        return [PodView(pod) for pod in self._snapshot.finished_pods() if pod.spec.node_name in names]

    def failed_pods(self) -> list[PodView]:
        return [pod for pod in self.finished_pods() if pod.pod.status.phase == FAILED]
