"""Gangs, quotas, job orders, topology, autoscalers and several schedulers work together or are refused."""

from __future__ import annotations

from collections import defaultdict

import numpy as np
import pytest

from ksched.errors import InputError
from ksched.experiments import load_experiment
from ksched.experiments.plan import make_plan
from ksched.objects import Pod, PodSchedulingGroup, WorkloadReference
from ksched.objects.apis.pod_groups import gang_of, workload_of
from ksched.runs.policies import PolicyFragment
from ksched.runs.policies.expansion import scheduler_source
from ksched.sim import SECOND
from ksched.testing import Cluster, make_pod
from tests.unit.experiments.small import S, columns, experiment_file, make_trace, run_one


def quotas(**cpus):
    queues = {
        name: {
            "cohort": "all",
            "preemption": {"reclaimWithinCohort": "Any"},
            "resourceGroups": [{"flavors": [{"resources": [{"name": "cpu", "nominalQuota": cpu}]}]}],
        }
        for name, cpu in cpus.items()
    }
    return {"quotaCheckStrategy": "IgnoreUndeclared", "clusterQueues": queues}


def policy(*names, **args):
    return {"filter": [*names, *args], "args": args}


class Scenario:
    """A cluster with one node of 4 CPUs, to which pods are submitted as a trace would."""

    def __init__(self, folder, fragment, kubernetes="1.36", **options):
        source = scheduler_source(PolicyFragment(**fragment), folder, where="test", kubernetes=kubernetes)
        self.cluster = Cluster(1, profile=source.load(), options={"kubernetes": kubernetes, **options})
        self.groups = kubernetes if "GangScheduling" in fragment["filter"] else None

    def submit(self, job, indices=(0,), *, least=1, cpu=1, queue="a", run="1h", suffix=""):
        annotations, spec = {"ksched.dev/workload": job}, {"restart_policy": "Never"}
        if least > 1:
            annotations |= {"ksched.dev/gang": job, "ksched.dev/gang-min": str(least)}
            if self.groups == "1.35":
                self.cluster.apply(workload_of(job, "pods", least))
                spec["workload_ref"] = WorkloadReference(name=job, pod_group="pods")
            elif self.groups:
                self.cluster.apply(gang_of(job, least))
                spec["scheduling_group"] = PodSchedulingGroup(pod_group_name=job)
        annotations["ksched.dev/containers"] = f"{{{make_pod().spec.containers[0].name}: {{run: {run}}}}}"
        for index in indices:
            own = annotations | {"batch.kubernetes.io/job-completion-index": str(index)}
            pod = make_pod(f"{job}{index}{suffix}", cpu=cpu, labels={"ksched.dev/queue": queue}, annotations=own)
            self.cluster.submit(pod.replaced(spec=pod.spec.replaced(**spec)))
        return self.running()

    def delete(self, *names):
        for name in names:
            self.cluster.client.delete(Pod, "default", name)
        return self.running()

    def running(self):
        """Let 20 seconds pass and return the names of the running pods."""
        self.cluster.run(self.cluster.kernel.now + 20 * SECOND)
        return {pod.name for pod in self.cluster.pods().values() if pod.status.phase == "Running"}


@pytest.fixture(params=[("Coscheduling", "1.36"), ("GangScheduling", "1.35"), ("GangScheduling", "1.36")], ids="-".join)
def with_gangs(request, tmp_path):
    plugin, kubernetes = request.param
    return lambda **args: Scenario(tmp_path, policy(plugin, **args), kubernetes)


@pytest.fixture(
    params=[{}, {"Kueue": quotas(a=16)}, {"Backfill": {}}, {"Fifo": {"headOfLine": True, "preempt": True}}], ids="".join
)
def gangs(request, with_gangs):
    return with_gangs(**request.param)


def test_replacements_start_together_without_the_members_that_succeeded(gangs):
    gangs.submit("g", [0], least=3, run="5s")
    assert gangs.submit("g", [1, 2], least=3) == {"g1", "g2"}
    gangs.delete("g0", "g1", "g2")
    assert gangs.submit("g", [1], least=3, suffix="r") == set()
    assert gangs.submit("g", [2], least=3, suffix="r") == {"g1r", "g2r"}


def test_the_last_member_of_a_large_gang_starts_after_the_others_succeeded(gangs):
    first = gangs.submit("g", range(3), least=2, cpu=2, run="25s")
    assert len(first) == 2
    assert gangs.running() == {"g0", "g1", "g2"} - first


def test_deleted_pending_members_are_forgotten(gangs):
    gangs.submit("busy", cpu=4)
    gangs.submit("g", range(3), least=2)
    gangs.delete("g0")
    assert gangs.delete("busy0") == {"g1", "g2"}


