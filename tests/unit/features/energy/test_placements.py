"""The devices that pods held, read from the log or chosen afterwards."""

from types import SimpleNamespace

import pyarrow as pa
import pytest

from ksched.features.energy.placements import PODS_SCHEMA, DeviceLog, Placements
from ksched.tables import PodView
from ksched.testing import make_pod


def placements(*pods, log=None):
    """Describe pods on one node, each as (begin, end, GPUs, milli of all these)."""
    names = ("t_scheduled_us", "t_end_us", "gpu_count", "gpu_milli")
    rows = [{"pod": f"default/p{n}", "node": "a", **dict(zip(names, pod, strict=True))} for n, pod in enumerate(pods)]
    return Placements(pa.Table.from_pylist(rows, PODS_SCHEMA), ["a"], log or DeviceLog(None))


@pytest.mark.parametrize(
    ("pods", "shares"),
    [
        ([(0, 5, 1, 1000), (5, 9, 1, 1000)], [[1000, 0], [1000, 0]]),
        ([(0, 6, 1, 1000), (5, 9, 1, 1000)], [[1000, 0], [0, 1000]]),
        ([(0, 9, 1, 600), (1, 9, 1, 400), (2, 9, 1, 1)], [[600, 0], [400, 0], [0, 1]]),
        ([(0, 9, 2, 2000)], [[1000, 1000]]),
    ],
)
def test_pods_of_unknown_devices_take_the_first_that_are_free(pods, shares):
    assert placements(*pods).device_shares(slice(None), 2).tolist() == shares


@pytest.mark.parametrize(
    ("bound_us", "shares"), [(0, [0, 500]), (4, [0, 500]), (5, [500, 0]), (7, [500, 0]), (9, [0, 0])]
)
def test_a_pod_has_the_devices_of_its_binding(bound_us, shares):
    """It is tried on several devices, of which the last lies beyond the slots."""
    kernel = SimpleNamespace()
    log = DeviceLog(kernel)
    pod = PodView(make_pod("p0", gpu_milli=500))
    for time_us, device, sign in ((1, 1, 1), (5, 0, 1), (6, 1, -1), (9, 2, 1)):
        kernel.now = 1000 * time_us
        log.hold_pod(0, "a", pod, (device,), sign)
    assert placements((bound_us, 20, 1, 500), log=log).device_shares(slice(None), 2).tolist() == [shares]


@pytest.mark.parametrize(
    ("requests", "is_tracked"),
    [({"cpu": 1, "memory": 1, "ephemeral-storage": 1}, False), ({"cpu": 1}, False), ({"example.org/fpga": 1}, True)],
)
def test_only_pods_with_further_resources_are_logged(requests, is_tracked):
    assert DeviceLog(None).tracks(PodView(make_pod(requests=requests)).info) == is_tracked


def test_each_pod_takes_one_slot():
    assert placements((0, 1, 0, 0)).requests("pods").tolist() == [1]
