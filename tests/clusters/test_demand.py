"""What a dump's pods need beyond the requests in their specs, and what a drain reads of them."""

from __future__ import annotations

import json
import sys
from collections import Counter

import pytest

import ksched
from ksched.errors import InputError
from ksched.objects import pod_requests
from ksched.sizing.pools.cluster import SizedCluster
from ksched.traces import write_trace
from ksched.traces.kubernetes.recorded import unmodelled_constraints
from ksched.traces.replaying.replay import snapshot_pods
from tests.clusters.dumps import HOST, Dump, container
from tests.clusters.test_dump_files import printed, small


def with_gpus():
    """Build four nodes with 8 GPUs, on which six pods claim 4 each, beside nodes without devices."""
    dump = small()
    nodes = dump.pool("gpu", 4)
    dump.devices(nodes)
    dump.claiming("llm", nodes + nodes[:2], 4)
    return dump


def answer(dump, folder, **options):
    return ksched.capacity(["default"], dump.write(folder), progress=False, **options).answers["default"]


def stored(dump, folder):
    write_trace(ksched.load_trace(dump.write(folder)), folder / "trace")
    return ksched.load_trace(folder / "trace")


@pytest.mark.slow
@pytest.mark.parametrize("drain", [False, True])
@pytest.mark.parametrize(("pending", "survive", "needed"), [(0, None, 3), (5, None, 6), (2, "node", 5)])
def test_a_pool_has_the_nodes_that_its_claims_need(tmp_path, drain, pending, survive, needed):
    dump = with_gpus()
    if pending:
        dump.claiming("llm2", [None] * pending, 4)
    sized = answer(dump, tmp_path, drain=drain, survive=survive)
    assert sized.value == sized.pools["gpu"].needed == sized.lower_bound == needed
    assert max(Counter(node for pod, node in sized.placement.items() if "llm" in pod).values()) == 2
    assert not sized.unsaved


@pytest.mark.slow
@pytest.mark.parametrize("drain", [False, True])
@pytest.mark.parametrize(("survive", "needed"), [(None, 2), ("node", 3)])
def test_pods_that_share_a_claim_stay_together(tmp_path, drain, survive, needed):
    dump = Dump()
    nodes = dump.pool("gpu", 4)
    dump.devices(nodes)
    for name, node in zip("abcd", nodes, strict=True):
        dump.claiming(name, [node] * 3, 4, shared=True)
    sized = answer(dump, tmp_path, drain=drain, survive=survive)
    # In a drain, the first pod takes the claim to any node, and nothing guarantees that the others fit there.
    assert sized.value == (4 if drain else needed)
    assert len({(pod.partition("-")[0], node) for pod, node in sized.placement.items()}) == 4
    assert not sized.unsaved


@pytest.mark.slow
def test_nodes_whose_devices_a_selector_tells_apart_are_separate_pools(tmp_path):
    dump = Dump()
    nodes = dump.pool("gpu", 4)
    dump.devices(nodes[:2], model="t4")
    dump.devices(nodes[2:], model="h100")
    dump.claiming("llm", [*nodes[2:], None], 8, model="h100")
    assert [pool.needed for pool in answer(dump, tmp_path).pools.values()] == [0, 3]


@pytest.mark.slow
def test_a_replay_allocates_devices_and_ignores_autoscalers(tmp_path):
    dump = with_gpus()
    dump.claiming("pair", ["gpu-3"] * 2, 4, shared=True)
    dump.claiming("more", [None] * 3, 4)
    dump.deployment("idle", ["apps-0"] * 2, containers=[container(0, 0)])
    dump.pod("limited", containers=[{"name": "main", "image": "a", "resources": {"limits": {"cpu": "1"}}}])
    target = {"apiVersion": "apps/v1", "kind": "Deployment", "name": "web"}
    dump.add("HorizontalPodAutoscaler", "web", "shop", spec={"scaleTargetRef": target, "maxReplicas": 19})
    path = dump.write(tmp_path)
    compared = printed("compare", path, "-j", "1", "--only", "seed=1", "--no-figures", "-o", tmp_path / "compared")
    sized = printed("capacity", path, "-o", tmp_path / "sized")
    assert "2 replicas pending" in compared
    assert "5 nodes instead of 7" in sized
    for screen in (compared, sized):
        assert "without requests for CPU or memory (2 of 17," in screen
        assert "would add 16 pods (1.6 CPU, 1 GiB; most to shop/web)" in screen
    kept = map(json.loads, stored(dump, tmp_path).table("objects")["manifest"].to_pylist())
    assert [obj["spec"]["maxReplicas"] for obj in kept if obj["kind"] == "HorizontalPodAutoscaler"] == [19]


@pytest.mark.slow
def test_an_extended_resource_that_a_claim_serves_becomes_that_claim(tmp_path):
    dump = with_gpus()
    pod = dump.every("Pod")[-1]
    pod["spec"] = {"nodeName": pod["spec"]["nodeName"], "containers": [container(gpus=4)]}
    mapping = {"containerName": "main", "resourceName": "nvidia.com/gpu", "requestName": "gpu"}
    pod["status"] = {"extendedResourceClaimStatus": {"resourceClaimName": "llm-7c9-5", "requestMappings": [mapping]}}
    replicas = SizedCluster(stored(dump, tmp_path), drain=True, max_pods=110).replicas
    assert replicas[-1].requests == {"cpu": 100, "memory": 64 << 20, "devices of class gpu": 4, "pods": 1}


