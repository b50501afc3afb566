"""Rules that controllers go by: how long taints are borne, how fast pods are evicted, how far workloads are scaled."""

from __future__ import annotations

from collections.abc import Mapping

import pytest

from ksched.cluster.controllers.apps.scaling import History, Tolerance, replicas_for
from ksched.cluster.controllers.config import ControllersConfig
from ksched.cluster.controllers.nodes.lifecycle import EvictionQueue, ZoneState, rate_in, state_of
from ksched.cluster.controllers.nodes.taints import tolerated_for
from ksched.objects.apis.autoscaling import ScalingBehavior, ScalingPolicy, ScalingRules
from ksched.objects.core.node import Taint
from ksched.objects.core.pod import Toleration
from ksched.sim.kernel import SECOND

LOST = Taint(key="lost", effect="NoExecute")
SLOW = Taint(key="slow", effect="NoExecute")


@pytest.mark.parametrize(
    ("taints", "tolerations", "seconds"),
    [
        ((), (), None),
        ((LOST,), (), 0),
        ((LOST,), (Toleration(operator="Exists"),), None),
        ((LOST,), (Toleration(key="lost", operator="Exists", toleration_seconds=30),), 30),
        ((LOST,), (Toleration(key="lost", operator="Exists", toleration_seconds=-1),), 0),
        ((LOST, SLOW), (Toleration(key="lost", operator="Exists", toleration_seconds=30),), 0),
        (
            (LOST, SLOW),
            (
                Toleration(key="lost", operator="Exists", toleration_seconds=30),
                Toleration(operator="Exists", toleration_seconds=20),
            ),
            20,
        ),
    ],
)
def test_the_shortest_toleration_counts(
    taints: tuple[Taint, ...], tolerations: tuple[Toleration, ...], seconds: int | None
) -> None:
    assert tolerated_for(taints, tolerations) == seconds


@pytest.mark.parametrize(
    ("failed", "nodes", "state", "rate"),
    [
        (0, 10, ZoneState.NORMAL, 0.1),
        (2, 3, ZoneState.NORMAL, 0.1),
        (6, 10, ZoneState.PARTIAL_DISRUPTION, 0),
        (60, 100, ZoneState.PARTIAL_DISRUPTION, 0.01),
        (10, 10, ZoneState.FULL_DISRUPTION, 0.1),
    ],
)
def test_pods_are_evicted_more_slowly_while_many_nodes_fail(
    failed: int, nodes: int, state: ZoneState, rate: float
) -> None:
    config = ControllersConfig()
    assert state_of([False] * failed + [True] * (nodes - failed), config) is state
    assert rate_in(state, nodes, config) == rate


def test_the_nodes_of_a_zone_are_tainted_one_after_the_other() -> None:
    queue = EvictionQueue(0.1)
    queue.waiting = {"a": None, "b": None}
    assert queue.next_time(0) == 0
    assert queue.take(0) == "a"
    assert queue.next_time(0) == 10 * SECOND
    queue.set_rate(0, 0)
    assert queue.next_time(0) is None


def test_pods_that_are_not_ready_count_as_idle_when_there_should_be_more() -> None:
    def ratio(usage: Mapping[str, int]) -> float:
        return sum(usage.values()) / len(usage) / 50

    usage = {"a": 100, "b": 100}
    assert replicas_for(2, ratio, usage, (), Tolerance()) == 4
    assert replicas_for(4, ratio, usage, ("c", "d"), Tolerance()) == 4
    assert replicas_for(2, ratio, {"a": 52, "b": 52}, (), Tolerance()) == 2


def test_an_autoscaler_without_rules_of_its_own_doubles_and_waits_five_minutes_before_it_shrinks() -> None:
    history = History(0, 5)
    assert history.verdict(15 * SECOND, 5, 50, (1, 100), None).replicas == 10
    assert history.verdict(30 * SECOND, 10, 2, (1, 100), None).replicas == 20
    assert history.verdict(400 * SECOND, 20, 2, (3, 100), None).replicas == 3


def test_an_autoscaler_keeps_to_its_rules() -> None:
    slowly = ScalingRules(
        stabilization_window_seconds=60, policies=(ScalingPolicy(type="Pods", value=1, period_seconds=60),)
    )
    history = History(0, 4)
    behavior = ScalingBehavior(scale_up=slowly, scale_down=slowly)
    early = history.verdict(30 * SECOND, 4, 9, (1, 100), behavior)
    assert (early.replicas, early.able[0]) == (4, "ScaleUpStabilized")
    late = history.verdict(80 * SECOND, 4, 9, (1, 100), behavior)
    assert (late.replicas, late.limited[0]) == (5, "ScaleUpLimit")
    history.scaled(80 * SECOND, 4, 5)
    assert history.verdict(95 * SECOND, 5, 9, (1, 100), behavior).replicas == 5
