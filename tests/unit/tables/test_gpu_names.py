"""Plugins read whole GPUs as ``gpu`` or ``nvidia.com/gpu``, under whichever name the input has them."""

import numpy as np
import pandas as pd
import pytest

import ksched
from ksched.errors import KschedError
from ksched.objects.gpu import GPU_MILLI
from ksched.runs.policies import ANY_CLUSTER, complete
from ksched.runs.policies.reading import read_policy
from ksched.tables import NodeView, PodView
from ksched.tables.known_names import KnownNames
from ksched.tables.loaded_nodes import ExpectedNodes
from ksched.testing import ask, make_node, make_pod, make_table
from ksched_plugins.descheduler.utilization import Utilization
from ksched_plugins.kubernetes.node_resources_balanced_allocation import NodeResourcesBalancedAllocation
from ksched_plugins.kubernetes.node_resources_fit import NodeResourcesFit
from ksched_plugins.packing.node_resources_allocatable import NodeResourcesAllocatable
from tests.unit.live.harness import in_loop, live

NVIDIA = "nvidia.com/gpu"
AMD = "amd.com/gpu"
NAMES = ("gpu", NVIDIA)
JOBS = pd.DataFrame({"submit": [0, 10, 20], "run": 900, "cpu": 1, "gpu": [1, 1, 4]})
NODES = pd.DataFrame({"name": ["a", "b"], "cpu": 32, "gpu": 4})


def gpu_node(name, resource, count):
    return make_node(name, resources={resource: count * (1000 if resource == GPU_MILLI else 1)})


def gpu_pod(name, resource, count):
    amounts = {resource: int(count * (1000 if resource == GPU_MILLI else 1))}
    return make_pod(name, requests=amounts, limits=amounts)


@pytest.mark.parametrize(
    ("written", "read"), [(GPU_MILLI, "gpu"), (GPU_MILLI, NVIDIA), (NVIDIA, "gpu"), (NVIDIA, NVIDIA), (AMD, "gpu")]
)
def test_accessors_count_devices(written, read):
    table = make_table([gpu_node("a", written, 8), make_node("b")], [(gpu_pod("old", written, 3), "a")])
    nodes = NodeView(table)
    pod = PodView(gpu_pod("new", written, 2))
    assert (pod.request(read), pod.limit(read)) == (2, 2)
    assert nodes.allocatable(read).tolist() == nodes.allocatable_of(("cpu", read))[1].tolist() == [8, 0]
    assert nodes.requested(read).tolist() == nodes.requested_of(("cpu", read))[1].tolist() == [3, 0]
    assert nodes.free(read).tolist() == nodes.free_of(("cpu", read))[1].tolist() == [5, 0]
    assert nodes.limits(read).tolist() == [3, 0]
    assert nodes.declares(read).tolist() == [True, False]
    assert ExpectedNodes(nodes, pod).free(read)[0] == 3
    assert KnownNames(table).has("resource", read)


@pytest.mark.parametrize("name", NAMES)
def test_a_share_takes_a_whole_device(name):
    share = gpu_pod("share", GPU_MILLI, 0.25)
    nodes = NodeView(make_table([gpu_node("a", GPU_MILLI, 2)], [(share, "a")]))
    assert (PodView(share).request(name), nodes.requested(name)[0], nodes.free(name)[0]) == (1, 1, 1)


def test_the_name_of_a_vendor_leaves_out_other_vendors():
    table = make_table([gpu_node("a", AMD, 2)])
    assert NodeView(table).free(NVIDIA).tolist() == [0]
    assert PodView(gpu_pod("p", AMD, 1)).request(NVIDIA) == 0
    assert not KnownNames(table).has("resource", NVIDIA)


def fit_args(*names):
    return {"scoringStrategy": {"type": "MostAllocated", "resources": [{"name": name} for name in names]}}


UPSTREAM_SCORES = {
    NodeResourcesFit: fit_args("cpu", NVIDIA),
    NodeResourcesBalancedAllocation: {"resources": [{"name": "cpu"}, {"name": NVIDIA}]},
    NodeResourcesAllocatable: {"resources": [{"name": NVIDIA, "weight": 1}]},
}


