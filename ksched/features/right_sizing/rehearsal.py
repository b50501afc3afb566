"""Apply patches to the end of a history in the cluster model, and object to those whose rollouts go wrong.

The modelled controllers replace the pods, quota admission may refuse them, and the default profile places them. The
patches follow each other at once, as in the manual's loop, so their rollouts overlap.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from functools import partial
from typing import Any

from ksched.cluster.controllers.apps.daemonset import DaemonSetController
from ksched.cluster.controllers.apps.deployment import DeploymentController
from ksched.cluster.controllers.apps.replicaset import ReplicaSetController
from ksched.cluster.controllers.apps.statefulset import StatefulSetController
from ksched.cluster.controllers.common.pods import ready_since
from ksched.cluster.controllers.lifecycle.resourcequota import ResourceQuotaController
from ksched.features.right_sizing.objections import LOST_REPLICAS, UNFINISHED_ROLLOUT, Effect, Objection
from ksched.features.right_sizing.snapshot_model import last_daemons, model_objects
from ksched.framework import Decision, load_configuration
from ksched.framework.extensions.requests import Sizes
from ksched.framework.queue.requeueing import admits
from ksched.objects import DaemonSet, Node, Pod, StatefulSet
from ksched.objects.core.limits import RESOURCE_QUOTA
from ksched.objects.wellknown import HOSTNAME_LABEL, ZONE_LABEL
from ksched.runs.restored import CompletingClient, RestoredCluster, as_running
from ksched.runs.restored_controllers import (
    CONTROLLER_LABEL,
)
from ksched.sim.kernel import MILLISECOND, MINUTE, SECOND
from ksched.tables import NodeTable, PodView
from ksched.traces.kubernetes.recorded import daemon_pods
from ksched.traces.replaying.service_identity import ServiceId
from ksched.traces.trace import Trace

_CONTROLLERS = (DeploymentController, ReplicaSetController, StatefulSetController, DaemonSetController)
_BETWEEN_PATCHES = 200 * MILLISECOND
_START = 10 * SECOND
"""Until a new pod is ready. A history does not record that."""
_PATIENCE = 20 * MINUTE
"""Without a pod starting or stopping for this long, none will: it exceeds a controller's longest back-off."""


def rehearse(
    trace: Trace, patches: Mapping[ServiceId, Sizes], kubernetes: str, on_offer: Sequence[Node] = ()
) -> dict[ServiceId, Objection]:
    """Return the reason against each patch that has to be held back. The others have rolled out together.

    Args:
        trace: The history of a cluster.
        patches: The new requests of Deployments, StatefulSets and DaemonSets, in the order of their application.
        kubernetes: The version of the scheduler.
        on_offer: An example of each kind of node that an autoscaler may add.
    """
    objections: dict[ServiceId, Objection] = {}
    while remaining := {service: sizes for service, sizes in patches.items() if service not in objections}:
        found = _Rehearsal(trace, remaining, kubernetes, on_offer).run()
        if not found:
            break
        objections |= found
    return objections


