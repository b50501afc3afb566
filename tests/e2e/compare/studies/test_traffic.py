"""A policy that reads the network, through each entry point."""

import json
import os
import runpy
from pathlib import Path

import pandas as pd
import pytest
import yaml

import ksched
from ksched.errors import InputError
from ksched.report.charts.figure import CATEGORY_COLOURS
from ksched.testing import PluginContractError
from ksched.traces import write_trace
from ksched.traces.edit.rollouts import redrawn_rollouts
from tests.unit.features.traffic.test_matrices import CALLS, EDGE, ROUND_TRIPS, Near, cluster, replay, values

pytestmark = pytest.mark.slow
AUTO = {"defaults": "auto", "replicates": {"draws": 0}, "jobs": 1, "progress": False}
WEEK_S = 7 * 86_400
FOLLOWER = [("camera", 2, 0, WEEK_S), ("model", None, 1, WEEK_S)]


def test_data_frames_give_the_calculation_by_hand():
    zones = ["east", "west", "cloud"]
    square = pd.DataFrame([[0, 10, 40], [10, 0, 60], [40, 60, 0]], zones, zones)
    result = replay(cluster(EDGE), {"calls": pd.DataFrame(CALLS), "round_trips": square})
    assert values(result, "call_latency") == pytest.approx([(0.25 + 40 + 10 + 60) / 4000])
    flows = result.plot("traffic_flows")
    assert "west → cloud" in flows.svg()
    assert set(flows.spec["spec"]["layer"][0]["encoding"]["color"]["scale"]["range"]) <= set(CATEGORY_COLOURS)


def test_compare_and_explain_with_two_tables(cli, tmp_path):
    write_trace(cluster(FOLLOWER), tmp_path / "trace")
    pd.DataFrame(CALLS).to_csv(tmp_path / "calls.csv")
    pd.DataFrame(ROUND_TRIPS).to_csv(tmp_path / "trips.csv")
    out = str(tmp_path / "out")
    tables = [f"--calls={tmp_path}/calls.csv", f"--round-trips={tmp_path}/trips.csv"]
    done = cli("compare", f"{tmp_path}/trace", *tables, "--policy=TrafficLocality", "--draws=0", "-j1", "-o", out)
    text = " ".join(done.out.split())
    assert "lower call latency" in text and "a random replica" in text and "Diktyo" in text, done
    assert len(text.split()) <= 130 and "no node has" not in text
    assert yaml.safe_load(Path(out, "experiment.yaml").read_text())["traffic"]["interval"] == "1h"
    done = cli("explain", out, "--pod", "default/model", "--only", "policy=TrafficLocality")
    assert done.code == 0 and "n2" in done.out and "no calls" not in done.out + done.err, done


