"""Runs the strategies every few minutes, and evicts what they name through the api-server."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from typing import Any

import numpy as np

from ksched.cluster.apiserver.client import Client
from ksched.cluster.autoscaling.descheduler.evictor import Evictor
from ksched.cluster.autoscaling.descheduler.options import DeschedulerOptions
from ksched.cluster.autoscaling.snapshot import ClusterSnapshot
from ksched.cluster.clock import Clock
from ksched.cluster.priorities import PERIODIC
from ksched.errors import KschedError
from ksched.framework.decide.invoke import call_plugin, ignoring_division_by_zero
from ksched.framework.descheduling import STRATEGY_POINTS
from ksched.framework.listers import Listers
from ksched.framework.mistakes import blamed
from ksched.sim.kernel import SECOND
from ksched.tables import NodeView, PodView
from ksched.tables.arrays import BoolArray


class Descheduler:
    """``strategies`` are plugins by the contract of :mod:`ksched.framework.descheduling`, in their order."""

    def __init__(
        self,
        clock: Clock,
        client: Client,
        snapshot: ClusterSnapshot,
        options: DeschedulerOptions,
        strategies: Sequence[Any],
    ) -> None:
        self.interval = options.interval
        self.evicted: set[str] = set()
        """Uids of the pods whose eviction the latest round requested."""
        self._clock = clock
        self._kernel = clock.kernel
        self._client = client
        self._snapshot = snapshot
        self._options = options
        self._strategies = strategies
        self._wait()

    def _wait(self) -> None:
        self._kernel.call_background(self._kernel.now + self.interval, self._round, priority=PERIODIC)

    @ignoring_division_by_zero
    def _round(self) -> None:
        cycle = Round(self._clock, self._snapshot, self._options)
        self.evicted.clear()
        for method in STRATEGY_POINTS.values():
            for strategy in self._strategies:
                if hasattr(strategy, method):
                    for pod in self._named(strategy, method, cycle):
                        if cycle.take(pod):
                            self.evicted.add(pod.uid)
                            self._client.evict(pod.namespace, pod.name, uid=pod.uid)
        self._wait()

    def _named(self, strategy: Any, method: str, cycle: Round) -> list[PodView]:
        nodes = NodeView(self._snapshot.table)
        answer = call_plugin(strategy, method, nodes, cycle)
        try:
            return list(answer or ())  # a generator does its work only now
        except KschedError:
            raise
        except Exception as error:
            raise blamed(strategy, method, (nodes, cycle), error) from error


class Round:
    """Implements :class:`ksched.framework.descheduling.DeschedulingCycle`."""

    def __init__(self, clock: Clock, snapshot: ClusterSnapshot, options: DeschedulerOptions) -> None:
        self.now = clock.kernel.now
        self.objects: Listers = snapshot.objects
        self._clock = clock
        self._snapshot = snapshot
        self._node_fit = options.evictor.node_fit
        owned = Counter(placed.pod.owner for _, placed in snapshot.table.pods())
        self._evictor = Evictor(options, snapshot.objects, owned)

    def age_s(self, pod: PodView) -> float:
        """See the protocol, as for the others."""
        return self._age(pod) / SECOND

    def _age(self, pod: PodView) -> int:
        return self.now - self._clock.parse(pod.pod.metadata.creation_timestamp or "")

    def may_evict(self, pod: PodView) -> bool:
        return self._evictor.allows(pod, self._age(pod)) and (not self._node_fit or bool(self.fits(pod).any()))

    def fits(self, pod: PodView) -> BoolArray:
        snapshot = self._snapshot
        own = snapshot.table.node_of(pod.uid)
        with snapshot.trying():
            if own is not None:
                snapshot.take_off(pod)
            found = set(snapshot.fitting(pod)) - {own}
        return np.array([name in found for name in snapshot.table.names().tolist()], dtype=np.bool_)

    def pods_on(self, node_name: str) -> list[PodView]:
        return self._snapshot.pods_on(node_name)

    def failed_pods(self) -> list[PodView]:
        return [PodView(pod) for pod in self._snapshot.failed.values()]

    def take(self, pod: PodView) -> bool:
        """Whether the pod is to be evicted now; then it counts for the limits."""
        return self.may_evict(pod) and self._evictor.take(pod)
