"""Carry out a drain plan in the cluster model, as its script would, and find the pods that do not come back.

The search only asks where replacements fit. Here the eviction API applies the budgets, controllers decide whether and
when a pod is replaced, and the scheduler runs with its queue and preemption.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from functools import partial
from typing import NamedTuple

from ksched.cluster.controllers.apps.replicaset import ReplicaSetController
from ksched.cluster.controllers.apps.statefulset import StatefulSetController
from ksched.cluster.controllers.jobs.job import JobController
from ksched.cluster.controllers.lifecycle.disruption import DisruptionController
from ksched.cluster.controllers.storage.persistentvolume import PersistentVolumeController
from ksched.cluster.controllers.storage.resourceclaim import ResourceClaimController
from ksched.framework import SchedulerConfiguration, TieBreak
from ksched.objects import Job, Node, Pod
from ksched.objects.machinery.meta import condition_of
from ksched.runs.restored import CompletingClient, RestoredCluster
from ksched.sim.kernel import MINUTE, SECOND
from ksched.sizing.pools.cluster import Replica, SizedCluster
from ksched.sizing.pools.model_objects import REPLICA, model_objects

_CONTROLLERS = (
    PersistentVolumeController,
    ResourceClaimController,
    ReplicaSetController,
    StatefulSetController,
    JobController,
    DisruptionController,
)
_RETRY = 5 * SECOND
"""kubectl repeats a refused eviction after this long."""
_PATIENCE = 15 * MINUTE
"""Without a pod starting or stopping for this long, none will: it exceeds the longest back-off of a Job."""


class Setback(NamedTuple):
    """A node whose drain has gone wrong, and a phrase that names the cause. More nodes may help if one was missing."""

    node: str
    cause: str
    lacks_capacity: bool


class Rehearsal:
    """One drain of all nodes of a ``cluster`` but the ``kept`` ones. The pods of ``waves`` move first."""

    def __init__(
        self,
        cluster: SizedCluster,
        configuration: SchedulerConfiguration,
        kept: Sequence[Node],
        seed: int,
        tie_break: TieBreak,
        waves: Sequence[Sequence[Replica]] = (),
    ) -> None:
        self._replicas = {replica.pod.key: replica for replica in cluster.replicas}
        self._waves = waves
        self._leaving = [node.name for node in cluster.removal_order(kept)]
        # Such a node leaves only if the user has released its rule, and so accepts what happens to that workload.
        released = {reason.pod for node, reason in cluster.replacements.reasons if node in self._leaving}
        self._exempt = {self._replicas[key].workload for key in released if key is not None}

        self._pods: dict[str, Pod] = {}
        """The present pod of each replica that has one."""
        self._unreplaced: defaultdict[str | None, list[str]] = defaultdict(list)
        """The other replicas, by the uid of their controller."""
        self._stopped_for: dict[str, str] = {}
        """By replica, the node during whose drain it first lost its pod, whether evicted or preempted."""
        self._draining = self._leaving[0]
        self._last_change = 0

        new_client = partial(CompletingClient, self._complete)
        restored = RestoredCluster(configuration, seed, tie_break=tie_break, new_client=new_client)
        self._model = restored.cluster
        self._context = restored.context
        self._model.scheduler.omit_explanations()
        for framework in self._model.scheduler.frameworks.values():
            framework.expect(cluster.expected)
        self._context.informer(Pod).add_handler(self._pod_added, self._pod_updated, self._pod_stopped)
        restored.restore(model_objects(cluster, kept))
        for controller in _CONTROLLERS:
            controller(self._context)

    def run(self) -> list[Setback]:
        """Move the waves, and then drain and delete each node in turn. Return what went wrong."""
        self._advance()
        # What pending pods do to others before the first eviction is not the plan's doing.
        wanted = self._running() & Counter(replica.workload for replica in self._replicas.values() if replica.node)
        self._stopped_for.clear()
        setbacks = [setback for wave in self._waves for setback in self._move(wave)]
        for node in self._leaving:
            if refused := self._drain(node):
                cause = f"pod {refused[0].metadata.annotations[REPLICA]}, whose disruption budget would block the drain"
                setbacks.append(Setback(node, cause, lacks_capacity=False))
        self._advance()
        while wanted - self._running() and self._may_change():
            self._advance()
        # A budget may block only because an earlier pod has not come back.
        setbacks = list(self._losses(wanted - self._running())) or setbacks
        self._model.close()
        return setbacks

    # -- the script -----------------------------------------------------------------------------------------

    def _move(self, wave: Sequence[Replica]) -> list[Setback]:
        """Evict some replicas, and wait until they have nodes again. Return the one on which that hangs, if it does."""
        evicted = [self._pods[replica.pod.key] for replica in wave if replica.pod.key in self._pods]
        for pod in evicted:
            self._draining = pod.spec.node_name or self._draining
            if self._evict([pod]):
                cause = f"pod {pod.metadata.annotations[REPLICA]}, whose disruption budget would block the drain"
                return [Setback(self._draining, cause, lacks_capacity=False)]
        for replica in wave:
            while not (replica.pod.key in self._pods and self._pods[replica.pod.key].spec.node_name):
                if not self._may_change():
                    cause = f"pod {replica.pod.key}, for whose replacement the drain would wait in vain"
                    return [Setback(replica.node or "", cause, lacks_capacity=False)]
                self._advance()
        return []

    def _evict(self, pods: list[Pod]) -> list[Pod]:
        """Evict pods until they are gone. Return those on which that hangs."""
        self._last_change = self._model.kernel.now
        while pods and self._may_change():
            for pod in pods:
                self._model.client.evict(pod.namespace, pod.name, uid=pod.metadata.uid)
            self._advance()
            pods = [pod for pod in pods if self._is_present(pod)]
        return pods

    def _drain(self, node: str) -> list[Pod]:
        """Evict a node's replicas and delete it. Return the pods on which that hangs, if it does."""
        client = self._model.client
        self._draining = node
        if refused := self._evict([pod for pod in self._pods_on(node) if REPLICA in pod.metadata.annotations]):
            return refused
        # The pods of DaemonSets end with the node, and so do those that have come back in spite of its cordon.
        remaining = self._pods_on(node)
        client.delete(Node, None, node)
        for pod in remaining:
            client.delete(Pod, pod.namespace, pod.name)
        self._advance()
        return []

    def _advance(self) -> None:
        self._model.run(self._model.kernel.now + _RETRY)

    def _may_change(self) -> bool:
        return self._model.kernel.now < self._last_change + _PATIENCE

    def _pods_on(self, node: str) -> list[Pod]:
        return [placed.pod.pod for placed in self._model.scheduler.cache.table.pods_on(node)]

    # -- following the replicas -----------------------------------------------------------------------------

    def _is_present(self, pod: Pod) -> bool:
        present = self._pods.get(pod.metadata.annotations.get(REPLICA, ""))
        return present is not None and present.metadata.uid == pod.metadata.uid

    def _pod_added(self, pod: Pod) -> None:
        if key := pod.metadata.annotations.get(REPLICA):
            self._pods[key] = pod

    def _pod_updated(self, old: Pod, new: Pod) -> None:
        if new.metadata.deletion_timestamp is not None:
            self._pod_stopped(new)
        elif self._is_present(new):
            self._pod_added(new)
            if new.spec.node_name and not old.spec.node_name:
                self._last_change = self._model.kernel.now

    def _pod_stopped(self, pod: Pod) -> None:
        if not self._is_present(pod):
            return
        key = pod.metadata.annotations[REPLICA]
        del self._pods[key]
        self._stopped_for.setdefault(key, self._draining)
        self._last_change = self._model.kernel.now
        if owner := pod.metadata.controller:
            self._unreplaced[owner.uid].append(key)

    def _complete(self, pod: Pod) -> Pod:
        """Give a new pod the spec of its replica's replacement: the template, with what webhooks have added."""
        assert pod.metadata.controller is not None
        unreplaced = self._unreplaced[pod.metadata.controller.uid]
        # Only a StatefulSet says which pod it replaces. The others take them in turn, also after a refusal.
        missing = [key for key in dict.fromkeys(unreplaced) if key not in self._pods]
        key = pod.key if pod.key in missing else missing[0]
        missing.remove(key)
        unreplaced[:] = [*missing, key]
        expected = self._replicas[key].replaced().pod.pod
        labels = pod.metadata.labels | expected.metadata.labels
        annotations = expected.metadata.annotations | pod.metadata.annotations | {REPLICA: key}
        return pod.replaced(metadata=pod.metadata.replaced(labels=labels, annotations=annotations), spec=expected.spec)

    # -- the outcome ----------------------------------------------------------------------------------------

    def _running(self) -> Counter[str]:
        """Count the pods that have a node, by workload."""
        return Counter(self._replicas[key].workload for key, pod in self._pods.items() if pod.spec.node_name)

    def _losses(self, missing: Counter[str]) -> Iterator[Setback]:
        """Blame nodes for the workloads that have lost pods."""
        for key, node in self._stopped_for.items():
            replica = self._replicas[key]
            is_deleted_on_purpose = replica.pod.owner is None and replica.node in self._leaving
            if replica.workload not in missing or replica.workload in self._exempt or is_deleted_on_purpose:
                continue
            pod = self._pods.get(key)
            if pod is None:
                yield Setback(node, f"pod {key}, {self._why_not_replaced(replica)}", lacks_capacity=False)
            elif not pod.spec.node_name:
                yield Setback(node, f"pod {key}, whose replacement would stay pending", lacks_capacity=True)

    def _why_not_replaced(self, replica: Replica) -> str:
        owner = replica.pod.pod.metadata.controller
        if owner is None:
            return "which a replacement would preempt"
        job = self._context.informer(Job).get(replica.pod.namespace, owner.name or "")
        if owner.kind == Job.KIND and job is not None and condition_of(job.status.conditions, "Failed"):
            return f"after whose eviction {replica.workload} would fail"
        return f"which {replica.workload} would not replace"
