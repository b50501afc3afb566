"""LowNodeUtilization with metricsUtilization, on both paths."""

from __future__ import annotations

import numpy as np
import pytest

import ksched
from ksched.errors import InputError
from ksched.features.autoscaling.descheduler.policy import DeschedulerPolicy
from ksched_plugins.descheduler.low_node_utilization import LowNodeUtilization, smoothed
from tests.unit.features.usage.traces import Replica, replay, trace_of

SOURCE = {"source": "KubernetesMetrics"}
ARGS = {"thresholds": {"cpu": 20}, "targetThresholds": {"cpu": 50}, "metricsUtilization": SOURCE}


def descheduler(interval=600):
    return {"descheduler": {"interval": f"{interval}s", "strategies": {"LowNodeUtilization": ARGS}}}


def service(name, cores, **keys):
    """A replica whose requests are far below every threshold."""
    return Replica(name, {time: (used, 0.1) for time, used in cores.items()}, cpu=0.25, **keys)


def evicted(result):
    jobs = result.table("pods")["job"]
    return jobs[jobs.duplicated()].tolist()


def replayed(*replicas, interval=600):
    keys = {"autoscaling": descheduler(interval), "replay": {"expand": "workloads"}}
    return replay(trace_of(*replicas, nodes=2), "MostAllocated", **keys)


def test_the_average_starts_at_the_first_poll_and_skips_failed_ones():
    nan = np.nan
    polls = np.array([[nan, nan, nan, 1400], [nan, 1400, 500, nan], [1400, 500, nan, 900], [nan] * 4])
    np.testing.assert_allclose(smoothed(polls), [1400, 1310, 1269, nan])


@pytest.mark.slow
@pytest.mark.parametrize(("interval", "count"), [(640, 0), (645, 1)])
def test_a_burst_counts_once_its_average_passes_the_target(interval, count):
    # The scrape at 615 s shows the full node. 1 - 0.9^6 is 47%, and 1 - 0.9^7 is 52%.
    assert len(evicted(replayed(service("a", {0: 0, 600: 4}), interval=interval))) == count


@pytest.mark.slow
def test_each_eviction_subtracts_the_usage_of_its_pod():
    assert len(evicted(replayed(*(service(name, {0: 0.6}) for name in "abcde")))) == 2


@pytest.mark.slow
def test_a_pod_without_metrics_stays():
    assert evicted(replayed(service("gone", {0: 4}, end=595), service("new", {590: 1}, submit=590))) == []


@pytest.mark.slow
def test_automatic_defaults_supply_a_traces_usage_and_a_run_without_any_is_refused():
    keys = {"autoscaling": descheduler(), "jobs": 1, "progress": False, "seed": 1}
    measured = trace_of(service("a", {0: 3}), nodes=2)
    result = ksched.evaluate(["default"], measured, defaults="auto", rivals=[], **keys)
    assert {run.counts["pods"] for run in result.results.finished} == {2}
    for trace, defaults in ((measured, "fixed"), (trace_of(Replica("a")), "auto")):
        with pytest.raises(InputError, match="has metricsUtilization, but this cluster has no usage"):
            ksched.evaluate(["default"], trace, defaults=defaults, **keys)


@pytest.mark.parametrize(
    ("args", "message"),
    [
        ({"metricsUtilization": {}}, "exactly one"),
        ({"metricsUtilization": SOURCE | {"metricsServer": True}}, "exactly one"),
        ({"metricsUtilization": {"source": "Prometheus", "prometheus": {"query": "up"}}}, "not modelled"),
        ({"thresholds": {"nvidia.com/gpu": 10}}, "remove nvidia.com/gpu"),
    ],
)
def test_arguments_that_cannot_work_are_refused(args, message):
    with pytest.raises(ValueError, match=message):
        LowNodeUtilization.Args(**ARGS | args)


@pytest.mark.parametrize("collector", [{"metricsProviders": [SOURCE]}, {"metricsCollector": {"enabled": True}}])
def test_a_policy_needs_a_collector(collector):
    name = "LowNodeUtilization"
    profile = {"pluginConfig": [{"name": name, "args": ARGS}], "plugins": {"balance": {"enabled": [name]}}}
    policy = {"apiVersion": "descheduler/v1alpha2", "kind": "DeschedulerPolicy", "profiles": [profile]}
    assert DeschedulerPolicy(**policy, **collector).as_options().profiles[0].strategies == {name: ARGS}
    with pytest.raises(ValueError, match="add `metricsProviders"):
        DeschedulerPolicy(**policy)
