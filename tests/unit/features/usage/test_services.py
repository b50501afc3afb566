"""Usage stays with its pod and container, and the past belongs to the service."""

import pickle
from random import Random

import numpy as np
import pandas as pd
import pytest

import ksched
from ksched.objects import Node
from ksched.traces.check.usage import implausible
from ksched.traces.edit.edits import TraceEdits, edit_trace
from ksched.traces.kubernetes.cluster_record import ClusterRecord
from ksched.traces.kubernetes.measurements import Measured, Windows

pytestmark = pytest.mark.slow
ZERO = 1_780_012_800
HOUR = 3600
END = 8 * HOUR
MIB = 2**20


class Cluster:
    """Nodes with these GiB. A pod uses as many millicores as MiB, and requests as many too."""

    def __init__(self, **nodes):
        self.record = ClusterRecord()
        self.nodes = []
        for name, gib in nodes.items():
            size = {"cpu": "8", "memory": f"{gib}Gi", "pods": "110"}
            self.nodes.append((Node.model_validate({"metadata": {"name": name}, "status": {"allocatable": size}}), {}))

    def add(self, owner, node, used, begin=0, end=None, *, request=100, limit=4000, names=("main",), **spec):
        kind, own = owner.split("/")
        resources = {"requests": {"cpu": f"{request}m", "memory": f"{request}Mi"}, "limits": {"memory": f"{limit}Mi"}}
        spec |= {"nodeName": node, "containers": [{"name": name, "resources": resources} for name in names]}
        reference = {"apiVersion": "apps/v1", "kind": kind, "name": own, "controller": True}
        metadata = {"name": f"{own}-{len(self.record.pods)}", "labels": {"app": own}, "ownerReferences": [reference]}
        pod = self.record.add_pod({"metadata": metadata, "spec": spec}, ZERO + begin)
        pod.start = pod.submit
        pod.end = end and ZERO + end
        begins = ZERO + np.arange(begin, end or END, 300.0)
        values = np.full(len(begins), used, np.float32)
        container = names[0] if len(names) == 1 else ""
        windows = Windows(container, begins, begins + 300, values, values * MIB, values * MIB)
        pod.measured = (Measured(pod.name, [windows]),)

    def trace(self, **edits):
        trace = self.record.trace(self.nodes, name="cluster", manifest={}, end=ZERO + END)
        return edit_trace(trace, TraceEdits(**edits)) if edits else trace


class Reader:
    name = "Reader"

    def __init__(self, path=""):
        self.path = path

    def filter(self, cycle, pod, nodes):
        seen = {name: pod.usage_by_pod("cpu", name).value for name in pod.container_requests}
        seen["samples"] = pod.usage_by_pod("cpu", "main")
        seen["pod"] = pod.usage_history("cpu")[-1]
        seen["first"] = pod.usage_history("cpu", container="main")[-1]
        seen["nodes"] = nodes.usage_history("cpu")[:, -1].sum()
        with open(self.path, "wb") as file:
            pickle.dump(seen, file)


@pytest.fixture(params=[False, True], ids=["direct", "full"])
def replay(request, tmp_path):
    """Return the result, and what a plugin saw for the last pod."""

    def run(trace, **keys):
        policy = {"plugins": [f"{__name__}:Reader"], "args": {"Reader": {"path": str(tmp_path / "seen")}}}
        keys |= {"usage": {}, "defaults": "fixed", "jobs": 1, "progress": False}
        result = ksched.evaluate({"p": policy}, trace, cluster={"full_model": request.param}, **keys)
        assert not result.results.finished[0].counts.get("memory_kills")
        return result, pickle.loads((tmp_path / "seen").read_bytes())

    return run


def running(result, second):
    pods = result.table("pods")
    pods = pods[
        pods["is_daemon"] & (pods["t_scheduled_us"] <= second * 1e6) & ~(pods["t_end_us"].fillna(2**60) <= second * 1e6)
    ]
    return sorted(zip(pods["node"], pods["cpu_milli"], strict=True))


def upgraded():
    cluster = Cluster(small=4, large=64)
    for node, before, after in (("small", 300, 200), ("large", 3900, 2500)):
        cluster.add("DaemonSet/agent", node, before, end=2 * HOUR)
        cluster.add("DaemonSet/agent", node, after, 2 * HOUR, request=150, limit=2600)
    return cluster


