"""Update the conditions, status, finalizers and owners of objects."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Any

from ksched.cluster.apiserver.client import Client
from ksched.cluster.controllers.common.workqueue import Call, call
from ksched.objects.core.pod import Pod
from ksched.objects.machinery.base import KubeModel
from ksched.objects.machinery.meta import Condition, KubeObject, OwnerReference, set_condition


def without(conditions: Iterable[Condition], kind: str) -> tuple[Condition, ...]:
    """Return ``conditions`` without the type ``kind``."""
    return tuple(known for known in conditions if known.type != kind)


def set_pod_condition(pod: Pod, new: Condition, now: str) -> Pod:
    """Return the pod with this condition in its status: the very same object when nothing changes."""
    conditions = set_condition(pod.status.conditions, new, now)
    if conditions == pod.status.conditions:
        return pod
    return pod.replaced(status=pod.status.replaced(conditions=conditions))


def same_status(left: KubeModel, right: KubeModel) -> bool:
    """Compare two statuses, treating absent numbers as zero."""
    others = right.__dict__
    return all((value or None) == (others[field] or None) for field, value in left.__dict__.items())


def patch_field(client: Client, obj: KubeObject, part: str, field: str, change: Callable[[Any], Any]) -> Call:
    """Return the call that applies ``change`` to one field of the stored object's ``part``: metadata or spec."""

    def apply(current: Any) -> Any:
        holder = getattr(current, part)
        value = change(getattr(holder, field))
        if value == getattr(holder, field):
            return current
        return current.replaced(**{part: holder.replaced(**{field: value})})

    return call(client.patch, type(obj), obj.namespace, obj.name, apply, uid=obj.metadata.uid)


def keep_owners(client: Client, obj: KubeObject, keep: Callable[[OwnerReference], bool]) -> Call:
    """Return the call that removes all owner references of an object but those to ``keep``."""
    return patch_field(client, obj, "metadata", "owner_references", lambda refs: tuple(filter(keep, refs)))


def without_finalizer(
    client: Client, obj: KubeObject, finalizer: str, only_if: Callable[[Any], bool] = lambda stored: True
) -> Call:
    """Return the call that removes one finalizer of an object, if ``only_if`` holds for it as stored."""

    def change(current: Any) -> Any:
        finalizers = tuple(f for f in current.metadata.finalizers if f != finalizer)
        if finalizers == current.metadata.finalizers or not only_if(current):
            return current
        return current.replaced(metadata=current.metadata.replaced(finalizers=finalizers))

    return call(client.patch, type(obj), obj.namespace, obj.name, change, uid=obj.metadata.uid)