def test_manifests_are_judged_by_their_final_placement(tmp_path):
    room = {"allocatable": {"cpu": "4", "memory": "8Gi", "pods": "10"}}
    objects = [{"apiVersion": "v1", "kind": "Node", "metadata": {"name": name}, "status": room} for name in "abcd"]
    for name, cpu in (("camera", "1"), ("model", "1"), ("huge", "9")):
        container = {"name": "c", "image": "i", "resources": {"requests": {"cpu": cpu}}}
        template = {"metadata": {"labels": {"is": name}}, "spec": {"containers": [container]}}
        spec = {"replicas": 2, "selector": {"matchLabels": {"is": name}}, "template": template}
        metadata = {"name": name, "namespace": "shop"}
        objects.append({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": metadata, "spec": spec})
    (tmp_path / "all.yaml").write_text(yaml.safe_dump_all(objects))
    traffic = {"calls": [*CALLS, {"caller": "camera", "called": "huge", "rate": 10}]}
    result = ksched.evaluate("TrafficLocality", tmp_path / "all.yaml", traffic=traffic, rivals=[], **AUTO)
    difference = result.answer.findings[0].result
    assert (difference.metric.name, difference.value, difference.other_value) == ("traffic_leaving_node", 75, 100)


def test_a_higher_latency_is_not_repeated_as_a_risk():
    class Far(Near):
        def score(self, cycle, pod, nodes):
            return nodes.peers(pod).latency.sum(axis=0)

    trace = cluster([("camera", 2, 0, 600), ("other", 3, 0, 600), ("model", None, 1, 600)])
    traffic = {"calls": CALLS, "round_trips": ROUND_TRIPS}
    answer = str(ksched.evaluate(Far, trace, traffic=traffic, rivals=[], **AUTO).answer)
    assert "higher call latency" in answer and "mean request latency" not in answer


def test_without_calls_there_is_no_verdict():
    answer = str(ksched.evaluate(Near, cluster(FOLLOWER), rivals=[], **AUTO).answer)
    assert answer.startswith("No winner: this replay has no calls") and "bytedance" in answer


def test_a_search_asks_about_latency():
    traffic = {"calls": CALLS, "round_trips": ROUND_TRIPS}
    keys = {"defaults": "auto", "replicates": {"draws": 0}}
    with ksched.Objective(cluster(FOLLOWER), traffic=traffic, **keys) as objective:
        assert objective(Near).value == pytest.approx(50e-6, rel=0.01)
    with ksched.Objective(cluster(FOLLOWER), **keys) as objective:
        assert "needs calls" in objective(Near).error


@pytest.mark.parametrize("scaler", ["cluster-autoscaler", "karpenter"])
def test_an_autoscaler_buys_the_node_that_a_network_filter_accepts(scaler):
    pods = {"service": ["model", "camera"], "submit": [0, 60], "end": 900, "cpu": 3, "mem_gb": 1}
    nodes = {"name": ["near", "far"], "zone": ["east", "cloud"], "cpu": 4, "mem_gb": 8}
    trace = ksched.traces.from_jobs(pd.DataFrame(pods), pd.DataFrame(nodes), columns={"service": "service"})
    groups = {
        "east": {"like": "near", "start": 1, "max": 2, "price": 2},
        "cloud": {"like": "far", "max": 2, "price": 1},
    }
    policy = {"profile": "NetworkOverhead", "args": {"NetworkOverhead": {"maxNetworkCost": 5}}}
    traffic = {"calls": [{"caller": "camera", "called": "model", "rate": 1}]}
    result = replay(trace, traffic, policy, autoscaling={"groups": groups, "scaler": scaler})
    assert values(result, "request_latency_p99") == pytest.approx([250e-6])


def test_the_check_invents_peers():
    class Transposed(Near):
        def score(self, cycle, pod, nodes):
            peers = nodes.peers(pod)
            return peers.replicas @ peers.traffic if peers.replicas.any() else peers.own_replicas

    ksched.check_plugin(Near)
    with pytest.raises(PluginContractError):
        ksched.check_plugin(Transposed)


@pytest.mark.parametrize("policy", ["TrafficLocality", "NetworkOverhead", "TopologicalSort", "Diktyo"])
def test_the_real_scheduler_refuses_at_its_start(cli, policy):
    done = cli("scheduler", "--kubeconfig", "absent", "--profile", policy)
    assert done.code == 2 and "add --calls" in done.err, done


def test_bytedance_starts_as_recorded_and_keeps_its_replicas(tmp_path):
    services = [
        {"Service": name, "RequestCPU": 0.1, "RequestMem": 0.1, "ContainerList": [f"{name}0", f"{name}1"]}
        for name in "AB"
    ]
    machines = [
        {"TotalCPU": 0.5, "TotalMem": 0.5, "InitialDeployingContainers": own["ContainerList"]} for own in services
    ]
    pairs = [{"Service1": "A", "Service2": "B", "Traffic": 1}]
    (tmp_path / "M3.json").write_text(
        json.dumps({"ServiceList": services, "MachineList": machines, "TrafficList": pairs})
    )
    trace = ksched.load_trace("bytedance", data=tmp_path)
    for tables in (trace.tables(), redrawn_rollouts(trace.tables(), 1).tables):
        pods = tables["pods"].to_pandas()
        assert pods["pod_id"].is_unique and sorted(pods["node_id"].dropna()) == [0, 0, 1, 1]
        assert {((pods["t_submit"] <= time) & (time < pods["t_end"])).sum() for time in pods["t_submit"]} == {4}
    result = ksched.evaluate({"p": "TrafficLocality"}, trace, replicates={"draws": 2}, jobs=1, progress=False)
    assert values(result, "colocated_traffic", "local_traffic", "service_node_share") == pytest.approx([100, 50, 50])
    assert not result.table("locality").query("t_us == 0")["colocated"].any()

    (tmp_path / "M3.json").write_text("{}")
    with pytest.raises(InputError, match="ServiceList"):
        ksched.load_trace("bytedance-m3", data=tmp_path)


@pytest.mark.data
@pytest.mark.release(sampled_by="test_bytedance_starts_as_recorded_and_keeps_its_replicas")
def test_the_published_placements_have_their_gained_affinity():
    folder = Path(os.environ.get("KSCHED_DATA", "")) / "traces" / "bytedance-m3"
    if not folder.is_dir():
        pytest.skip("public traces are not part of ksched: KSCHED_DATA has no bytedance-m3")
    study = runpy.run_path(str(Path(__file__).parents[4] / "experiments" / "traffic" / "study.py"))
    assert study["published"](folder)["colocated_traffic"].round(2).tolist() == [7.00, 13.43, 58.16, 84.95]