@pytest.mark.sample(2)
@pytest.mark.parametrize("seed", range(8))
def test_each_node_runs_the_version_of_its_time(replay, seed):
    rng = Random(seed)
    cluster = Cluster(a=4, b=4, c=4, d=4)
    truth = []
    for node in "abcd":
        hours = [0, *sorted(rng.sample(range(1, 8), rng.randrange(4)))]
        times = [hour and hour * HOUR + rng.choice([0, 300]) for hour in hours]
        for begin, end in zip(times, [*times[1:], None], strict=True):
            size = rng.choice([500, 900, 1000])
            cluster.add("DaemonSet/agent", node, size - 10, begin, end, request=size, limit=size, priority=1000)
            truth.append((node, size, begin, end or END))
        # No node has room for two versions at once.
        cluster.add("ReplicaSet/web", node, 2900, request=2900)
    result, _ = replay(cluster.trace())
    for second in range(900, END, HOUR):
        assert running(result, second) == [(node, size) for node, size, begin, end in truth if begin <= second < end]
    assert (~result.table("pods")["is_daemon"]).sum() == 4
    assert "evicted" not in set(result.table("pods")["outcome"])


def test_versions_share_a_past_that_ends_now(replay):
    trace = upgraded().trace()
    assert trace.pods.num_rows == 2
    assert not list(implausible(trace))
    assert sorted(replay(trace)[1]["main"]) == [300] * 24 + [3900] * 24


def test_a_cut_keeps_the_past_of_an_earlier_version(replay):
    _, seen = replay(upgraded().trace(begin="3h"))
    assert sorted(seen["main"]) == [200] * 12 + [300] * 24 + [2500] * 12 + [3900] * 24


def test_faster_arrivals_do_not_overlap_versions(replay):
    result, _ = replay(upgraded().trace(load=2))
    assert running(result, 1.5 * HOUR) == [("large", 100), ("small", 100)]


@pytest.mark.parametrize(("name", "gib", "used"), [("new", 8, 200), ("new", 128, 2500), ("large", 2, 150)])
def test_another_node_gets_what_is_typical_of_its_size_and_teaches_nothing(replay, tmp_path, name, gib, used):
    (tmp_path / "nodes.csv").write_text(f"name,cpu,memory\n{name},8,{gib}Gi\n")
    result, seen = replay(upgraded().trace(nodes=str(tmp_path / "nodes.csv")))
    assert result.table("usage")["used_memory"].iloc[-2] * gib * 1024 == pytest.approx(used)
    assert sorted(seen["main"]) == [300] * 24 + [3900] * 24


def test_the_first_machines_of_an_autoscaler_keep_the_series_and_versions_of_their_nodes(replay):
    cluster = Cluster(a=4, b=4, c=4)
    for node, used, hour in (("a", 50, 2), ("b", 60, 2), ("c", 900, 5)):
        cluster.add("DaemonSet/agent", node, used, end=hour * HOUR)
        cluster.add("DaemonSet/agent", node, used, hour * HOUR, request=150)
        cluster.add("ReplicaSet/web", node, 0, request=3000)
    result, _ = replay(cluster.trace(), autoscaling={"recorded": True, "scaler": {"kind": "karpenter"}})
    assert [request for _, request in running(result, 3 * HOUR)] == [150, 150, 100]
    assert result.table("usage")["used_memory"].iloc[-2] * 12 * 1024 == pytest.approx(1010)


def test_the_runs_of_a_cron_job_share_a_past(replay):
    cluster = Cluster(a=4)
    for hour, name in enumerate(["report", "backup", "report", "report"]):
        cluster.add(f"Job/{name}-{hour}", "a", 100 + hour, hour * HOUR, hour * HOUR + 600)
        cluster.record.cron_jobs["default", f"{name}-{hour}"] = name
    assert list(replay(cluster.trace())[1]["main"]) == [100, 100, 102, 102]


def test_a_total_counts_for_its_pod_and_node_but_for_no_container(replay):
    cluster = Cluster(a=4)
    for begin in (0, HOUR):
        cluster.add("ReplicaSet/api", "a", 700, begin, names=("main", "server"))
    _, seen = replay(cluster.trace())
    assert seen["pod"] == seen["nodes"] == 700
    assert len(seen["main"]) == len(seen["server"]) == 0
    assert np.isnan(seen["first"])


def test_samples_have_the_cpu_peaks_of_a_table_and_still_unpack_into_four(replay):
    pods = pd.DataFrame({"name": ["a", "b"], "service": "web", "submit": [0, 900], "end": 1200, "cpu": 2})
    usage = pd.DataFrame({"name": "a", "time": [0, 300, 600], "cpu_usage": 400, "cpu_usage_max": [1500, None, 700]})
    trace = ksched.traces.from_jobs(pods, usage=usage, usage_units={"cpu_used": "millicores"})
    samples = replay(trace)[1]["samples"]
    _, _, values, _ = samples
    assert list(values) == [400] * 3
    assert list(samples.peak) == [1500, 400, 700]
