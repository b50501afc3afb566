"""When a scheduler may still place a pod, and what stops one that loops."""

from __future__ import annotations

import numpy as np
import pytest

from ksched.errors import PluginError
from ksched.framework import PostFilterResult, Status
from ksched.objects import Pod, PodSchedulingGroup, WorkloadReference
from ksched.objects.apis.pod_groups import gang_of, workload_of
from ksched.sim import SECOND
from ksched.testing import Cluster, make_pod
from ksched_plugins.backfilling.backfill import Backfill
from ksched_plugins.groups.coscheduling import Coscheduling
from ksched_plugins.groups.gang_scheduling import GangScheduling
from tests.unit.experiments.small import S, columns, make_trace, run_one


class OpensLater:
    name = "OpensLater"

    def filter(self, cycle, pod, nodes):
        return np.full(len(nodes), cycle.now > 1000 * SECOND)


class Closed:
    name = "Closed"

    def filter(self, cycle, pod, nodes):
        return np.zeros(len(nodes), dtype=bool)


class Alarm:
    name = "Alarm"
    seconds = 120

    def pre_filter(self, cycle, pod):
        cycle.retry_after(self.seconds)
        return Status.unschedulable("later")


class Holds:
    name = "Holds"

    def permit(self, cycle, pod, node_name):
        return Status.wait(90)


@pytest.mark.parametrize(
    ("plugin", "cpu", "seconds"),
    [(OpensLater, 1, 330), (OpensLater, 64, None), (Closed, 1, None), (Alarm, 1, 120), (Holds, 1, 90)],
)
@pytest.mark.parametrize("instances", [1, 3])
def test_next_change_is_the_first_timer_that_may_help(plugin, cpu, seconds, instances):
    cluster = Cluster(1, plugins=[plugin], options={"scheduler": {"instances": instances}})
    cluster.apply(make_pod("p", cpu=cpu))
    cluster.run(20 * SECOND)
    assert cluster.scheduler.next_change() == (seconds and seconds * SECOND)


@pytest.mark.parametrize("plugins", [[Coscheduling], [Coscheduling, Backfill], [GangScheduling]])
@pytest.mark.parametrize("kubernetes", ["1.35", "1.36"])
def test_a_gang_that_never_fits_stops_counting(plugins, kubernetes):
    cluster = Cluster(2, plugins=plugins, options={"kubernetes": kubernetes})
    if kubernetes == "1.35":
        group, reference = workload_of("g", "g", 3), {"workload_ref": WorkloadReference(name="g", pod_group="g")}
    else:
        group, reference = gang_of("g", 3), {"scheduling_group": PodSchedulingGroup(pod_group_name="g")}
    annotations = {"ksched.dev/gang": "g", "ksched.dev/gang-min": "3"}
    pods = [make_pod(f"p{i}", host_ports=[80], annotations=annotations) for i in range(3)]
    cluster.apply([group, *(pod.replaced(spec=pod.spec.replaced(**reference)) for pod in pods)])
    cluster.run(3600 * SECOND)
    assert cluster.decisions
    assert cluster.scheduler.next_change() is None


class Spins(Alarm):
    name = "Spins"
    seconds = 0


class WakesItself:
    name = "WakesItself"

    def pre_filter(self, cycle, pod):
        cycle.activate([pod.uid])
        return Status.unschedulable("again")


@pytest.mark.parametrize("plugin", [Spins, WakesItself])
@pytest.mark.slow
def test_endless_retries_at_one_instant_name_the_pod_and_plugin(plugin):
    cluster = Cluster(1, plugins=[plugin])
    cluster.apply(make_pod("stuck"))
    with pytest.raises(PluginError, match=f"default/stuck.*{plugin.name}"):
        cluster.run(SECOND)


class EvictsAnyone:
    name = "EvictsAnyone"

    def post_filter(self, cycle, pod, helper):
        victims = tuple(other for other in cycle.running if other.pod.spec.node_name)
        return PostFilterResult(nominated_node="n0", victims=victims)


@pytest.mark.slow
def test_endless_mutual_preemption_names_the_pod_and_plugin():
    cluster = Cluster(1, plugins=[EvictsAnyone])
    cluster.apply(make_pod("ping", cpu=4))
    cluster.run(SECOND)

    def submit_rival(old, new):
        if new.spec.node_name and not old.spec.node_name:
            cluster.submit(make_pod("ping" if new.name == "pong" else "pong", cpu=4))

    cluster.client.informer(Pod, on_update=submit_rival)
    cluster.apply(make_pod("pong", cpu=4))
    with pytest.raises(PluginError, match=r"default/p[io]ng.*EvictsAnyone"):
        cluster.run(2 * SECOND)


@pytest.mark.slow
def test_a_burst_of_replicas_is_no_stall():
    cluster = Cluster(12)
    cluster.apply([make_pod(f"p{i}", cpu="1m", annotations={"ksched.dev/job": "web"}) for i in range(1100)])
    cluster.run(0)
    assert sum(decision.node is not None for decision in cluster.decisions) == 1100


@pytest.mark.parametrize("ends_ms", range(4880, 5060, 20))
@pytest.mark.slow
def test_an_event_during_the_attempt_does_not_repeat_a_preemption(tmp_path, ends_ms):
    pods = [
        {"cpu_milli": 3e3, "run_us": 100 * S, "priority": 0},
        {"t_submit": S, "run_us": (ends_ms - 1000) * 1000, "priority": 0},
        {"cpu_milli": 3e3, "t_submit": 5 * S, "priority": 9},
    ]
    make_trace(tmp_path, pods, [{"cpu_milli": 4e3}])
    cluster = {"apiserver": {"request": "20ms", "response": "20ms"}, "scheduler": {"decision": "40ms"}}
    output = run_one(tmp_path, {"mode": "timestamp", "expand": "pods", "decisions": "counted"}, cluster=cluster)
    assert [victims for (victims,) in columns(output, "decisions", "victims") if victims] == [["default/w0"]]
    assert dict(columns(output, "pods", "workload", "t_scheduled_us"))["w2"] < 6 * S
