"""Choose the pods that a critical pod displaces at admission (pkg/kubelet/preemption)."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import Final

from ksched.cluster.apiserver.pod_resources import qos_class
from ksched.cluster.kubelet.node.admission import needs_of
from ksched.cluster.kubelet.pods.worker import PodWorker
from ksched.objects.resources import CPU, MEMORY, PODS

CRITICAL_PRIORITY: Final = 2_000_000_000
_CLASSES: Final = ("Guaranteed", "Burstable", "BestEffort")


def is_critical(worker: PodWorker) -> bool:
    """Return whether a pod is static or has a system priority. Such pods are never evicted."""
    return worker.is_static or (worker.pod.spec.priority or 0) >= CRITICAL_PRIORITY


def victims(preemptor: PodWorker, others: Iterable[PodWorker], lacking: Mapping[str, int]) -> list[PodWorker] | None:
    """Return pods that free the ``lacking`` amounts, lowest QoS class first, or None if there are none.

    A pod of a higher QoS class is taken only if all pods of the lower classes together would not suffice.
    """
    left = [one for one in others if not is_critical(one) or _outranks(preemptor, one)]
    if _without(lacking, left):
        return None
    chosen: list[PodWorker] = []
    for qos in _CLASSES:
        own = [one for one in left if qos_class(one.pod.spec) == qos]
        left = [one for one in left if one not in own]
        while short := _without(lacking, [*chosen, *left]):
            chosen.append(min(reversed(own), key=lambda one: _rank(one, short)))
            own.remove(chosen[-1])
    return sorted(chosen, key=lambda one: -_CLASSES.index(qos_class(one.pod.spec)))


def _outranks(preemptor: PodWorker, other: PodWorker) -> bool:
    """Compare priorities. A static pod may have none, and is then not comparable."""
    ours, theirs = preemptor.pod.spec.priority, other.pod.spec.priority
    return ours is not None and theirs is not None and ours > theirs


def _request(worker: PodWorker, resource: str) -> int:
    return 1 if resource == PODS else needs_of(worker.pod.spec).requests.get(resource, 0)


def _without(lacking: Mapping[str, int], gone: Sequence[PodWorker]) -> dict[str, int]:
    left = {name: amount - sum(_request(one, name) for one in gone) for name, amount in lacking.items()}
    return {name: amount for name, amount in left.items() if amount > 0}


def _rank(worker: PodWorker, lacking: Mapping[str, int]) -> tuple[float, int, int]:
    """Prefer the pod that leaves the least lacking, in squared shares, and then the smaller one."""
    distance = sum((amount / lacking[name]) ** 2 for name, amount in _without(lacking, [worker]).items())
    return distance, _request(worker, MEMORY), _request(worker, CPU)
