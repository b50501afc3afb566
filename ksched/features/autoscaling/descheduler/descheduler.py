"""Run the strategies periodically and evict the pods that the evictor allows (pkg/framework/plugins/defaultevictor)."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from typing import Any

import numpy as np

from ksched.cluster.apiserver.client import Client
from ksched.cluster.clock import Clock
from ksched.cluster.priorities import PERIODIC
from ksched.errors import KschedError
from ksched.features.autoscaling.descheduler.options import DeschedulerOptions
from ksched.features.autoscaling.snapshot import ClusterSnapshot, budgets_of, is_daemon, is_mirror, local_volumes
from ksched.framework.decide.invoke import call_plugin, ignoring_division_by_zero
from ksched.framework.descheduling import STRATEGY_POINTS
from ksched.framework.listers import Listers
from ksched.framework.mistakes import plugin_error
from ksched.objects.apis.scheduling import SYSTEM_CLASSES
from ksched.objects.core.pod import Pod
from ksched.objects.wellknown import FAILED
from ksched.sim.kernel import SECOND
from ksched.tables import NodeView, PodView
from ksched.tables.arrays import BoolArray

EVICT = "descheduler.alpha.kubernetes.io/evict"
"""Pod annotation that overrides the evictor's rules."""
_CRITICAL = min(SYSTEM_CLASSES.values())


class Evictor:
    """The rules and limits of one round. ``owned`` is the number of pods by the uid of their controller."""

    def __init__(self, options: DeschedulerOptions, objects: Listers, owned: Counter[str | None]) -> None:
        self._options = options
        self._rules = options.evictor
        self._objects = objects
        self._owned = owned
        self._by_node: Counter[str | None] = Counter()
        self._by_namespace: Counter[str] = Counter()
        self._taken: set[str] = set()

    def allows(self, pod: PodView, age: int) -> bool:
        """Test whether a pod of this age (ns) may be evicted."""
        if EVICT in pod.annotations:
            return True
        rules = self._rules
        return (
            not is_mirror(pod.pod)
            and not pod.terminating
            and not self._is_protected(pod.pod)
            and (rules.priority_threshold is None or pod.priority < rules.priority_threshold)
            and age >= rules.min_pod_age
            and (rules.min_replicas < 2 or self._owned[pod.owner] >= rules.min_replicas)
        )

    def _is_protected(self, pod: Pod) -> bool:
        kinds = self._rules.protect
        owned, failed = bool(pod.metadata.owner_references), pod.status.phase == FAILED
        return (
            (not owned and ("FailedBarePods" in kinds or not failed))
            or ("DaemonSetPods" in kinds and is_daemon(pod))
            or ("SystemCriticalPods" in kinds and (pod.spec.priority or 0) >= _CRITICAL)
            or ("PodsWithLocalStorage" in kinds and any(local_volumes(pod)))
            or ("PodsWithPVC" in kinds and any(volume.persistent_volume_claim for volume in pod.spec.volumes))
            or ("PodsWithoutPDB" in kinds and not any(budgets_of(self._objects, pod)))
        )

    def take(self, pod: PodView) -> bool:
        """Count an eviction; False where the pod was taken already or a limit is reached."""
        options, node = self._options, pod.pod.spec.node_name
        if (
            pod.uid in self._taken
            or _is_reached(options.max_evictions, len(self._taken))
            or _is_reached(options.max_evictions_per_node, self._by_node[node])
            or _is_reached(options.max_evictions_per_namespace, self._by_namespace[pod.namespace])
        ):
            return False
        self._taken.add(pod.uid)
        self._by_node[node] += 1
        self._by_namespace[pod.namespace] += 1
        return True


def _is_reached(limit: int | None, number: int) -> bool:
    return limit is not None and number >= limit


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
            raise plugin_error(strategy, method, (nodes, cycle), error) from error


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
        """Test whether the pod may be evicted now and, if so, count it against the limits."""
        return self.may_evict(pod) and self._evictor.take(pod)
