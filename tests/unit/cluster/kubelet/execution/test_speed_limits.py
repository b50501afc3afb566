"""Durations are rounded to the nearest nanosecond, and a model's speed is checked at both ends of its range."""

from types import SimpleNamespace

import pytest

from ksched.cluster.kubelet.execution.run_time_model import _SLOWEST, Machine, checked_speed
from ksched.cluster.kubelet.execution.work import SteadyPace
from ksched.errors import InputError
from ksched.testing import make_node


def asked(speed):
    return checked_speed(
        SimpleNamespace(speed=lambda *_: speed), SimpleNamespace(key="web"), Machine(make_node("n")), []
    )


def test_a_duration_is_the_nearest_nanosecond():
    assert [SteadyPace(4).duration_ns(work_ns) for work_ns in (8, 9, 11)] == [2, 2, 3]


def test_a_speed_too_small_to_count_stalls():
    assert [asked(speed) for speed in (0, _SLOWEST / 2, _SLOWEST, 1e9)] == [0, 0, _SLOWEST, 1e9]


@pytest.mark.parametrize("speed", [-1e-9, 2e9, float("nan")])
def test_any_other_speed_is_refused(speed):
    with pytest.raises(InputError, match="for pod web on n"):
        asked(speed)
