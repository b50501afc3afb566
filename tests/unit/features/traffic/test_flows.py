"""Requests between workloads: what a run writes down, and that single connections come to the same."""

from collections import Counter
from math import sqrt

import numpy as np
import pytest

from ksched.errors import InputError
from ksched.experiments import load_experiment
from ksched.experiments.plan import make_plan
from ksched.runs.simulation import Simulation
from ksched.sim.kernel import MILLISECOND, SECOND
from tests.unit.experiments.small import S, columns, experiment_file, make_trace, run_one
from tests.unit.messages import Mentions

ZONES = ("a", "a", "b", "b")
PROXIES = {"proxy": {"enabled": True}}
MINUTES = 5 * 60 * S


def trace(folder, callers=3, called=5, **keys):
    """Workload w0 with pods that call those of w1, on four nodes in two zones."""
    pods = [{"workload_id": int(i >= callers), "index": i - callers * (i >= callers)} for i in range(callers + called)]
    pod = {"run_us": None, "t_end": MINUTES, "cpu_milli": 400.0}
    make_trace(folder, [pod | one for one in pods], [{"zone": zone} for zone in ZONES], service=True, **keys)


def traffic(rate=10.0, **keys):
    call = {"caller": "w0", "called": "w1", "rate": rate, "request": "1Ki", "answer": "3Ki"}
    options = {
        name: keys.pop(name) for name in tuple(keys) if name not in ("work", "protocol", "begin", "end", "caller")
    }
    return {"calls": [call | keys], **options}


def ended(table):
    """Requests by how they ended."""
    rows = table.select(["reached", "tries", "requests"]).to_pylist()
    found = Counter()
    for row in rows:
        found[row["reached"], row["tries"]] += row["requests"]
    return found


@pytest.mark.slow
def test_requests_are_spread_evenly_and_told_by_distance(tmp_path):
    trace(tmp_path)
    output = run_one(tmp_path, {"mode": "timestamp"}, traffic=traffic(work="2ms"))
    placed = columns(output, "pods", "workload", "node")
    zone = {f"n{i}": name for i, name in enumerate(ZONES)}
    pairs = [(one, other) for w, one in placed for v, other in placed if (w, v) == ("w0", "w1")]
    near = Counter("node" if a == b else "zone" if zone[a] == zone[b] else "far" for a, b in pairs)
    rows = output.tables["traffic"].to_pandas()
    settled = rows[rows["t_us"] == 60 * S].set_index("reached")
    assert settled["requests"].to_dict() == pytest.approx({key: 600 * n / len(pairs) for key, n in near.items()})
    assert settled["latency_us"].to_dict() == {key: 2000 + {"node": 50, "zone": 250, "far": 1000}[key] for key in near}
    assert settled["bytes"].sum() == pytest.approx(600 * 4096)
    assert set(rows["t_us"]) == {minute * 60 * S for minute in range(5)}
    assert rows["requests"].sum() == pytest.approx(3000)


@pytest.mark.slow
def test_requests_before_the_first_rules_are_lost(tmp_path):
    trace(tmp_path)
    output = run_one(tmp_path, {"mode": "timestamp"}, traffic=traffic(interval="1s"))
    lost = output.tables["traffic"].to_pandas().query("reached.isna()")
    # The Service is there at time 0, and the proxies write rules again a second later.
    assert lost["t_us"].tolist() == [0]
    assert lost["requests"].tolist() == pytest.approx([10])


@pytest.mark.slow
def test_calls_have_a_beginning_and_an_end_and_may_come_from_outside(tmp_path):
    trace(tmp_path)
    output = run_one(tmp_path, {"mode": "timestamp"}, traffic=traffic(begin="90s", end="130s", caller=None))
    rows = output.tables["traffic"].to_pandas()
    assert rows.groupby("t_us")["requests"].sum().to_dict() == pytest.approx({60 * S: 300, 120 * S: 100})
    assert rows["caller"].isna().all()


