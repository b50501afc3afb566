"""Load-aware placement, held against the tables in the tests of kubernetes-sigs/scheduler-plugins (pkg/trimaran)."""

from __future__ import annotations

import numpy as np
import pytest

from ksched.framework import Cycle
from ksched.objects import ManifestWarning, Pod, Quantity
from ksched.tables import NodeView, PodView
from ksched.testing import Cluster, check_plugin, make_node, make_pod, make_table
from ksched_plugins.usage.load_variation_risk_balancing import LoadVariationRiskBalancing, safety
from ksched_plugins.usage.low_risk_over_commitment import LowRiskOverCommitment, risk
from ksched_plugins.usage.target_load_packing import TargetLoadPacking

MI = 1 << 20
ROOM = {"cpu": 1000, "memory": 1 << 30}


class Measured:
    """What a test table's watcher responds: percent by resource, and the deviation."""

    scraped_at = 0

    def __init__(self, **percent):
        self.percent = percent

    def statistic(self, what, resource, names, at):
        return getattr(self, what)(resource, names)

    def mean(self, resource, names):
        return np.full(len(names), self.percent.get(resource, (np.nan,))[0] / 100 * ROOM[resource])

    def deviation(self, resource, names):
        return np.full(len(names), (*self.percent.get(resource, ()), 0, 0)[1] / 100 * ROOM[resource])


def score(plugin, pod, *, capacity="1000m", args=None, **percent):
    node = make_node("node-1", cpu="1000m", memory="1Gi")
    status = node.status.replaced(capacity={**node.status.capacity, "cpu": Quantity.parse(capacity)})
    table = make_table([node.replaced(status=status)])
    table.metrics = Measured(**percent)
    view = PodView(pod)
    (found,) = (
        plugin(plugin.Args(metricProvider={"type": "Prometheus"}, **args or {}))
        .score(Cycle(table, view, 0, 0), view, NodeView(table))
        .tolist()
    )
    return found


def limited(cpu, memory=None):
    """A pod whose limits are its requests."""
    asked = {"cpu": f"{cpu}m"} | ({} if memory is None else {"memory": str(memory)})
    pod = make_pod("p", cpu=asked["cpu"], memory=asked.get("memory"))
    (container,) = pod.spec.containers
    resources = container.resources.replaced(limits=container.resources.requests)
    return pod.replaced(spec=pod.spec.replaced(containers=(container.replaced(resources=resources),)))


def empty():
    """A pod without containers, as some of those tables have it."""
    pod = make_pod("p")
    return pod.replaced(spec=pod.spec.replaced(containers=()))


@pytest.mark.parametrize(
    ("pod", "percent", "expected"),
    [
        (empty(), {"cpu": (0,)}, 40),
        (empty(), {"cpu": (50,)}, 33),
        (limited(1000), {"cpu": (30,)}, 0),
        (empty(), {}, 0),
    ],
    ids=["new node", "hot node", "excess utilization returns min score", "404 resp from watcher"],
)
def test_target_load_packing_scores_as_upstream(pod, percent, expected):
    assert score(TargetLoadPacking, pod, **percent) == expected


@pytest.mark.parametrize(
    ("pod", "percent", "expected"),
    [
        (empty(), {"cpu": (50,)}, 75),
        (empty(), {"cpu": (100,)}, 50),
        (limited(200, 256 * MI), {"cpu": (30, 16)}, 67),
        (limited(100, 512 * MI), {"cpu": (40, 16), "memory": (50, 10)}, 45),
        (limited(100, 512 * MI), {"cpu": (80, 20), "memory": (25, 15)}, 45),
        (empty(), {}, 0),
    ],
    ids=["new node", "hot node", "average and stDev", "CPU and memory", "worst case", "404 resp from watcher"],
)
def test_load_variation_risk_balancing_scores_as_upstream(pod, percent, expected):
    assert score(LoadVariationRiskBalancing, pod, **percent) == expected


@pytest.mark.parametrize(
    ("margin", "sensitivity", "capacity", "mean", "deviation", "expected"),
    [
        (1, 1, 100, 40, 36, 57),
        (1, 2, 0, 40, 36, 0),
        (1, 2, 100, -40, 36, 65),
        (1, 2, 100, 200, 36, 20),
        (1, 2, 100, 40, -36, 75),
        (1, 2, 100, 40, 120, 25),
        (-1, 1, 100, 40, 36, 75),
        (1, -1, 100, 40, 36, 57),
        (1, 0, 100, 40, 36, 75),
    ],
)
def test_the_risk_of_variation_is_upstreams(margin, sensitivity, capacity, mean, deviation, expected):
    arrays = (np.array([float(value)]) for value in (mean, deviation))
    (found,) = safety(*arrays, 10, np.array([capacity]), margin, sensitivity)
    assert np.floor(found + 0.5) == expected


