"""Apply patches to the end of a history in the cluster model, and object to those whose rollouts go wrong.

The modelled controllers replace the pods, quota admission may refuse them, and the default profile places them. The
patches follow each other at once, as in the manual's loop, so their rollouts overlap.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from ksched.cluster.controllers.common.pods import ready_since
from ksched.features.right_sizing.objections import LOST_REPLICAS, UNFINISHED_ROLLOUT, Effect, Objection
from ksched.features.right_sizing.snapshot_model import last_daemons, model_objects
from ksched.framework import load_configuration
from ksched.framework.extensions.requests import Sizes
from ksched.framework.queue.requeueing import admits
from ksched.objects import DaemonSet, Node, Pod, StatefulSet
from ksched.objects.wellknown import HOSTNAME_LABEL, ZONE_LABEL
from ksched.runs.restored import as_running
from ksched.runs.rollouts import Rollout, Rollouts, is_serving
from ksched.sim.kernel import MILLISECOND, MINUTE, SECOND
from ksched.tables import NodeTable, PodView
from ksched.traces.kubernetes.recorded import daemon_pods
from ksched.traces.replaying.service_identity import ServiceId
from ksched.traces.trace import Trace

_BETWEEN_PATCHES = 200 * MILLISECOND
_START = 10 * SECOND
"""Until a new pod is ready. A history does not record that."""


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
        self._rollouts = [Rollout(own.controllers, own.pods, len(own.pods)) for own in self._workloads]
        self._added_nodes = 0
        self._tried_zones: set[tuple[str, str | None]] = set()
        configuration = load_configuration({}, kubernetes=kubernetes)
        self._model = Rollouts(
            objects, self._rollouts, configuration, seed=0, complete=self._complete, start_time=self._start_time
        )
        self._model.advance(SECOND)

    def run(self) -> dict[ServiceId, Objection]:
        """Apply the patches, and wait until nothing changes any more. Return what went wrong."""
        for rollout in self._rollouts:
            self._model.start(rollout)
            self._model.advance(_BETWEEN_PATCHES)
        while self._unfinished():
            self._model.advance(MINUTE)
            self._add_nodes()
            if not self._model.progress.may_continue():
                break

        # A stuck rollout may be what keeps quota or a node from another, which gets a further rehearsal without it.
        stuck = self._unfinished()
        stuck = [number for number in stuck if self._rollouts[number].refusal is None] or stuck
        stuck = [number for number in stuck if self._rollouts[number].started] or stuck
        objections = {self._workloads[number].service: _why_unfinished(self._rollouts[number]) for number in stuck}
        objections.update(self._losses())
        objections = dict(self._preemptions()) or objections  # the victims' losses are not their own
        self._model.cluster.close()
        return objections

    # -- pods -----------------------------------------------------------------------------------------------

    def _predecessor(self, pod: Pod) -> Pod | None:
        owner = pod.metadata.controller
        return self._originals.get(pod.key) if owner is not None and owner.kind == StatefulSet.KIND else None

    def _complete(self, pod: Pod) -> Pod:
        """Give the new pod of a StatefulSet the volumes of its predecessor."""
        old = self._predecessor(pod)
        return pod if old is None else pod.replaced(spec=pod.spec.replaced(volumes=old.spec.volumes))

    def _start_time(self, pod: Pod) -> int | None:
        """Return how long a new pod needs to become ready. A member of a StatefulSet keeps its data, and its fault."""
        old = self._predecessor(pod)
        if old is not None and old.spec.node_name and ready_since(old) is None:
            return None
        return _START

    # -- nodes ----------------------------------------------------------------------------------------------

    def _add_nodes(self) -> None:
        """Add a node for each pending pod that one on offer can take, as an autoscaler without limits would."""
        if not self._on_offer:
            return
        for number in self._unfinished():
            if self._workloads[number].service.kind == DaemonSet.KIND:  # its pods are tied to their nodes
                continue
            for name in list(self._rollouts[number].pods):
                for example in self._suitable_nodes(number, name):
                    self._add_node(example)
                    self._model.advance(_START)

    def _suitable_nodes(self, number: int, name: str) -> Iterator[Node]:
        """Yield a node on offer in each zone, for as long as a pod is pending."""
        for example in self._on_offer:
            pod = self._rollouts[number].pods.get(name)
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
                self._model.cluster.api.restore(as_running(pod.replaced(metadata=pod.metadata.replaced(uid=pod.key))))
        self._model.cluster.api.restore(node)

    # -- the outcome ----------------------------------------------------------------------------------------

    def _unfinished(self) -> list[int]:
        return [number for number, rollout in enumerate(self._rollouts) if not rollout.is_complete()]

    def _preemptions(self) -> Iterator[tuple[ServiceId, Objection]]:
        for workload, rollout in zip(self._workloads, self._rollouts, strict=True):
            if rollout.victims:
                text = f"in a rehearsal, a new pod preempted {rollout.victims[0]}"
                yield workload.service, Objection(LOST_REPLICAS, Effect.CHECK, text)

    def _losses(self) -> Iterator[tuple[ServiceId, Objection]]:
        for workload, rollout in zip(self._workloads, self._rollouts, strict=True):
            count = len(workload.pods)
            # Pods that were not ready before are not the patch's doing.
            wanted = min(count - workload.unavailable, sum(map(is_serving, workload.pods)))
            if rollout.least_ready < wanted:
                text = f"in a rehearsal, its rollout left only {rollout.least_ready} of {count} pods ready"
                yield workload.service, Objection(LOST_REPLICAS, Effect.CHECK, text)


def _why_unfinished(rollout: Rollout) -> Objection:
    text = f"in a rehearsal, its rollout stopped at {rollout.started} of {rollout.wanted} pods"
    if obstacle := rollout.obstacle():
        text += f", since {obstacle}"
    return Objection(UNFINISHED_ROLLOUT, Effect.CHECK, text)
