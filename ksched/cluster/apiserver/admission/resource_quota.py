"""ResourceQuota admission: charge new objects to quotas, and reject those that exceed one.

Only the quota controller releases usage. A quota without a status is not enforced.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import TYPE_CHECKING, Any, Final

from ksched.cluster.apiserver.admission.plugin import refused
from ksched.cluster.apiserver.errors import ApiError
from ksched.objects.core.pod import Container, Pod
from ksched.objects.machinery.quantity import Quantity

if TYPE_CHECKING:
    from ksched.cluster.apiserver.server import ApiServer
    from ksched.objects.core.limits import ResourceQuota

Amounts = dict[str, Quantity]
Then = Callable[[ApiError | None], object]

_CHANGING: Final = ("services", "persistentvolumeclaims")
"""Resources whose usage an update can increase. Pods grow only through ``resize``."""
_COMPUTE: Final = ("cpu", "memory", "ephemeral-storage")
_OF_PODS: Final = frozenset(
    ("count/pods", "pods", *_COMPUTE, *(f"{what}.{name}" for what in ("requests", "limits") for name in _COMPUTE))
)
_REQUIRED: Final = ("cpu", "memory", "requests.cpu", "requests.memory", "limits.cpu", "limits.memory")
"""Resources that every container must specify if a quota limits them."""


def can_grow(resource_name: str, subresource: str | None) -> bool:
    """Return whether an update can make the object take more of a quota."""
    return resource_name in _CHANGING if subresource is None else (resource_name, subresource) == ("pods", "resize")


def check_quotas(quotas: list[ResourceQuota], obj: Any, old: Any | None) -> tuple[list[ResourceQuota], Amounts]:
    """Return the quotas to charge and the additional usage. Raise ApiError 403 if a quota rejects the object."""
    from ksched.cluster.quota import covers, usage  # few namespaces have quotas

    concerned = [quota for quota in quotas if _limits(quota, obj) and covers(quota, obj)]
    for quota in concerned:
        _check(quota, obj)
    before = usage(old) if old is not None else {}
    taken = {name: more for name, amount in usage(obj).items() if (more := _more(amount, before.get(name)))}
    return [quota for quota in concerned if _charged(obj, taken, quota) is not quota], taken


def charge(api: ApiServer, quotas: list[ResourceQuota], obj: Any, old: Any | None, then: Then) -> None:
    """Charge the object, or its increase over ``old``, to the quotas. Raise ApiError 403 if one is exceeded."""
    try:
        changed, taken = check_quotas(quotas, obj, old)
    except ApiError as error:
        then(error)
        return
    _write(api, changed, partial(_charged, obj, taken), then)


def _write(api: ApiServer, quotas: list[ResourceQuota], change: Callable[[Any], Any], then: Then) -> None:
    """Patch the quotas in sequence."""
    if not quotas:
        then(None)
        return
    quota, *others = quotas

    def written(result: Any, error: ApiError | None) -> None:
        if error is None or error.is_not_found:
            _write(api, others, change, then)
        else:
            then(error)

    api.patch(type(quota), quota.namespace, quota.name, change, "status", None, written)


def _charged(obj: Any, taken: Amounts, quota: ResourceQuota) -> ResourceQuota:
    """Add usage to a quota. Raise ApiError 403 if it is exceeded."""
    hard, used = quota.status.hard, quota.status.used
    asked = {name: taken[name] for name in sorted(taken) if name in hard}
    if not asked:
        return quota
    total = {name: used[name] + amount if name in used else amount for name, amount in asked.items()}
    exceeded = [name for name in asked if total[name] > hard[name]]
    if exceeded:
        shown = (
            f"{title}: {','.join(f'{name}={amounts[name].canonical()}' for name in exceeded if name in amounts)}"
            for title, amounts in (("requested", asked), ("used", used), ("limited", hard))
        )
        raise refused(obj, f"exceeded quota: {quota.name}, {', '.join(shown)}")
    return quota.replaced(status=quota.status.replaced(used={**used, **total}))


def _check(quota: ResourceQuota, obj: Any) -> None:
    """Reject a pod that omits required resources, or any object if the quota's usage is unknown."""
    limits = _limits(quota, obj)
    if isinstance(obj, Pod) and obj.spec.resources is None:
        missing = {
            name: sorted(
                container.name or ""
                for container in (*obj.spec.containers, *obj.spec.init_containers)
                if not _specifies(container, name)
            )
            for name in sorted(limits)
            if name in _REQUIRED
        }
        texts = [f"{name} for: {','.join(containers)}" for name, containers in missing.items() if containers]
        if texts:
            raise refused(obj, f"failed quota: {quota.name}: must specify {'; '.join(texts)}")
    if any(name not in quota.status.used for name in limits):
        raise refused(obj, f"status unknown for quota: {quota.name}, resources: {','.join(sorted(limits))}")


def _limits(quota: ResourceQuota, obj: Any) -> list[str]:
    """Return the quota's limits that apply to this kind."""
    from ksched.cluster.quota import usage

    hard = quota.status.hard
    if isinstance(obj, Pod):
        return [name for name in hard if name in _OF_PODS or _is_prefixed(name)]
    taken = usage(obj)
    return [name for name in hard if name in taken]


def _is_prefixed(name: str) -> bool:
    """Match huge pages and extended resources, such as ``requests.nvidia.com/gpu``."""
    plain = name.removeprefix("requests.")
    return plain.startswith("hugepages-") or ("/" in plain and plain != name)


def _specifies(container: Container, name: str) -> bool:
    what, _, resource = name.rpartition(".")
    amounts = container.resources.limits if what == "limits" else container.resources.requests
    return resource in amounts


def _more(amount: Quantity, before: Quantity | None) -> Quantity | None:
    """Return the increase over ``before``, or None."""
    more = amount if before is None else amount - before
    return more if more.nano > 0 else None
