"""Rules for resource lists."""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping
from typing import TYPE_CHECKING, Final

from ksched.objects.machinery.quantity import Quantity
from ksched.objects.resources import CPU, EPHEMERAL_STORAGE, HUGE_PAGES, MEMORY, PODS, amount, is_native
from ksched.objects.validation import names
from ksched.objects.validation.field_errors import FieldErrors
from ksched.objects.validation.values import check

if TYPE_CHECKING:
    from ksched.objects.core.pod import ResourceClaimReference, ResourceRequirements

# 64Pi bytes, or 72 million million cores: 100 times as much, or the sum over a hundred pods, still fits an int64.
MAX_AMOUNT: Final = 2**56

CONTAINER_RESOURCES: Final = (CPU, MEMORY, EPHEMERAL_STORAGE)

COUNTED: Final = frozenset(
    {
        "configmaps", "persistentvolumeclaims", PODS, "replicationcontrollers", "resourcequotas", "secrets", "services",
        "services.loadbalancers", "services.nodeports",
    }
)  # fmt: skip
"""Resources that must be integers."""
_STANDARD: Final = COUNTED | {
    *CONTAINER_RESOURCES,
    "storage",
    "requests.storage",
    *(f"{part}.{name}" for part in ("requests", "limits") for name in CONTAINER_RESOURCES),
}
"""The standard resource names without a domain."""

LIMIT_WANTED: Final = "Limit must be set for non overcommitable resources"

NameRule = Callable[[FieldErrors, str, str], None]


def overcommit_allowed(resource: str) -> bool:
    """Return whether a limit may exceed the request."""
    return is_native(resource) and not resource.startswith(HUGE_PAGES)


# --- names ----------------------------------------------------------------------------------------------------------


def check_resource_name(errors: FieldErrors, path: str, name: str) -> None:
    """Require a standard or domain-qualified resource name."""
    if check(errors, path, name, names.qualified_name) and "/" not in name and not _is_standard(name):
        errors.invalid(path, name, "must be a standard resource type or fully qualified")


def check_container_resource_name(errors: FieldErrors, path: str, name: str) -> None:
    """Validate the name of a container resource."""
    check_resource_name(errors, path, name)
    if "/" not in name:
        if name not in CONTAINER_RESOURCES and not name.startswith(HUGE_PAGES):
            errors.invalid(path, name, "must be a standard resource for containers")
    elif not is_native(name) and not _is_extended(name):
        errors.invalid(path, name, "doesn't follow extended resource name standard")


def check_pod_resource_name(errors: FieldErrors, path: str, name: str) -> None:
    """Validate the name of a pod-level resource."""
    before = len(errors)
    check_resource_name(errors, path, name)
    if len(errors) == before and name not in (CPU, MEMORY) and not name.startswith(HUGE_PAGES):
        errors.unsupported(path, name, (CPU, HUGE_PAGES, MEMORY))


def _is_standard(name: str) -> bool:
    return name in _STANDARD or name.startswith((HUGE_PAGES, f"requests.{HUGE_PAGES}"))


def _is_extended(name: str) -> bool:
    return not name.startswith("requests.") and names.qualified_name(f"requests.{name}") is None


# --- amounts --------------------------------------------------------------------------------------------------------


def check_amounts(errors: FieldErrors, path: str, resources: Mapping[str, Quantity]) -> None:
    """Validate a node's resource list."""
    for name, quantity in resources.items():
        check(errors, f"{path}.{name}", name, names.qualified_name)
        check_amount(errors, f"{path}.{name}", name, quantity)


def check_amount(errors: FieldErrors, path: str, resource: str, quantity: Quantity) -> None:
    """Require an amount to be non-negative, within bounds, and an integer for indivisible resources."""
    if quantity.nano < 0:
        errors.invalid(path, quantity, "must be greater than or equal to 0")
    elif amount(resource, quantity) > MAX_AMOUNT:
        most = f"{MAX_AMOUNT}m" if resource == CPU else f"{MAX_AMOUNT}"
        errors.invalid(path, quantity, f"must be less than or equal to {most}")
    if (not is_native(resource) or resource in COUNTED) and quantity.nano % 10**9:
        errors.invalid(path, quantity, "must be an integer")