@pytest.mark.parametrize("plugin", UPSTREAM_SCORES)
@pytest.mark.parametrize(
    ("offered", "wanted", "counts_gpus"),
    [(NVIDIA, NVIDIA, True), (GPU_MILLI, GPU_MILLI, False), (GPU_MILLI, NVIDIA, False)],
)
def test_an_upstream_score_counts_only_the_resource_that_it_names(plugin, offered, wanted, counts_gpus):
    nodes = [gpu_node("small", offered, 2), gpu_node("large", offered, 8)]  # they differ only in their GPUs
    scorer = plugin(plugin.Args.model_validate(UPSTREAM_SCORES[plugin]))
    pod = make_pod("new", requests={"cpu": 1, wanted: 2000 if wanted == GPU_MILLI else 2})
    small, large = ask(scorer, pod, nodes).raw.values()
    assert (small != large) == counts_gpus


@pytest.mark.parametrize(("written", "percent"), [(NVIDIA, 75), (GPU_MILLI, 0)])
def test_the_descheduler_counts_only_the_resource_that_it_names(written, percent):
    table = make_table([gpu_node("a", written, 4)], [(gpu_pod("old", written, 3), "a")])
    utilization = Utilization(NodeView(table), {NVIDIA: 50})
    assert utilization.percent[0].tolist() == [percent]
    assert utilization.used[0].tolist() == [4 * percent / 100]


def packing(resource):
    class Packing:
        name = "Packing"

        def score(self, cycle, pod, nodes):
            return 25 * (4 - nodes.free(resource) + pod.request(resource)).clip(max=4)

    return Packing


def evaluate(policy, **keys):
    return ksched.evaluate({"mine": policy}, JOBS, nodes=NODES, defaults="fixed", jobs=1, progress=False, **keys)


@pytest.mark.slow
@pytest.mark.parametrize(("name", "gpus"), [("gpu", "resource"), (NVIDIA, "resource"), ("gpu", "claims")])
def test_a_score_packs_the_gpus_of_a_table(name, gpus):
    result = evaluate(packing(name), replay={"gpus": gpus})
    first, second, large = result.table("pods").sort_values("t_create_us")["node"]
    assert first == second != large
    assert result.table("jobs")["wait_s"].max() < 1


@pytest.mark.slow
@pytest.mark.parametrize("name", NAMES)
def test_an_upstream_score_is_told_the_name_of_a_tables_gpus(name):
    with pytest.raises(KschedError, match=f'write "{GPU_MILLI}"'):
        evaluate({"args": {"NodeResourcesFit": fit_args(name)}})


@pytest.mark.slow
@pytest.mark.parametrize("name", NAMES)
def test_a_job_policy_counts_devices(name):
    class OnlyLarge:
        name = "OnlyLarge"
        resource = ""

        def plan_jobs(self, plan, jobs, nodes):
            is_large = jobs.request(self.resource) == 4
            plan.reject(~is_large)
            plan.fill(np.flatnonzero(is_large))

    OnlyLarge.resource = name
    pods = evaluate(OnlyLarge).table("pods")
    assert pods.loc[pods["node"].notna(), "gpu_count"].tolist() == [4]


@pytest.mark.slow
@in_loop
async def test_a_request_fits_only_a_node_with_that_very_resource():
    async with live(0) as cluster:
        await cluster.create(gpu_node("thousandths", GPU_MILLI, 4))
        await cluster.schedule()
        await cluster.create(gpu_pod("whole", NVIDIA, 1))
        reason, message = await cluster.reason("whole")
    assert reason == "Unschedulable"
    assert f"Insufficient {NVIDIA}" in message


FEWEST_FREE = """
class FewestFree:
    name = "FewestFree"

    def filter(self, cycle, pod, nodes):
        return nodes.free("{0}") == pod.request("{0}")
"""


@pytest.mark.slow
@pytest.mark.parametrize(("written", "read"), [(NVIDIA, "gpu"), (GPU_MILLI, NVIDIA)])
@in_loop
async def test_the_live_scheduler_counts_devices(tmp_path, written, read):
    (tmp_path / "fewest.py").write_text(FEWEST_FREE.format(read))
    configuration = complete(read_policy(str(tmp_path / "fewest.py")), ANY_CLUSTER, None).load_scheduler()
    async with live(0) as cluster:
        for count in (2, 3, 8):
            await cluster.create(gpu_node(f"has-{count}", written, count))
        await cluster.schedule(configuration=configuration)
        await cluster.create(gpu_pod("three", written, 3))
        await cluster.says("has-3")
        assert (await cluster.pod("three"))["spec"]["nodeName"] == "has-3"
        assert not [text for text in cluster.warnings if read in text]
