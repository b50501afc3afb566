"""Capacity accounting for devices shared by several claims.

Upstream: staging/src/k8s.io/dynamic-resource-allocation/structured/internal/incubating/consumable_capacity.go, v1.36.
"""

from __future__ import annotations

from collections.abc import Mapping

from ksched.objects import Quantity
from ksched.objects.apis.devices import CapacityRequestPolicyRange, CapacityRequirements, Device, DeviceCapacity


def taken(device: Device, wanted: CapacityRequirements | None) -> dict[str, int] | None:
    """Return a request's consumption of each capacity of ``device`` in nanos; None if unsatisfiable."""
    requests = wanted.requests if wanted is not None else {}
    if not requests.keys() <= device.capacity.keys():
        return None
    amounts = {name: _amount(requests.get(name), capacity) for name, capacity in device.capacity.items()}
    return None if any(_refused(amounts[name], device.capacity[name]) for name in amounts) else amounts


def has_capacity(device: Device, amounts: Mapping[str, int], consumed: Mapping[str, int]) -> bool:
    """Return whether ``amounts`` fit in the device's capacities on top of ``consumed``."""
    return all(amounts[name] + consumed.get(name, 0) <= nano(device.capacity[name].value) for name in amounts)


def nano(quantity: Quantity | None) -> int:
    """Return an amount in nanos, 0 where none is given."""
    return quantity.nano if quantity is not None else 0


def _amount(wanted: Quantity | None, capacity: DeviceCapacity) -> int:
    """Return the request, rounded up by the policy; without a request the policy's default or everything."""
    policy = capacity.request_policy
    if wanted is None:
        return nano(policy.default if policy is not None and policy.default is not None else capacity.value)
    if policy is None:
        return wanted.nano
    if policy.valid_range is not None and policy.valid_range.min is not None:
        least, step = policy.valid_range.min.nano, nano(policy.valid_range.step)
        if wanted.nano <= least or not step:
            return max(wanted.nano, least)
        return least - (least - wanted.nano) // step * step
    return min((valid.nano for valid in policy.valid_values if valid.nano >= wanted.nano), default=wanted.nano)


def _refused(amount: int, capacity: DeviceCapacity) -> bool:
    policy = capacity.request_policy
    if policy is None or (policy.default is not None and amount == policy.default.nano):
        return False
    if policy.valid_range is not None:
        return _outside(amount, policy.valid_range)
    return bool(policy.valid_values) and all(amount != valid.nano for valid in policy.valid_values)


def _outside(amount: int, valid: CapacityRequestPolicyRange) -> bool:
    if valid.max is not None and amount > valid.max.nano:
        return True
    return valid.step is not None and bool((amount - nano(valid.min)) % valid.step.nano)
