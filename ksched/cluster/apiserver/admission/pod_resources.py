"""What a pod's containers ask for together, as quantities: for messages, and for sums that are stored."""

from __future__ import annotations

from collections.abc import Mapping

from ksched.objects.core.pod import PodSpec
from ksched.objects.machinery.quantity import Quantity
from ksched.objects.resources import is_sidecar

_OF_PODS = ("cpu", "memory")
"""What can be said for a pod as a whole; hugepages as well."""

Amounts = dict[str, Quantity]


def pod_requests(spec: PodSpec) -> Amounts:
    """What the pod requests, its runtime's overhead apart."""
    return _together(spec, "requests")


def pod_limits(spec: PodSpec) -> Amounts:
    """The limits of the pod, its runtime's overhead apart."""
    return _together(spec, "limits")


def add(total: Amounts, more: Mapping[str, Quantity]) -> None:
    """Add ``more`` to ``total``."""
    for name, quantity in more.items():
        total[name] = total[name] + quantity if name in total else quantity


def _together(spec: PodSpec, what: str) -> Amounts:
    """The sum of the containers, or what the init containers need at most if that is more."""
    total: Amounts = {}
    for container in spec.containers:
        add(total, getattr(container.resources, what))
    sidecars: Amounts = {}
    at_most: Amounts = {}
    for container in spec.init_containers:
        step = dict(getattr(container.resources, what))
        if is_sidecar(container):
            add(total, step)
            add(sidecars, step)
            step = sidecars
        else:
            add(step, sidecars)
        _raise_to(at_most, step)
    _raise_to(total, at_most)
    if spec.resources is not None:
        whole = getattr(spec.resources, what)
        total |= {name: whole[name] for name in whole if name in _OF_PODS or name.startswith("hugepages-")}
    return total


def _raise_to(total: Amounts, other: Amounts) -> None:
    for name, quantity in other.items():
        if name not in total or total[name] < quantity:
            total[name] = quantity
