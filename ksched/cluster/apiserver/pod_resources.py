"""What follows from a pod's resources: their totals as quantities, its QoS class, and its initial status."""

from __future__ import annotations

from functools import cache, lru_cache
from operator import attrgetter

from ksched.objects.core.pod import PodSpec, PodStatus
from ksched.objects.machinery.meta import Condition
from ksched.objects.machinery.quantity import Quantity
from ksched.objects.resources import aggregate
from ksched.objects.wellknown import PENDING

_OF_PODS = ("cpu", "memory")
"""The resources that decide the QoS class. They and huge pages can be set for a pod as a whole."""

Amounts = dict[str, Quantity]


def pod_requests(spec: PodSpec) -> Amounts:
    """Return the pod's requests, without the overhead of its RuntimeClass."""
    return _together(spec, "requests")


def pod_limits(spec: PodSpec) -> Amounts:
    """Return the pod's limits, without the overhead of its RuntimeClass."""
    return _together(spec, "limits")


def _together(spec: PodSpec, what: str) -> Amounts:
    """Aggregate the containers' amounts, except for resources that are set at pod level."""
    total: Amounts = aggregate(spec, attrgetter(f"resources.{what}"))
    if spec.resources is not None:
        whole = getattr(spec.resources, what)
        total |= {name: whole[name] for name in whole if name in _OF_PODS or name.startswith("hugepages-")}
    return total


def initial_status(spec: PodSpec) -> PodStatus:
    """Return the status of a new pod: Pending, with its QoS class and any SchedulingGated condition."""
    return _pending(qos_class(spec), bool(spec.scheduling_gates))


@cache
def _pending(qos: str, gated: bool) -> PodStatus:
    """Return one shared object for equal arguments, since results about a status are cached by its identity."""
    status = PodStatus(phase=PENDING, qos_class=qos)
    return status.replaced(conditions=(_GATED,)) if gated else status


@lru_cache(64)
def gated_since(qos: str, now: str) -> PodStatus:
    """Return the shared initial status of gated pods that are created at this time."""
    return _pending(qos, True).replaced(conditions=(_GATED.replaced(last_transition_time=now),))


_GATED = Condition(
    type="PodScheduled",
    status="False",
    reason="SchedulingGated",
    message="Scheduling is blocked due to non-empty scheduling gates",
)


def qos_class(spec: PodSpec) -> str:
    """Return Guaranteed, Burstable or BestEffort, from cpu and memory (pkg/apis/core/v1/helper/qos).

    Pod-level resources, if there are any, replace those of the containers.
    """
    requests: dict[str, int] = {}
    limits: dict[str, int] = {}
    guaranteed = True
    of_containers = (container.resources for container in (*spec.containers, *spec.init_containers))
    for resources in of_containers if spec.resources is None else (spec.resources,):
        limited = set()
        for name in _OF_PODS:
            request = resources.requests.get(name)
            limit = resources.limits.get(name)
            if request is not None and request.milli_value() > 0:
                requests[name] = requests.get(name, 0) + request.milli_value()
            if limit is not None and limit.milli_value() > 0:
                limits[name] = limits.get(name, 0) + limit.milli_value()
                limited.add(name)
        guaranteed = guaranteed and len(limited) == len(_OF_PODS)
    if not requests and not limits:
        return "BestEffort"
    if guaranteed and requests == limits:
        return "Guaranteed"
    return "Burstable"
