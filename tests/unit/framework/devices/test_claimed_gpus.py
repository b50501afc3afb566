"""Plugins see the GPUs that DRA drivers offer, and are warned of those that they cannot see."""

from __future__ import annotations

import random

import pytest
import yaml

from ksched.objects import GpuRequest, Node, Pod
from ksched.objects.apis.devices import ResourceClaim, ResourceSlice
from ksched.tables import NodeView, PodView
from ksched.testing import Cluster, make_node, make_pod
from tests import dra_gpus as dra

pytest.importorskip("cel")
pytestmark = pytest.mark.slow


class Reader:
    name = "Reader"

    def pre_filter(self, cycle, pod):
        cycle.cluster.devices.count  # noqa: B018


def cluster_with(*manifests, nodes=("a", "b"), plugins=(Reader, "GpuShare"), **options) -> Cluster:
    cluster = Cluster([make_node(name, cpu=64) for name in nodes], plugins=plugins, **options)
    apply(cluster, *manifests)
    return cluster


def apply(cluster: Cluster, *manifests) -> None:
    cluster.apply(yaml.safe_dump_all(manifests))
    cluster.run(cluster.kernel.now + 20 * 10**9)


def devices(cluster: Cluster):
    table = cluster.scheduler.cache.table
    table.claims.refresh()
    return NodeView(table).devices


def gpu_of(cluster: Cluster, name: str) -> GpuRequest | None:
    return next(placed.pod.gpu for _, placed in cluster.scheduler.cache.table.pods() if placed.pod.name == name)


def delete(cluster: Cluster, kind: type, name: str) -> None:
    cluster.client.delete(kind, "default" if kind.NAMESPACED else None, name)
    cluster.run(cluster.kernel.now + 60 * 10**9)


@pytest.mark.parametrize("driver", dra.MODELS)
def test_each_driver_s_gpus_are_shown_and_taken(driver, capsys):
    offered = (dra.device_class(driver), dra.gpu_slice("a", 1, driver), dra.gpu_slice("b", 4, driver))
    cluster = cluster_with(*offered, dra.template("two", 2, driver), dra.claiming_pod("train", template="two"))
    shown = devices(cluster)
    assert shown.count.tolist() == [1, 4]
    assert shown.model.tolist() == [dra.MODELS[driver]] * 2
    assert shown.memory.tolist() == [40 << 30] * 2
    assert shown.free.tolist() == [[1000, -1, -1, -1], [0, 0, 1000, 1000]]
    assert gpu_of(cluster, "train") == GpuRequest(2, 1000)
    assert not cluster.pods()["default/train"].metadata.annotations
    delete(cluster, Pod, "train")
    assert devices(cluster).wholly_free.tolist() == [1, 4]
    assert capsys.readouterr().err == ""


@pytest.mark.parametrize("plugins", [("GpuShare",), ("GpuShare", "Fifo")])
def test_pods_that_share_a_claim_hold_its_gpu_once(plugins):
    pods = [dra.claiming_pod(name, claim="shared") for name in "xvw"]
    cluster = cluster_with(dra.device_class(), dra.gpu_slice("a", 1), dra.claim("shared"), *pods, plugins=plugins)
    assert [pod.spec.node_name for pod in cluster.pods().values()] == ["a"] * 3
    delete(cluster, Pod, "x")
    assert devices(cluster).free[0, 0] == 0


class Witness:
    name = "Witness"

    def __init__(self):
        self.demand = None
        self.ended = []

    def pre_filter(self, cycle, pod):
        if pod.name == "web":
            self.demand = cycle.queue.gpu_milli.tolist()

    def pod_ended(self, pod, node_name, phase):
        self.ended.append(pod.gpu)


def witness(cluster: Cluster) -> Witness:
    return cluster.scheduler.frameworks["default-scheduler"].plugins["Witness"]


