"""Objects whose omitted fields hand the run over to the full model when anything reads them."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from functools import cache
from typing import Any, NoReturn, TypeVar

from ksched.objects import ObjectMeta, Pod, ReplicaSet
from ksched.objects.core.pod import PodStatus
from ksched.objects.machinery.base import KubeModel, camel, copy_as, values_of

ModelT = TypeVar("ModelT", bound=KubeModel)

_KEPT_STATUS = (
    *("phase", "reason", "message", "qos_class", "start_time", "nominated_node_name"),
    *("resource_claim_statuses", "extended_resource_claim_status"),
)
_OMITTED: dict[type[KubeModel], tuple[str, Iterable[str]]] = {
    PodStatus: ("a pod's status.", PodStatus.model_fields.keys() - _KEPT_STATUS),
    ObjectMeta: ("metadata.", ("resource_version",)),
    ReplicaSet: ("a ReplicaSet's ", ("status",)),
}
_handovers: ContextVar[list[NeedsFullModel]] = ContextVar("handovers")


class NeedsFullModel(BaseException):
    """The run has met something that only the full model covers. The message is the reason.

    It passes through plugins, so it is no ``Exception``.
    """


class LeavesTableLoop(NeedsFullModel):
    """The run needs more than the table loop, but perhaps no more than the rest of the direct path."""


def hand_over(reason: str, kind: type[NeedsFullModel] = NeedsFullModel) -> NoReturn:
    """Leave the direct path from within a plugin."""
    _handovers.get([]).append(kind(reason))
    raise kind(reason)


def leave_table_loop(reason: str) -> NoReturn:
    """Start the run again outside the table loop."""
    hand_over(reason, LeavesTableLoop)


@contextmanager
def watching_for_handovers() -> Iterator[None]:
    """Raise NeedsFullModel at the end of the block if a plugin or a library has caught it."""
    handovers: list[NeedsFullModel] = []
    token = _handovers.set(handovers)
    try:
        yield
    except Exception:
        if not handovers:
            raise
    finally:
        _handovers.reset(token)
    if handovers:
        raise handovers[0]


def guarded(model: ModelT) -> ModelT:
    """Return a copy of an object that reports reads of the fields that its class has in ``_OMITTED``."""
    return copy_as(_guarded_class(type(model)), model) if type(model) in _OMITTED else model


def guarded_pod(pod: Pod) -> Pod:
    """Return a copy of a pod whose metadata and status are :func:`guarded`."""
    return pod.replaced(metadata=guarded(pod.metadata), status=guarded(pod.status))


def unguarded_pod(pod: Pod) -> Pod:
    """Return a pod that may be read after its run. Its omitted fields are empty."""
    return pod.replaced(metadata=copy_as(ObjectMeta, pod.metadata), status=copy_as(PodStatus, pod.status))


@cache
def _guarded_class(cls: Any) -> Any:
    prefix, omitted = _OMITTED[cls]

    def reporting(what: str) -> property:
        return property(lambda self: hand_over(f"a plugin reads {what}"))

    def replaced(self: Any, **changes: Any) -> Any:
        return copy_as(derived, self, changes)

    derived = type(cls.__name__, (cls,), {"__module__": cls.__module__, "__slots__": (), "replaced": replaced})
    for name in omitted:
        setattr(derived, name, reporting(prefix + camel(name)))
    # Serialization, comparison, copying and vars() all go through __dict__, which cannot be set on a finished class.
    whole = type("Whole", (), {"__slots__": (), "__dict__": reporting(f"all of {prefix}*")})
    derived.__bases__ = (whole, cls)
    return derived


def conditions_of(status: PodStatus) -> Any:
    """Return the conditions that the direct path keeps, without handing over."""
    return values_of(status)["conditions"]
