"""A pod's requests and limits as Trimaran adds them up (upstream: GetEffectiveResource in pkg/trimaran).

Unlike the scheduler, it takes sidecars for ordinary init containers, and ignores pod-level resources.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping

from ksched.objects import Container, PodSpec
from ksched.objects.machinery.quantity import Quantity
from ksched.objects.resources import amount


def request_of(spec: PodSpec, resource: str) -> int:
    """Return the pod's request."""
    return _effective(spec, resource, lambda container: container.resources.requests)


def limit_of(spec: PodSpec, resource: str) -> int:
    """Return the pod's limit, at least its request."""
    return max(_effective(spec, resource, lambda container: container.resources.limits), request_of(spec, resource))


def _effective(spec: PodSpec, resource: str, of: Callable[[Container], Mapping[str, Quantity]]) -> int:
    def named(quantities: Mapping[str, Quantity]) -> int:
        return amount(resource, quantities[resource]) if resource in quantities else 0

    running = sum(named(of(container)) for container in spec.containers)
    starting = max((named(of(container)) for container in spec.init_containers), default=0)
    return max(running, starting) + named(spec.overhead or {})