@pytest.mark.parametrize("job_policies", [(), ("Fifo",)])
@pytest.mark.parametrize("source", ["claim", "late claim", "template"])
def test_a_waiting_pod_keeps_the_gpus_of_its_claim(source, job_policies):
    pod = dra.claiming_pod("train", **{source.split()[-1]: "two"})
    cluster = cluster_with(dra.device_class(), dra.gpu_slice("a", 1), plugins=(Witness, *job_policies))
    if source == "late claim":
        pod["spec"]["schedulingGates"] = [{"name": "example.com/later"}]  # so that no attempt shows its GPUs
        apply(cluster, pod)
        apply(cluster, dra.claim("two", 2))
    else:
        apply(cluster, dra.claim("two", 2), dra.template("two", 2), pod)
    cluster.apply(make_pod("web", cpu=1, priority=1))
    cluster.until("web is Running")
    assert witness(cluster).demand == [2000]


def test_a_pod_that_ends_shows_the_gpus_that_it_had():
    pod = dra.claiming_pod("train", template="two", restartPolicy="Never")
    pod["metadata"]["annotations"] = {"ksched.dev/containers": "{c: {run: 5s}}"}
    cluster = cluster_with(dra.device_class(), dra.gpu_slice("a", 2), dra.template("two", 2), pod, plugins=[Witness])
    assert witness(cluster).ended == [GpuRequest(2, 1000)]


def test_a_share_is_the_largest_part_of_a_capacity():
    shared = dra.gpu("gpu-0", allowMultipleAllocations=True)
    quarter = dra.template("quarter", capacity={"requests": {"memory": "10Gi"}})
    pods = [dra.claiming_pod(name, template="quarter") for name in "xvw"]
    cluster = cluster_with(dra.device_class(), dra.gpu_slice("a", [shared]), quarter, *pods)
    assert {gpu_of(cluster, name) for name in "xvw"} == {GpuRequest(1, 250)}
    assert devices(cluster).free[0, 0] == 250


def test_a_mig_instance_takes_its_gpu_and_is_warned_of(capsys):
    def consuming(amount):
        return [{"counterSet": "gpu-0", "counters": {"memory": {"value": amount}}}]

    mig = {"name": "mig-0", "attributes": {"type": {"string": "mig"}}, "consumesCounters": consuming("5Gi")}
    parts = dra.gpu_slice("a", [dra.gpu("gpu-0", consumesCounters=consuming("40Gi")), mig, dra.gpu("gpu-1")])
    counters = dra.gpu_slice("a", []) | {"metadata": {"name": "counters"}}
    counters["spec"]["sharedCounters"] = [{"name": "gpu-0", "counters": {"memory": {"value": "40Gi"}}}]
    for one in (parts, counters):
        one["spec"]["pool"]["resourceSliceCount"] = 2
    of_migs = dra.device_class(name="mig.nvidia.com", of_type="mig")
    small = dra.template("small", 1, "mig.nvidia.com")
    cluster = cluster_with(of_migs, parts, counters, small, dra.claiming_pod("x", template="small"))
    assert gpu_of(cluster, "x") is None
    assert devices(cluster).free[0].tolist() == [0, 1000]
    warnings = capsys.readouterr().err
    assert "nodes.devices leaves out the DRA devices of gpu.nvidia.com of type mig (Reader.pre_filter" in warnings
    assert "pod.gpu leaves out a claim of mig.nvidia.com" in warnings


@pytest.mark.parametrize(("driver", "is_warned"), [("gpu.example.com", True), ("nic.example.com", False)])
def test_another_driver_of_gpus_is_warned_of(driver, is_warned, capsys):
    offered = (dra.device_class(driver), dra.gpu_slice("a", 2, driver), dra.template("one", 1, driver))
    cluster = cluster_with(*offered, dra.claiming_pod("x", template="one"))
    assert gpu_of(cluster, "x") is None
    assert devices(cluster).count.tolist() == [0, 0]
    assert (driver in capsys.readouterr().err) == is_warned


@pytest.mark.parametrize("plugins", [(Reader,), ()])
def test_an_unknown_gpu_resource_is_warned_of_if_a_plugin_reads_devices(plugins, capsys):
    node = make_node("a").to_dict()
    node["status"]["allocatable"] = node["status"]["capacity"] = {"pods": "9", "gpu.intel.com/i915": "2"}
    pod = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "x"}}
    cluster_with(node, pod | {"spec": {"containers": [{"name": "c", "image": "x"}]}}, nodes=(), plugins=plugins)
    assert ("leave out the resource gpu.intel.com/i915" in capsys.readouterr().err) == bool(plugins)


