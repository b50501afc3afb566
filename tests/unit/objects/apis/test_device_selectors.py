"""CEL selectors over a device (upstream: dynamic-resource-allocation/cel/compile_test.go)."""

from __future__ import annotations

import pytest

from ksched.objects.apis.device_selectors import SelectorError, selects, shape_of
from ksched.objects.apis.devices import CELDeviceSelector, Device, DeviceSelector

GPU = {
    "name": "gpu-0",
    "attributes": {
        "model": {"string": "a100"},
        "slots": {"int": 3},
        "healthy": {"bool": True},
        "driverVersion": {"version": "1.2.3-rc.2"},
        "pcie.example.org/root": {"string": "pci0"},
    },
    "capacity": {"memory": {"value": "80Gi"}},
}
OWN = "device.attributes['gpu.example.com']"
MEMORY = "device.capacity['gpu.example.com'].memory"


def matches(expression: str) -> bool:
    selector = DeviceSelector(cel=CELDeviceSelector(expression=expression))
    return selects([selector], shape_of("gpu.example.com", Device.model_validate(GPU)))


EXPRESSIONS = [
    ("the driver", "device.driver == 'gpu.example.com'", True),
    ("an attribute in the driver's domain", f"{OWN}.model == 'a100'", True),
    ("an attribute of another domain", "device.attributes['pcie.example.org'].root == 'pci0'", True),
    ("several conditions", f"{OWN}.slots > 2 && {OWN}.healthy && !device.allowMultipleAllocations", True),
    ("a capacity is a quantity", f"{MEMORY}.isGreaterThan(quantity('40Gi'))", True),
    ("equal quantities need not be written alike", f"{MEMORY} == quantity('81920Mi')", True),
    ("quantities compare", f"{MEMORY}.compareTo(quantity('100Gi')) >= 0", False),
    ("a release candidate comes before the release", f"{OWN}.driverVersion.isLessThan(semver('1.2.3'))", True),
    ("candidates compare by number", f"{OWN}.driverVersion.isGreaterThan(semver('1.2.3-rc.10'))", False),
    ("has() of a domain the device does not know", "has(device.attributes['other.example.com'].x)", False),
    ("such a domain is not in the attributes", "'other.example.com' in device.attributes", False),
    ("cel.bind", f"cel.bind(own, {OWN}, own.model == 'a100' && own.healthy)", True),
    ("an extended string function", f"{OWN}.model.upperAscii() == 'A100'", True),
]  # fmt: skip


@pytest.mark.parametrize(("sentence", "expression", "wanted"), EXPRESSIONS, ids=[row[0] for row in EXPRESSIONS])
def test_a_selector(sentence: str, expression: str, wanted: bool) -> None:
    assert matches(expression) is wanted


@pytest.mark.parametrize(
    ("expression", "message"),
    [
        (f"{OWN}.serial == 'x'", "no such key: serial"),
        ("device.attributes['other.example.com'].x == 'x'", "no such key: x"),
        ("device.driver", "must evaluate to bool"),
        ("device.driver ==", "compilation failed"),
        ("cel.bind(x, 1)", "cel.bind takes"),
    ],
)
def test_an_expression_that_says_nothing_of_the_device_is_an_error(expression: str, message: str) -> None:
    with pytest.raises(SelectorError, match=message):
        matches(expression)
