"""LoadAware, against the rules and test values of koordinator-sh/koordinator (pkg/scheduler/plugins/loadaware)."""

from __future__ import annotations

import numpy as np
import pytest

from ksched.framework import Cycle
from ksched.objects.machinery.meta import OwnerReference
from ksched.tables import NodeView, PodView
from ksched.testing import Cluster, check_plugin, make_node, make_pod, make_table
from ksched.units import SECOND
from ksched_plugins.usage.load_aware import LoadAware
from tests.unit.features.usage.traces import GIB, Replica, replay, trace_of

LARGE = {"cpu": 16, "memory": "32Gi"}
EXPIRED = "node(s) nodeMetric expired"
CPU = "node(s) cpu usage exceed threshold"
MEMORY = "node(s) memory usage exceed threshold"


class Steady:
    """Constant usage, which is reported until some second."""

    def __init__(self, cores=0, gib=0, until=600):
        self.used = {"cpu": 1000 * cores, "memory": gib * GIB}
        self.until = until * SECOND

    def samples(self, resource, names, times):
        return np.where(times <= self.until, self.used[resource], np.nan)[None]


def decide(pod, metrics, *assigned, **args):
    """Return the reasons and the score of upstream's test node, at 600 s."""
    table = make_table([make_node("n", cpu=96, memory="512Gi")], assigned)
    table.metrics = metrics
    view = PodView(pod)
    call = (Cycle(table, view, 600 * SECOND, 0), view, NodeView(table))
    plugin = LoadAware(LoadAware.Args(**args))
    return [reject.reason for reject in plugin.filter(*call) or () if reject.mask[0]], plugin.score(*call).item()


@pytest.mark.parametrize(
    ("pod", "used", "args", "expected"),
    [
        (LARGE, (0, 0), {}, 90),
        (LARGE, (32, 10), {}, 72),
        ({"cpu": 8, "memory": "16Gi", "limits": LARGE}, (0, 0), {}, 90),
        ({}, (0, 0), {}, 99),
        (LARGE, (0, 0), {"dominantResourceWeight": 1}, 85),
        (LARGE, (0, 0), {"resourceWeights": {"cpu": 1, "memory": 3}}, (85 + 3 * 95) // 4),
        (LARGE, (0, 0), {"estimatedScalingFactors": {"cpu": 30}}, 95),
        (LARGE, (90, 0), {}, 95 // 2),
    ],
)
def test_the_score_is_the_mean_unused_share(pod, used, args, expected):
    assert decide(make_pod(**pod), Steady(*used), **args)[1] == expected


def test_a_pod_that_was_just_assigned_counts_its_estimate():
    assert decide(make_pod(**LARGE), Steady(32, 10), (make_pod("other", **LARGE), "n"))[1] == 63


@pytest.mark.parametrize(
    ("used", "thresholds", "reasons"),
    [
        ((49.2, 466), {}, []),  # with 13.6 cores and 22.4 GiB: 65.4% and 95.4%
        ((49.3, 0), {}, [CPU]),
        ((0, 467), {}, [MEMORY]),
        ((96, 512), {}, [CPU]),
        ((60, 512), {"cpu": 80}, []),
        ((96, 512), {"cpu": 0}, []),
    ],
)
def test_the_filter_compares_rounded_percentages(used, thresholds, reasons):
    assert decide(make_pod(**LARGE), Steady(*used), usageThresholds=thresholds)[0] == reasons


def test_a_daemon_passes_on_a_full_node():
    pod = make_pod()
    owner = OwnerReference(api_version="apps/v1", kind="DaemonSet", name="d", uid="d", controller=True)
    assert decide(pod.replaced(metadata=pod.metadata.replaced(owner_references=(owner,))), Steady(96))[0] == []


@pytest.mark.parametrize(
    ("until", "args", "expected"),
    [
        (480, {}, ([CPU], 47)),
        (479, {}, ([EXPIRED], 0)),
        (479, {"nodeMetricExpirationSeconds": 181}, ([CPU], 47)),
        (479, {"enableScheduleWhenNodeMetricsExpired": True}, ([], 0)),
        (479, {"filterExpiredNodeMetrics": False}, ([CPU], 0)),
        (-1, {}, ([], 0)),
    ],
)
def test_a_report_holds_until_it_expires(until, args, expected):
    assert decide(make_pod(**LARGE), Steady(90, until=until), **args) == expected


@pytest.mark.parametrize(
    ("seconds", "millicores"),
    [
        (659, 1700),  # only the estimate
        (660, 150 + 700),  # 45 s of one core in 300 s, and the estimate's excess over that core
        (720, 350),  # no longer new
    ],
)
def test_an_estimate_gives_way_to_reports(seconds, millicores):
    cluster = Cluster([make_node("n", cpu=4, memory="8Gi")], options={"usage": {}}, plugins=[LoadAware])
    cluster.run(615 * SECOND)
    cluster.apply(make_pod("a", cpu=2, memory=1, annotations={"ksched.dev/containers": "{c0: {cpu: 1}}"}))
    cluster.run(seconds * SECOND)
    cluster.apply(make_pod("b", memory=1))
    cluster.until("b is Running")
    assert cluster.decisions[-1].top[0].scores["LoadAware"] == ((4000 - 250 - millicores) // 40 + 99) // 2


@pytest.mark.slow
def test_a_rejected_pod_starts_at_the_first_report_that_has_room():
    # The mean falls by 0.6 cores a minute, and has to reach 2.62 - 0.85.
    busy = Replica("busy", {0: (3, 1), 600: (0, 1)})
    late = Replica("late", submit=400, run=10)
    hopeless = Replica("hopeless", cpu_limit=4, submit=400, run=10)
    pods = replay(trace_of(busy, late, hopeless), "LoadAware").table("pods").set_index("job")
    assert pods["t_end_us"]["late"] == 790e6
    assert pods["node"].isna()["hopeless"]


@pytest.mark.slow
@pytest.mark.parametrize("kind", ["cluster-autoscaler", "karpenter"])
def test_an_autoscaler_adds_a_node_for_a_rejected_pod(kind):
    trace = trace_of(Replica("busy", {0: (3, 1)}), Replica("late", {400: (1, 1)}, submit=400))
    groups = {"more": {"like": "n0", "max": 3, "price": 1}}
    result = replay(trace, "LoadAware", autoscaling={"groups": groups, "scaler": {"kind": kind}, "trace_nodes": True})
    assert result.table("pods")["node"].nunique() == 2


@pytest.mark.slow
def test_it_passes_the_checks_of_plugins():
    check_plugin(LoadAware)