def test_a_gang_reclaims_quota_in_a_full_cluster(with_gangs):
    scenario = with_gangs(Kueue=quotas(a=2, b=2))
    assert len(scenario.submit("borrower", range(4), least=4)) == 4
    assert scenario.submit("g", range(2), least=2, queue="b") == {"g0", "g1"}


def test_a_gang_blocks_the_line(with_gangs):
    scenario = with_gangs(Fifo={"headOfLine": True})
    scenario.submit("busy", cpu=3)
    scenario.submit("g", range(2), least=2, cpu=2)
    assert scenario.submit("small") == {"busy0"}
    assert scenario.delete("g0", "g1") == {"busy0", "small0"}


def test_a_job_without_quota_does_not_block_the_line(with_gangs):
    scenario = with_gangs(Fifo={"headOfLine": True}, Kueue=quotas(a=3))
    scenario.submit("busy", cpu=2)
    scenario.submit("g", range(3), least=3)
    assert scenario.submit("small") == {"busy0", "small0"}
    assert scenario.delete("busy0", "small0") == {"g0", "g1", "g2"}


def test_backfill_keeps_no_capacity_for_a_gang_without_quota(with_gangs):
    scenario = with_gangs(Backfill={}, Kueue=quotas(a=3))
    scenario.submit("g", range(4), least=4)
    assert scenario.submit("small") == {"small0"}


@pytest.mark.slow
def test_backfill_stops_keeping_capacity_for_a_gang_larger_than_any_rack(tmp_path):
    make_trace(tmp_path, gang(0, 4) + gang(1, 2, t_submit=S), RACKS, gangs=True)
    chosen = policy("GangScheduling", "Backfill", TopologyPlacementGenerator={"topologyKey": "rack"})
    output = run_one(tmp_path, {"mode": "timestamp", "estimates": "run-time"}, policy=chosen)
    starts = dict(columns(output, "pods", "workload", "t_scheduled_us"))
    assert starts["w0"] is None
    assert starts["w1"] < 60 * S


def test_reclaimed_quota_goes_to_the_preemptor_although_an_older_job_waits(tmp_path):
    scenario = Scenario(tmp_path, policy(Kueue=quotas(a=2, b=2)))
    for job, queue, cpu in (("own", "a", 1), ("base", "b", 2), ("extra", "b", 1), ("next", "b", 1), ("wide", "a", 2)):
        scenario.submit(job, queue=queue, cpu=cpu)
    assert scenario.submit("narrow") == {"own0", "base0", "narrow0"}


def test_quota_goes_to_the_older_job_after_earlier_ones_have_ended(tmp_path):
    scenario = Scenario(tmp_path, policy(Kueue=quotas(a=3)))
    for job, cpu in (("x", 1), ("y", 1), ("z", 1), ("older", 3)):
        scenario.submit(job, cpu=cpu)
    scenario.delete("x0", "y0")
    scenario.submit("newer", cpu=3)
    assert scenario.delete("z0") == {"older0"}


def test_jobs_do_not_displace_each_other_for_ever(tmp_path):
    """By age ``wide`` displaces ``narrow``; by share ``rival`` displaces ``wide``, and ``narrow`` ``rival``."""
    args = quotas(a=0, b=0, lender=4) | {"fairSharing": {}}
    args["clusterQueues"]["a"]["preemption"]["withinClusterQueue"] = "LowerOrNewerEqualPriority"
    scenario = Scenario(tmp_path, policy(Kueue=args))
    scenario.submit("busy", cpu=4, queue="")  # needs no quota, and keeps the others pending
    for job, queue, cpu in (("wide", "a", 4), ("narrow", "a", 2), ("rival", "b", 3)):
        scenario.submit(job, queue=queue, cpu=cpu)
    assert len(scenario.delete("busy0")) == 1


class RejectsGangs:
    name = "RejectsGangs"

    def filter(self, cycle, pod, nodes):
        return np.full(len(nodes), pod.gang is None)


@pytest.mark.parametrize("plugin", ["Coscheduling", "GangScheduling"])
@pytest.mark.slow
def test_nothing_is_preempted_for_a_gang_that_a_filter_rejects(tmp_path, plugin):
    make_trace(
        tmp_path, [{"cpu_milli": 2e3, "run_us": 99 * S}, *gang(1, 2, t_submit=S)], [{"cpu_milli": 2e3}], gangs=True
    )
    chosen = policy(plugin, "ShortestRemainingTime", f"{__name__}:RejectsGangs")
    output = run_one(tmp_path, {"mode": "timestamp", "estimates": "run-time"}, policy=chosen)
    assert ("preempted",) not in columns(output, "pods", "outcome")