def check_requirements(
    errors: FieldErrors,
    path: str,
    resources: ResourceRequirements,
    claims: Collection[str] = (),
    name_rule: NameRule = check_container_resource_name,
) -> None:
    """Validate the requests, limits and claims of a container, or of a pod with its own ``name_rule``."""
    for name, limit in resources.limits.items():
        _check_entry(errors, f"{path}.limits[{name}]", name, limit, name_rule)
    for name, request in resources.requests.items():
        _check_entry(errors, f"{path}.requests[{name}]", name, request, name_rule)
        _check_limit(errors, path, name, request, resources.limits.get(name))
    _check_huge_pages(errors, path, {*resources.limits, *resources.requests})
    if resources.claims:
        _check_claims(errors, f"{path}.claims", resources.claims, claims)


def check_overhead(errors: FieldErrors, path: str, overhead: Mapping[str, Quantity]) -> None:
    """Validate the pod overhead, which upstream treats as limits."""
    for name, quantity in overhead.items():
        _check_entry(errors, f"{path}.limits[{name}]", name, quantity, check_container_resource_name)
    _check_huge_pages(errors, path, overhead.keys())


def _check_huge_pages(errors: FieldErrors, path: str, asked: Collection[str]) -> None:
    if any(name.startswith(HUGE_PAGES) for name in asked) and CPU not in asked and MEMORY not in asked:
        errors.forbidden(path, "HugePages require cpu or memory")


def _check_entry(errors: FieldErrors, path: str, name: str, quantity: Quantity, name_rule: NameRule) -> None:
    name_rule(errors, path, name)
    check_amount(errors, path, name, quantity)
    if name.startswith(HUGE_PAGES) and not _is_multiple(quantity, name.removeprefix(HUGE_PAGES)):
        errors.invalid(path, quantity, f"{quantity} is not positive integer multiple of {name}")


def _is_multiple(quantity: Quantity, page_size: str) -> bool:
    try:
        size = Quantity.parse(page_size)
    except ValueError:
        return False
    return size.nano > 0 and size.nano % 10**9 == 0 and quantity.value() % size.value() == 0


def _check_limit(errors: FieldErrors, path: str, name: str, request: Quantity, limit: Quantity | None) -> None:
    """Require a request to be at most the limit, and equal to it if overcommit is not allowed."""
    if limit is None:
        if not overcommit_allowed(name):
            errors.required(f"{path}.limits", LIMIT_WANTED)
    elif request != limit and not overcommit_allowed(name):
        errors.invalid(f"{path}.requests", request, f"must be equal to {name} limit of {limit}")
    elif request > limit:
        errors.invalid(f"{path}.requests", request, f"must be less than or equal to {name} limit of {limit}")


def _check_claims(
    errors: FieldErrors, path: str, references: tuple[ResourceClaimReference, ...], claims: Collection[str]
) -> None:
    """Require references to the pod's claims, or to their requests, to be unique."""
    seen: set[str] = set()
    for index, reference in enumerate(references):
        at, name = f"{path}[{index}]", reference.name or ""
        if not name:
            errors.required(at)
            continue
        key = f"{name}/{reference.request}" if reference.request else name
        if reference.request and name not in seen:
            check(errors, f"{at}.request", reference.request, names.dns_label)
        if name in seen or key in seen:
            errors.duplicate(at, name if name in seen else key)
        elif not reference.request:
            for _ in (other for other in seen if other.startswith(f"{name}/")):
                errors.duplicate(at, name)
        seen.add(key)
        if name not in claims:
            there = f": {', '.join(sorted(claims))}" if claims else " which is empty"
            detail = f"must be one of the names in pod.spec.resourceClaims{there}"
            errors.not_found(at, name, detail)