def test_low_risk_over_commitment_does_not_judge_for_pods_without_requests():
    assert score(LowRiskOverCommitment, empty(), cpu=(20,)) == 0


@pytest.mark.parametrize(
    ("request_", "limit", "request_before", "limit_before", "room", "percent", "expected"),
    [
        (2000, 3000, 1000, 2000, 4000, 80, 0.5),
        (2048, 6144, 0, 0, 4096, 25, 0.25),
        (4000, 5000, 3000, 4000, 4000, 80, 1.0),
        (1024, 7168, 512, 6144, 4096, 25, 0.75),
    ],
    ids=["cpu-1", "mem-1", "cpu-2", "mem-2"],
)
def test_the_risk_of_overcommitment_is_upstreams(
    request_, limit, request_before, limit_before, room, percent, expected
):
    amounts = (np.array([value]) for value in (request_, limit, request_before, limit_before, room))
    (found,) = risk(*amounts, np.array([percent / 100 * room]), np.array([0.0]), 0.5)
    assert found == expected


def test_an_unknown_provider_warns_and_becomes_the_default():
    with pytest.warns(ManifestWarning, match="'Thanos' is none of"):
        assert TargetLoadPacking.Args(metricProvider={"type": "Thanos"}) == TargetLoadPacking.Args()


def test_a_pod_counts_before_its_node_reports_it():
    cluster = Cluster(1, options={"usage": {}}, plugins=[TargetLoadPacking])
    cluster.run(90 * 10**9)
    cluster.apply(make_pod("a", cpu=1))
    cluster.until("a is Running")
    cluster.apply(make_pod("b", cpu=1))
    cluster.until("b is Running")

    def points(decision):
        return decision.top[0].scores["TargetLoadPacking"]

    # Each is expected to use 1.5 of 4 cores: 37.5 %, then 75 %.
    assert [points(decision) for decision in cluster.decisions] == [96, 17]


def test_a_pod_that_has_ended_no_longer_counts():
    cluster = Cluster(1, options={"usage": {}}, plugins=[TargetLoadPacking])
    cluster.run(90 * 10**9)
    cluster.apply(make_pod("a", cpu=1))
    cluster.client.delete(type(cluster.until("a is Running")), "default", "a", grace_seconds=0)
    cluster.until("a is Deleted")
    cluster.apply(make_pod("b", cpu=1))
    cluster.until("b is Running")
    assert [decision.top[0].scores["TargetLoadPacking"] for decision in cluster.decisions] == [96, 96]


@pytest.mark.parametrize(
    ("plugin", "whole", "reserved"),
    [
        (TargetLoadPacking, 33, 78),  # 50% or 25% of the capacity
        (LoadVariationRiskBalancing, 75, 75),
        (LowRiskOverCommitment, 100, 100),
    ],
)
def test_only_target_load_packing_counts_reserved_cpu(plugin, whole, reserved):
    assert [score(plugin, limited(500), capacity=cpus, cpu=(0,)) for cpus in ("1", "2")] == [whole, reserved]


def with_init_container(requests, limits, **fields):
    pod = limited(200).to_dict()
    resources = {"requests": {"cpu": requests}, "limits": {"cpu": limits}}
    pod["spec"]["initContainers"] = [{"name": "init", "image": "init", "resources": resources, **fields}]
    return Pod.model_validate(pod)


def test_the_risk_plugins_add_up_containers_as_trimaran_does():
    sidecar = with_init_container("400m", "400m", restartPolicy="Always")
    assert score(LoadVariationRiskBalancing, sidecar, cpu=(0,)) == 80, "400m, not 600m"
    bursting = with_init_container("200m", "1800m")
    assert score(LowRiskOverCommitment, bursting, cpu=(0,)) == 75, "half of the 1600m beyond the request do not fit"


@pytest.mark.parametrize(("weight", "expected"), [(1, 50), (0, 100), (2, 75), (-1, 75)])
def test_an_invalid_risk_weight_becomes_the_default(weight, expected):
    args = {"riskLimitWeights": {"cpu": weight}}
    assert score(LowRiskOverCommitment, with_init_container("200m", "1800m"), args=args, cpu=(0,)) == expected


@pytest.mark.parametrize("plugin", [TargetLoadPacking, LoadVariationRiskBalancing, LowRiskOverCommitment])
@pytest.mark.slow
def test_they_keep_the_contract(plugin):
    check_plugin(plugin)
