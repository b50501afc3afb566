"""The subresources that change one part of a pod: resize and ephemeralcontainers."""

from __future__ import annotations

from ksched.cluster.apiserver.pod_status import qos_class
from ksched.objects.core.pod import Container, Pod
from ksched.objects.validation.field_errors import FieldErrors
from ksched.objects.validation.pod_updates import check_resize


def resized(wanted: Pod, current: Pod) -> Pod:
    """``current`` with the resources of ``wanted``; that itself if its containers are others, which is refused."""
    new, old = wanted.spec, current.spec
    if _names(new.containers) != _names(old.containers) or _names(new.init_containers) != _names(old.init_containers):
        return current.replaced(spec=new)
    spec = old.replaced(
        containers=_with_resources_of(new.containers, old.containers),
        init_containers=_with_resources_of(new.init_containers, old.init_containers),
        resources=new.resources,
    )
    return current.replaced(spec=spec)


def check_resized(errors: FieldErrors, new: Pod, old: Pod) -> None:
    """Adds what a resize must not do."""
    check_resize(errors, new, old, (qos_class(new.spec), old.status.qos_class or ""))


def with_ephemeral_containers(wanted: Pod, current: Pod) -> Pod:
    """``current`` with the ephemeral containers of ``wanted``."""
    return current.replaced(spec=current.spec.replaced(ephemeral_containers=wanted.spec.ephemeral_containers))


def _names(containers: tuple[Container, ...]) -> list[str | None]:
    return [container.name for container in containers]


def _with_resources_of(new: tuple[Container, ...], old: tuple[Container, ...]) -> tuple[Container, ...]:
    return tuple(
        before.replaced(resources=after.resources, resize_policy=after.resize_policy)
        for after, before in zip(new, old, strict=True)
    )