def test_deleting_a_pending_pod_frees_its_quota(tmp_path):
    scenario = Scenario(tmp_path, policy(Kueue=quotas(a=5)))
    scenario.submit("huge", cpu=5)
    assert scenario.submit("small") == set()
    assert scenario.delete("huge0") == {"small0"}


@pytest.mark.parametrize("scaler", ["cluster-autoscaler", "karpenter"])
@pytest.mark.parametrize("plugin", ["Coscheduling", "GangScheduling"])
@pytest.mark.slow
def test_an_autoscaler_adds_nodes_for_a_gang(tmp_path, scaler, plugin):
    make_trace(tmp_path, gang(0, 3), gangs=True)
    scaling = {"groups": {"g": {"like": "n0", "max": 5, "start_up": "20s"}}, "scaler": {"kind": scaler}}
    output = run_one(tmp_path, {"mode": "timestamp"}, policy=policy(plugin), cluster={"autoscaling": scaling})
    assert len({node for (node,) in columns(output, "pods", "node")} - {None}) == 3


def gang(workload, size, **pod):
    return [{"workload_id": workload, "index": index, **pod} for index in range(size)]


RACKS = [{"rack": rack, "zone": rack} for rack in "abab"]


@pytest.mark.parametrize("order", ["ShortestRemainingTime", "LeastAttainedService"])
@pytest.mark.parametrize("key", [None, "rack"])
@pytest.mark.parametrize(("long_gangs", "evicted"), [(1, 0), (2, 2)])
@pytest.mark.slow
def test_a_pod_group_preempts_one_whole_gang_if_it_has_to(tmp_path, order, key, long_gangs, evicted):
    long = [pod for job in range(long_gangs) for pod in gang(job, 2, run_us=3000 * S)]
    make_trace(tmp_path, long + gang(9, 2, t_submit=2000 * S), RACKS, gangs=True)
    chosen = policy("GangScheduling", order, TopologyPlacementGenerator={"topologyKey": key})
    output = run_one(tmp_path, {"mode": "timestamp", "estimates": "run-time"}, policy=chosen)
    assert dict(columns(output, "pods", "workload", "t_scheduled_us"))["w9"] <= 2002 * S
    assert columns(output, "pods", "outcome").count(("preempted",)) == evicted


@pytest.mark.parametrize("key", ["rack", "zone", "ksched.dev/rack"])
@pytest.mark.slow
def test_the_topology_key_is_a_column_or_a_label(tmp_path, key):
    make_trace(tmp_path, gang(0, 2) + gang(1, 2), RACKS, gangs=True)
    chosen = policy("GangScheduling", TopologyPlacementGenerator={"topologyKey": key})
    output = run_one(tmp_path, {"mode": "timestamp"}, policy=chosen)
    nodes = defaultdict(list)
    for workload, node in columns(output, "pods", "workload", "node"):
        nodes[workload].append(node)
    assert sorted(map(sorted, nodes.values())) == [["n0", "n2"], ["n1", "n3"]]
    assert not output.warnings


SCALED = {"autoscaling": {"groups": {"g": {"like": "n0", "max": 2}}, "scaler": {"kind": "karpenter"}}}
TWO = {"scheduler": {"instances": 2}}


@pytest.mark.parametrize(
    ("chosen", "cluster", "named"),
    [
        (policy("GangScheduling", TopologyPlacementGenerator={"topologyKey": "rak"}), {}, "'rak'"),
        (policy("GangScheduling", TopologyPlacementGenerator={"topologyKey": "platform"}), {}, "'platform'"),
        (policy(TopologyPlacementGenerator={"topologyKey": "rack"}), {}, "GangScheduling"),
        (policy("GangScheduling", TopologyPlacementGenerator={"topologyKey": "rack"}), SCALED, "autoscaler"),
        (policy(Kueue=quotas(a=1)), TWO, "Kueue"),
        (policy(Fifo={"headOfLine": True}), TWO, "Fifo"),
        *((policy(name), TWO, name) for name in ("DominantResourceFairness", "FairShare", "LeastAttainedService")),
        ({"place": "Backfill"}, TWO, "Backfill"),
    ],
)
def test_what_cannot_work_is_refused_before_the_run(tmp_path, chosen, cluster, named):
    make_trace(tmp_path, gang(0, 2), RACKS, gangs=True)
    with pytest.raises(InputError, match=named):
        make_plan(load_experiment(experiment_file(tmp_path, policy=chosen, cluster=cluster)))


def test_several_schedulers_may_order_their_queues_but_not_grant_quota(tmp_path):
    assert len(Scenario(tmp_path, policy("Fifo", "Coscheduling"), **TWO).submit("g", range(4), least=4)) == 4
    with pytest.raises(InputError, match="Kueue"):
        Scenario(tmp_path, policy(Kueue=quotas(a=1)), **TWO)