@pytest.mark.slow
def test_clients_outside_the_cluster_get_no_answer_while_it_has_no_node(tmp_path):
    trace(tmp_path)
    groups = {"a": {"resources": {"cpu": 8, "memory": "64Gi"}, "max": 1}}
    scaling = {"groups": groups, "scaler": "cluster-autoscaler"}
    output = run_one(tmp_path, {"mode": "timestamp"}, traffic=traffic(end="2m", caller=None), autoscaling=scaling)
    assert ended(output.tables["traffic"]) == pytest.approx({(None, 1): 1200})


@pytest.mark.parametrize("expand", ["workloads", "pods"])
@pytest.mark.slow
def test_jobs_and_bare_pods_can_be_called_as_well(tmp_path, expand):
    make_trace(tmp_path, [{"run_us": 60 * S}, {"run_us": 30 * S}], [{}, {}])
    output = run_one(tmp_path, {"mode": "timestamp", "expand": expand}, traffic=traffic())
    requests = ended(output.tables["traffic"])
    # Nobody calls a workload that is over.
    assert sum(requests.values()) == pytest.approx(300, rel=0.01)
    assert requests[None, 1] == pytest.approx(10)


@pytest.mark.slow
def test_a_run_without_calls_has_no_such_table_and_no_proxy(tmp_path):
    trace(tmp_path)
    experiment = load_experiment(experiment_file(tmp_path, axes={"traffic": {"none": {}, "some": traffic()}}))
    without, with_calls = (Simulation(spec, lambda done, total: None) for spec in make_plan(experiment).selected)
    assert not hasattr(with_calls.cluster, "proxies")  # nothing fails
    assert not hasattr(without.cluster, "proxies")
    without.run()
    assert "traffic" not in without.output().tables
    with_calls.run()
    assert "traffic" in with_calls.output().tables


@pytest.mark.slow
def test_names_the_trace_does_not_have_are_told(tmp_path):
    trace(tmp_path)
    some = traffic()
    some["calls"].append({"caller": "w0", "called": "db", "rate": 1})
    spec = make_plan(load_experiment(experiment_file(tmp_path, traffic=some))).selected[0]
    simulation = Simulation(spec, lambda done, total: None)
    simulation.run()
    assert "".join(map(str, simulation.warnings())) == Mentions("cluster", "none", "db")
    with pytest.raises(InputError, match="no Service, workload or app called 'wo'"):
        run_one(tmp_path, {"mode": "timestamp"}, traffic={"calls": [{"caller": "wo", "called": "v1", "rate": 1}]})
    with pytest.raises(InputError, match="inflate"):
        run_one(tmp_path, {"mode": "inflate"}, traffic=traffic())


STICKY = {"sessionAffinity": "ClientIP"}
CASES = {
    "iptables": ({}, {}),
    "round robin": ({"mode": "ipvs"}, {}),
    "least connections": ({"mode": "ipvs", "scheduler": "lc"}, {}),
    "close": ({}, {"trafficDistribution": "PreferClose"}),
    "local": ({}, {"internalTrafficPolicy": "Local"}),
    "affinity": ({"mode": "ipvs"}, STICKY),
    "by client": ({"mode": "ipvs", "scheduler": "sh"}, {}),
    "UDP": ({"mode": "ipvs"}, {}),
}