class _Rehearsal:
    """One application of some patches. Workloads are known by their positions."""

    def __init__(
        self, trace: Trace, patches: Mapping[ServiceId, Sizes], kubernetes: str, on_offer: Sequence[Node]
    ) -> None:
        objects, self._workloads = model_objects(trace, patches)
        self._on_offer = on_offer
        self._daemons = last_daemons(trace)
        self._originals = {pod.key: pod for workload in self._workloads for pod in workload.pods}
        self._outdated = {pod.metadata.uid for pod in self._originals.values()}
        self._pods: list[dict[str, Pod]] = [{pod.name: pod for pod in own.pods} for own in self._workloads]
        self._least_ready = list(map(self._ready, range(len(self._workloads))))
        self._refusals: dict[int, str] = {}
        """Why admission has refused a workload's latest pod."""
        self._rejections: dict[str, str] = {}
        """Why the scheduler has last rejected each pod."""
        self._victims: dict[int, str] = {}
        """A pod that each workload's new pods have preempted."""
        self._expendable = {obj.key for obj in objects if isinstance(obj, Pod) and (obj.spec.priority or 0) < 0}
        self._last_change = 0
        self._added_nodes = 0
        self._tried_zones: set[tuple[str, str | None]] = set()

        self._restored = RestoredCluster(
            load_configuration({}, kubernetes=kubernetes),
            seed=0,
            new_client=partial(CompletingClient, self._complete, on_refusal=self._refused),
            start_time=self._start_time,
        )
        self._model = self._restored.cluster
        self._model.scheduler.omit_explanations()
        self._model.scheduler.on_decision.append(self._decided)
        self._model.api.serve(RESOURCE_QUOTA)
        self._restored.restore(objects)
        context = self._restored.context
        context.informer(Pod).add_handler(self._pod_changed, lambda old, new: self._pod_changed(new), self._pod_gone)
        for controller in (ResourceQuotaController, *_CONTROLLERS):
            controller(context)
        self._advance(SECOND)

    def run(self) -> dict[ServiceId, Objection]:
        """Apply the patches, and wait until nothing changes any more. Return what went wrong."""
        for workload in self._workloads:
            for controller in workload.controllers:
                self._model.api.restore(controller)
            self._advance(_BETWEEN_PATCHES)
        while self._unfinished() and self._model.kernel.now < self._last_change + _PATIENCE:
            self._advance(MINUTE)
            self._add_nodes()

        # A stuck rollout may be what keeps quota or a node from another, which gets a further rehearsal without it.
        stuck = self._unfinished()
        stuck = [number for number in stuck if number not in self._refusals] or stuck
        stuck = [number for number in stuck if self._replaced(number)] or stuck
        objections = {self._workloads[number].service: self._why_unfinished(number) for number in stuck}
        objections.update(self._losses())
        objections = dict(self._preemptions()) or objections  # the victims' losses are not their own
        self._model.close()
        return objections

    def _advance(self, duration: int) -> None:
        self._model.run(self._model.kernel.now + duration)

    # -- pods -----------------------------------------------------------------------------------------------

    def _predecessor(self, pod: Pod) -> Pod | None:
        owner = pod.metadata.controller
        return self._originals.get(pod.key) if owner is not None and owner.kind == StatefulSet.KIND else None

    def _complete(self, pod: Pod) -> Pod:
        """Give the new pod of a StatefulSet the volumes of its predecessor."""
        self._refusals.pop(_workload_of(pod), None)
        old = self._predecessor(pod)
        return pod if old is None else pod.replaced(spec=pod.spec.replaced(volumes=old.spec.volumes))

    def _start_time(self, pod: Pod) -> int | None:
        """Return how long a new pod needs to become ready. A member of a StatefulSet keeps its data, and its fault."""
        old = self._predecessor(pod)
        if old is not None and old.spec.node_name and ready_since(old) is None:
            return None
        return _START

    def _refused(self, pod: Pod, reason: str) -> None:
        self._refusals[_workload_of(pod)] = reason.partition("is forbidden: ")[2] or reason

    def _decided(self, decision: Decision) -> None:
        if decision.node is None:
            self._rejections[decision.pod.key] = decision.message().partition(". ")[0].removesuffix(".")
        # A pod of negative priority only holds spare capacity, or accepts that it is preempted.
        victims = [key for key in decision.victims if key not in self._expendable]
        if victims and CONTROLLER_LABEL in decision.pod.plain_labels:
            self._victims.setdefault(_workload_of(decision.pod.pod), victims[0])

    def _pod_changed(self, pod: Pod) -> None:
        if CONTROLLER_LABEL in pod.metadata.labels:
            number = _workload_of(pod)
            old = self._pods[number].get(pod.name)
            self._pods[number][pod.name] = pod
            if old is None or _is_ready(old) != _is_ready(pod):
                self._count_ready(number)

    def _pod_gone(self, pod: Pod) -> None:
        if CONTROLLER_LABEL in pod.metadata.labels:
            self._pods[_workload_of(pod)].pop(pod.name, None)
            self._count_ready(_workload_of(pod))

    def _ready(self, number: int) -> int:
        return sum(map(_is_ready, self._pods[number].values()))

    def _count_ready(self, number: int) -> None:
        self._least_ready[number] = min(self._least_ready[number], self._ready(number))
        self._last_change = self._model.kernel.now

    # -- nodes ----------------------------------------------------------------------------------------------

    def _add_nodes(self) -> None:
        """Add a node for each pending pod that one on offer can take, as an autoscaler without limits would."""
        if not self._on_offer:
            return
        for number in self._unfinished():
            if self._workloads[number].service.kind == DaemonSet.KIND:  # its pods are tied to their nodes
                continue
            for name in list(self._pods[number]):
                for example in self._suitable_nodes(number, name):
                    self._add_node(example)
                    self._advance(_START)

    def _suitable_nodes(self, number: int, name: str) -> Iterator[Node]:
        """Yield a node on offer in each zone, for as long as a pod is pending."""
        for example in self._on_offer:
            pod = self._pods[number].get(name)
            zone = example.metadata.labels.get(ZONE_LABEL)
            if pod is None or pod.spec.node_name or (pod.key, zone) in self._tried_zones:
                continue
            table = NodeTable()
            table.add_node(example)
            for daemon_pod in self._daemon_pods(example):
                table.add_pod(PodView(daemon_pod), example.name)
            if admits(table, 0, PodView(pod)):
                self._tried_zones.add((pod.key, zone))
                yield example

    def _daemon_pods(self, node: Node) -> list[Pod]:
        return [pod for _, _, pod in daemon_pods(self._daemons, [node]) if pod is not None]

    def _add_node(self, example: Node) -> None:
        self._added_nodes += 1
        name = f"added-{self._added_nodes}"
        labels = example.metadata.labels | {HOSTNAME_LABEL: name}
        node = example.replaced(metadata=example.metadata.replaced(name=name, uid=name, labels=labels))
        patched = {(own.service.namespace, own.service.name) for own in self._workloads}
        for pod in self._daemon_pods(node):
            owner: Any = pod.metadata.controller
            if (pod.namespace, owner.name) not in patched:  # otherwise the controller creates it
                self._model.api.restore(as_running(pod.replaced(metadata=pod.metadata.replaced(uid=pod.key))))
        self._model.api.restore(node)

    # -- the outcome ----------------------------------------------------------------------------------------

    def _replaced(self, number: int) -> int:
        new_pods = (pod for pod in self._pods[number].values() if pod.metadata.uid not in self._outdated)
        return sum(map(_is_ready, new_pods))

    def _unfinished(self) -> list[int]:
        return [number for number, own in enumerate(self._workloads) if self._replaced(number) < len(own.pods)]

    def _why_unfinished(self, number: int) -> Objection:
        pods = sorted(self._pods[number].values(), key=lambda pod: pod.name)
        pending = [pod for pod in pods if not pod.spec.node_name and pod.metadata.uid not in self._outdated]
        unready = [pod for pod in pods if not _is_ready(pod)]
        cause = ""
        if number in self._refusals:
            cause = f", since a new pod was refused ({self._refusals[number]})"
        elif pending:
            cause = f", since a new pod found no node ({self._rejections.get(pending[0].key)})"
        elif unready:
            cause = f", since its pod {unready[0].name} is not ready"
        done = f"{self._replaced(number)} of {len(self._workloads[number].pods)}"
        return Objection(UNFINISHED_ROLLOUT, Effect.CHECK, f"in a rehearsal, its rollout stopped at {done} pods{cause}")

    def _preemptions(self) -> Iterator[tuple[ServiceId, Objection]]:
        for number, victim in self._victims.items():
            text = f"in a rehearsal, a new pod preempted {victim}"
            yield self._workloads[number].service, Objection(LOST_REPLICAS, Effect.CHECK, text)

    def _losses(self) -> Iterator[tuple[ServiceId, Objection]]:
        for workload, least in zip(self._workloads, self._least_ready, strict=True):
            count = len(workload.pods)
            # Pods that were not ready before are not the patch's doing.
            wanted = min(count - workload.unavailable, sum(map(_is_ready, workload.pods)))
            if least < wanted:
                text = f"in a rehearsal, its rollout left only {least} of {count} pods ready"
                yield workload.service, Objection(LOST_REPLICAS, Effect.CHECK, text)


def _workload_of(pod: Pod) -> int:
    return int(pod.metadata.labels[CONTROLLER_LABEL])


def _is_ready(pod: Pod) -> bool:
    return pod.metadata.deletion_timestamp is None and ready_since(pod) is not None