def test_a_policy_without_the_plugin_cannot_size_for_claims(tmp_path):
    with pytest.raises(InputError, match="DynamicResources"):
        answer(with_gpus(), tmp_path, kubernetes="1.30")


@pytest.mark.slow
@pytest.mark.parametrize("kind", ["ResourceSlice", "ResourceClaim", "DeviceClass"])
def test_claims_that_lack_a_kind_mark_their_nodes(tmp_path, kind):
    constraints = unmodelled_constraints(stored(with_gpus().without(kind), tmp_path))
    assert list(constraints) == ["gpu-0", "gpu-1", "gpu-2", "gpu-3"]
    assert constraints["gpu-1"].startswith(f"the device claims of pod shop/llm-7c9-1 ({kind}")


@pytest.mark.slow
def test_claims_mark_their_nodes_without_the_library_or_on_an_old_cluster(tmp_path, monkeypatch):
    dump = with_gpus()
    assert not unmodelled_constraints(ksched.load_trace(dump.write(tmp_path)))
    monkeypatch.setitem(sys.modules, "cel", None)
    dump.claiming("other", ["gpu-3"], 1, model="never-compiled")
    assert "ksched[claims]" in unmodelled_constraints(ksched.load_trace(dump.write(tmp_path)))["gpu-3"]
    dump.items[0]["status"]["nodeInfo"] = {"kubeletVersion": "v1.33.2"}
    assert "1.34" in unmodelled_constraints(ksched.load_trace(dump.write(tmp_path)))["gpu-0"]


@pytest.mark.slow
def test_other_dropped_constraints_mark_their_nodes(tmp_path):
    dump = small()
    dump.stateful_set("db", ["apps-0"])
    dump.pod("batch", "apps-1", schedulerName="volcano")
    dump.pod("packed", "apps-2", schedulerName="gke.io/optimize-utilization-scheduler")
    assert unmodelled_constraints(stored(dump.without("PersistentVolume"), tmp_path)) == {
        "apps-0": "the volumes of pod shop/db-0 (PersistentVolumes are missing)",
        "apps-1": "the scheduler volcano of pod shop/batch (the policy has no such profile)",
    }


INFEASIBLE = {"conditions": [{"type": "PodResizePending", "status": "True", "reason": "Infeasible"}]}


@pytest.mark.slow
@pytest.mark.parametrize(
    ("wanted", "held", "status", "counted"),
    [(1, 3, {}, 3), (3, 1, {}, 3), (9, 1, INFEASIBLE, 1), (9, 1, {"resize": "Infeasible"}, 1)],
)
def test_a_resize_counts_as_in_the_scheduler(tmp_path, wanted, held, status, counted):
    dump = small()
    resized = container() | {"resources": {"requests": {"cpu": wanted}, "limits": {"cpu": wanted}}}
    pod = dump.pod("resized", "apps-0", containers=[resized, container(100, name="proxy")])
    pod["status"] |= status | {"containerStatuses": [{"name": "main", "resources": {"requests": {"cpu": held}}}]}
    spec = snapshot_pods(stored(dump, tmp_path))[-1][1].spec
    assert pod_requests(spec)["cpu"] == 1000 * counted + 100
    assert spec.containers[0].resources.limits["cpu"].value() == max(wanted, counted)


@pytest.mark.slow
def test_sizing_sees_what_a_drain_reads(tmp_path):
    dump = small()
    protection = {"karpenter.sh/do-not-disrupt": "true"}
    dump.stateful_set("db", ["apps-1"], namespace="idle", key=HOST)
    dump.items.pop()
    volumes = [{"name": "tmp", "emptyDir": {}}, {"name": "ram", "emptyDir": {"medium": "Memory"}}]
    job = dump.pod("job", "apps-0", owner=("Job", "j"), volumes=[*volumes, {"name": "log", "hostPath": {"path": "/a"}}])
    job["status"]["conditions"] = [{"type": "Ready", "status": "False"}]
    static = dump.pod("etcd-apps-0", "apps-0", owner=("Node", "apps-0"))
    for protected in (job, static, dump.items[0]):
        protected["metadata"]["annotations"] = protection
    cluster = SizedCluster(stored(dump, tmp_path), drain=True, max_pods=110)
    assert [node.metadata.annotations for node in cluster.nodes((4,))] == [protection, {}, {}, {}]
    assert [replica.pod.pod.status.conditions[0].status for replica in cluster.replicas] == ["True"] * 3 + ["False"]
    pod = cluster.replicas[-1].pod.pod
    assert pod.metadata.controller.kind == "Job"
    assert protection.items() <= pod.metadata.annotations.items()
    assert [volume.to_dict() for volume in pod.spec.volumes[:2]] == volumes
    assert pod.spec.volumes[2].host_path["path"] == "/omitted"
    assert {*protection, "kubernetes.io/config.mirror"} <= cluster.daemon_pods["apps-0"][0].annotations.keys()
    assert {"pv-idle-db-0", "data-db-0", "idle"} <= {obj.name for obj in cluster.objects}