@pytest.mark.sample(2)
@pytest.mark.parametrize("case", CASES)
@pytest.mark.slow
def test_single_connections_end_as_often_so_as_the_table_says(tmp_path, case):
    """While the machine of some called pods fails, which stay endpoints until the node controller has found out."""
    trace(tmp_path)
    proxy, service = CASES[case]
    replayed = {"path": "trace", "replay": {"mode": "timestamp", "horizon": "300s"}}
    protocol = "UDP" if case == "UDP" else "TCP"
    keys = {
        "traffic": traffic(20.0, service=service, protocol=protocol),
        "cluster": {"proxy": {"enabled": True, **proxy}},
    }
    experiment = experiment_file(tmp_path, trace=replayed, **keys)
    simulation = Simulation(make_plan(load_experiment(experiment)).selected[0], lambda done, total: None)
    cluster, zone = simulation.cluster, {f"n{i}": name for i, name in enumerate(ZONES)}
    seen, used, chance = Counter(), Counter(), np.random.default_rng(1)

    def connect():
        callers = [p for p in cluster.api.lookup.every("pods") if p.name.startswith("w0") and p.status.pod_ip]
        callers = [p for p in callers if p.spec.node_name in cluster.kubelets.by_node]
        caller = callers[int(chance.integers(len(callers)))]
        found = cluster.connect("w1", pod=caller.name, socket=1)
        found.close()
        here = caller.spec.node_name
        distance = "node" if found.node == here else "zone" if zone.get(found.node) == zone[here] else "far"
        seen[distance if found else None, 1] += 1
        used[found.node] += found.node != here

    for number in range(2900):
        cluster.kernel.call_at(2 * SECOND + number * 100 * MILLISECOND + 1, connect, priority=1)
    cluster.kernel.call_at(100 * SECOND, lambda: cluster.kubelets.fail(used.most_common(1)[0][0]))
    simulation.run()
    expected = ended(simulation.output().tables["traffic"])
    expected[None, 1] -= 20 * 1  # before the first rules
    total = sum(expected.values())
    assert expected[None, 1] > 100 or case == "local"
    for how in expected.keys() | seen.keys():
        share = expected[how] / total
        assert abs(seen[how] / 2900 - share) < 4 * sqrt(share * (1 - share) / 2900) + 0.002, (how, seen, expected)


def test_calls_may_come_from_a_file_of_alibabas_traces(tmp_path):
    trace(tmp_path)
    (tmp_path / "graph.csv").write_text(
        "timestamp,traceid,rpcid,um,rpctype,interface,dm,rt\n"
        "0,t1,0.1,w0,rpc,i,w1,4\n0,t1,0.1,w0,rpc,i,w1,-3\n999,t2,0.1,w0,rpc,i,w1,-5\n"
    )
    options = {"calls": "graph.csv", "sampled": 0.5, "answer": "1Ki"}
    experiment = load_experiment(experiment_file(tmp_path, traffic=options))
    (spec,) = make_plan(experiment).selected
    (call,) = spec.config["cluster"]["traffic"]["calls"]
    assert (call["caller"], call["called"], call["rate"], call["work"], call["answer"]) == ("w0", "w1", 4, 4e6, 1024)


@pytest.mark.slow
def test_a_request_is_tried_again_before_it_is_lost(tmp_path):
    trace(tmp_path)
    replayed = {"path": "trace", "replay": {"mode": "timestamp", "horizon": "70s"}}
    keys = {"trace": replayed, "traffic": traffic(retries=2, begin="60s", timeout="2s"), "cluster": PROXIES}
    simulation = Simulation(make_plan(load_experiment(experiment_file(tmp_path, **keys))).selected[0], lambda *_: None)
    cluster = simulation.cluster
    cluster.kernel.call_at(59 * SECOND, cluster.kubelets.fail, "n0")
    simulation.run()
    placed = [pod.spec.node_name for pod in cluster.api.lookup.every("pods") if pod.name.startswith("w1")]
    dead = placed.count("n0") / 5
    assert 0 < dead < 1
    rows = simulation.output().tables["traffic"].to_pandas()
    requests = rows.groupby(["tries", rows["reached"].isna()])["requests"].sum()
    expected = {(tries, False): 100 * (1 - dead) * dead ** (tries - 1) for tries in (1, 2, 3)}
    assert requests.to_dict() == pytest.approx(expected | {(3, True): 100 * dead**3})
    far = rows[rows["reached"] == "far"].set_index("tries")["latency_us"]
    assert far.to_dict() == {1: 1000, 2: 2_001_000, 3: 4_001_000}
