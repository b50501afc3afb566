"""RemovePodsViolatingNodeAffinity: pods on nodes whose labels changed after placement."""

from __future__ import annotations

from collections.abc import Iterable

from ksched.framework.descheduling import DeschedulingCycle
from ksched.tables import NodeView, PodView
from ksched_plugins.descheduler.eligible import matching


class RemovePodsViolatingNodeAffinity:
    """Evicts pods whose nodeSelector or required node affinity their node does not match, if another node does."""

    name = "RemovePodsViolatingNodeAffinity"

    def deschedule(self, nodes: NodeView, cycle: DeschedulingCycle) -> Iterable[PodView]:
        """Select violating pods, evaluating each distinct spec once."""
        allowed: dict[object, list[str]] = {}
        for name in nodes.names.tolist():
            for pod in cycle.pods_on(name):
                if pod.info not in allowed:
                    allowed[pod.info] = nodes.names[matching(pod, nodes)].tolist()
                if name not in allowed[pod.info] and cycle.fits(pod).any():
                    yield pod