def test_an_extended_resource_that_devices_serve_is_counted_once():
    serving = dra.device_class()
    serving["spec"]["extendedResourceName"] = "nvidia.com/gpu"
    container = {"name": "c", "image": "x", "resources": {"limits": {"nvidia.com/gpu": "1"}}}
    pod = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "x"}, "spec": {"containers": [container]}}
    cluster = cluster_with(serving, dra.gpu_slice("b", 2), pod, options={"kubernetes": "1.36"})
    assert devices(cluster).free[1].tolist() == [0, 1000]


class LargestFirst:
    name = "LargestFirst"

    def plan_jobs(self, plan, jobs, nodes):
        plan.fill((-jobs.gpus).argsort(kind="stable"))


def test_a_job_policy_orders_by_claimed_gpus_and_starts_a_job_when_they_are_released():
    sizes = [dra.template(f"t{count}", count) for count in (1, 2)]
    first = dra.claiming_pod("first", template="t2")
    cluster = cluster_with(dra.device_class(), dra.gpu_slice("a", 2), *sizes, first, plugins=[LargestFirst])
    apply(cluster, dra.claiming_pod("small", template="t1"), dra.claiming_pod("large", template="t2"))
    delete(cluster, Pod, "first")
    assert {pod.name: pod.spec.node_name for pod in cluster.pods().values()} == {"small": None, "large": "a"}


@pytest.mark.parametrize("seed", range(3))
def test_the_table_equals_the_slices_and_claims_after_any_change(seed):
    choose = random.Random(seed)
    names = list("abcd")
    cluster = cluster_with(dra.device_class(), *(dra.template(f"t{n}", n) for n in (1, 2)), nodes=names)
    for step in range(40):
        node = choose.choice(names)
        pods = [pod.name for pod in cluster.pods().values()]
        action = choose.randrange(6)
        if action == 0 and node in cluster.objects(Node):
            delete(cluster, Node, node)
        elif action == 1 and pods:
            delete(cluster, Pod, choose.choice(pods))
        elif action in (2, 3):
            apply(
                cluster, make_node(node, cpu=64).to_dict(), dra.gpu_slice(node, choose.randint(1, 4), generation=step)
            )
        else:
            apply(cluster, dra.claiming_pod(f"p{step}", template=choose.choice(["t1", "t2"])))

        claims = [claim.status.allocation for claim in cluster.objects(ResourceClaim).values()]
        taken = {(one.pool, one.device) for claim in filter(None, claims) for one in claim.devices.results}
        slices = sorted(cluster.objects(ResourceSlice).values(), key=lambda one: one.spec.pool.generation)
        latest = {one.spec.node_name: one.spec.devices for one in slices}
        free = devices(cluster).free.tolist()
        for name, row in zip(cluster.scheduler.cache.table.node_names, free, strict=True):
            expected = [0 if (name, device.name) in taken else 1000 for device in latest.get(name, ())]
            assert [milli for milli in row if milli >= 0] == expected


def test_an_assumed_allocation_stays_visible_when_the_watch_delivers_an_older_claim():
    seen = []

    class Counting:
        name = "Counting"

        def pre_filter(self, cycle, pod):
            seen.append(cycle.cluster.devices.wholly_free.tolist())

    offered = (dra.device_class(), dra.gpu_slice("a", 2), dra.claim("first"), dra.claim("second"))
    cluster = cluster_with(*offered, nodes=["a"], plugins=[Counting])
    (framework,) = cluster.scheduler.frameworks.values()
    first, second = (PodView(Pod.model_validate(dra.claiming_pod(name, claim=name))) for name in ("first", "second"))
    cycle = framework.new_cycle(first)
    assert framework.reserve(cycle, first, framework.schedule(first, cycle).node) is None
    framework.objects.put(cluster.objects(ResourceClaim)["default/first"].replaced())
    framework.schedule(second)
    assert seen == [[2], [1]]
