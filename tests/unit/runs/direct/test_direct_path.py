"""The choice between the direct path and the full model, and cases too large for the combination test."""

import json
import pickle
from dataclasses import replace

import pyarrow.parquet as pq
import pytest

import ksched
from ksched.experiments import load_experiment, make_plan
from ksched.objects.machinery.base import sparse
from ksched.tables.factories import make_pod
from tests.combinations.paths import compare_paths, run
from tests.unit.experiments.small import GIB, S, columns, experiment_file, make_trace, run_one

TIMED = {"mode": "timestamp"}
READS_CONDITIONS = """
class Own:
    name = "Own"

    def filter(self, cycle, pod, nodes):
        if not pod.pod.status.conditions:
            return {"first attempt": nodes.allocatable("cpu") >= 0}
"""
LOWEST_FIRST = """
class Own:
    name = "Own"

    def queue_sort_key(self, pod, queued_at):
        return pod.priority, queued_at
"""
DELETES_POD = """
class Own:
    name = "Own"

    def pre_bind(self, cycle, pod, node_name):
        cycle.api.delete(pod.pod)
"""


@pytest.mark.slow
def test_run_json_names_the_path_and_the_key_is_stored_only_if_set(tmp_path):
    make_trace(tmp_path, [{}])
    axes = {"cluster": {"usual": {}, "forced": {"full_model": True}}}
    ksched.run_experiment(experiment_file(tmp_path, axes=axes), tmp_path / "out", jobs=1, progress=False)
    runs = [json.loads(path.read_text()) for path in tmp_path.rglob("run.json")]
    assert {facts["path"]: facts["config"]["cluster"].get("full_model") for facts in runs} == {
        "direct": None,
        "full": True,
    }


NO_EXECUTE = {"taints": [{"key": "a", "value": "", "effect": "NoExecute"}]}


@pytest.mark.parametrize(
    ("replay", "cluster", "node", "reason"),
    [
        (TIMED, {"runtime": {"sigterm_exit_code": 0}}, {}, "runtime.sigterm_exit_code"),
        (TIMED, {"apiserver": {"request": "1ms"}}, {}, "apiserver.request"),
        ({"mode": "snapshot"}, {"usage": {}}, {}, "usage"),
        ({"mode": "snapshot"}, {}, NO_EXECUTE, "NoExecute"),
    ],
)
@pytest.mark.slow
def test_what_the_direct_path_lacks_selects_the_full_model(tmp_path, replay, cluster, node, reason):
    make_trace(tmp_path, [{}], [{}, node])
    output = run_one(tmp_path, replay, cluster=cluster)
    assert output.path == "full" and reason in output.path_reason


@pytest.mark.parametrize("node", [{"t_remove": 5 * S}, NO_EXECUTE], ids=["leaves", "NoExecute"])
@pytest.mark.slow
def test_a_node_that_evicts_no_pod_keeps_the_direct_path(tmp_path, node):
    make_trace(tmp_path, [{}], [{}, node])
    direct = run_one(tmp_path, TIMED)
    full = run_one(tmp_path, TIMED, cluster={"full_model": True})
    assert (direct.path, full.path) == ("direct", "full")
    assert direct.tables["pods"].equals(full.tables["pods"])


@pytest.mark.parametrize(
    ("source", "reason", "pod"),
    [(READS_CONDITIONS, "conditions", (2, "n0")), (DELETES_POD, "cycle.api", (1, None))],
    ids=["reads", "writes"],
)
@pytest.mark.slow
def test_a_plugin_that_needs_the_api_server_gets_it(tmp_path, source, reason, pod):
    make_trace(tmp_path, [{}])
    (tmp_path / "own.py").write_text(source)
    output = run_one(tmp_path, TIMED | {"expand": "pods"}, axes={"policy": {"own": {"filter": ["own.py:Own"]}}})
    assert output.path == "full" and reason in output.path_reason
    assert columns(output, "pods", "attempts", "node") == [pod]


READS = """
import copy, operator, pickle
from ksched.objects import ReplicaSet
from ksched.objects.core.pod import PodStatus

def matched(pod):
    match pod.status:
        case PodStatus(conditions=[_, *_]):
            return True

def swallowed(pod):
    try:
        return pod.status.conditions
    except BaseException:
        return None

class Own:
    name = "Own"

    def filter(self, cycle, pod, nodes):
        pod = pod.pod
        if not (%s):
            return {"first attempt": nodes.allocatable("cpu") >= 0}
"""


@pytest.mark.sample(3)
@pytest.mark.parametrize(
    "spelling",
    [
        "operator.attrgetter('status.conditions')(pod)",
        "getattr(pod.status, 'condi' + 'tions')",
        "matched(pod)",
        "swallowed(pod)",
        "vars(pod.status)['conditions']",
        "dict(pod.status)['conditions']",
        "pod.to_dict()['status'].get('conditions')",
        "pod.model_dump(warnings=False)['status']['conditions']",
        "'PodScheduled' in repr(pod)",
        "copy.deepcopy(pod).status.conditions",
        "pod.metadata.resource_version and cycle.attempt > 1",
    ],
)
@pytest.mark.slow
def test_any_read_of_an_omitted_field_restarts_the_run(tmp_path, spelling):
    make_trace(tmp_path, [{}])
    (tmp_path / "own.py").write_text(READS % spelling)
    output = run_one(tmp_path, TIMED | {"expand": "pods"}, axes={"policy": {"own": {"filter": ["own.py:Own"]}}})
    assert output.path == "full" and "a plugin reads" in output.path_reason
    assert columns(output, "pods", "attempts", "node") == [(2, "n0")]


@pytest.mark.slow
def test_names_in_the_source_of_a_plugin_do_not_select_the_path(tmp_path):
    make_trace(tmp_path, [{}])
    (tmp_path / "own.py").write_text(READS % "pod.status.disruption is None and pod.spec.to_dict()")
    output = run_one(tmp_path, TIMED | {"expand": "pods"}, axes={"policy": {"own": {"filter": ["own.py:Own"]}}})
    assert output.path == "direct" and columns(output, "pods", "attempts", "node") == [(1, "n0")]


@pytest.mark.slow
def test_a_rejection_restarts_the_run_and_its_streamed_tables(tmp_path, monkeypatch):
    monkeypatch.setattr("ksched.runs.recording.decision_log.ROWS", 2)
    make_trace(tmp_path, [{"t_submit": t * S} for t in (0, 10, 20, 30, 31)])
    trace = {"path": "trace", "replay": TIMED | {"expand": "pods", "decisions": "counted"}}
    path = experiment_file(tmp_path, trace=trace, axes={"policy": {"blind": {"disable": ["NodeResourcesFit"]}}})
    output = run(replace(make_plan(load_experiment(path)).selected[0], folder=tmp_path))
    assert output.path == "full"
    assert output.tables["pods"]["reason"].to_pylist() == [None] * 4 + ["OutOfcpu"]
    assert pq.read_table(tmp_path / "decisions.parquet")["seq"].to_pylist() == list(range(5))


@pytest.mark.slow
@pytest.mark.parametrize("service", [False, True])
def test_a_workload_with_more_pods_than_one_sync_creates(tmp_path, service):
    pods = [{"workload_id": 0, "index": i, "cpu_milli": 10.0, "run_us": (1 + i % 7) * S // 2} for i in range(510)]
    urgent = {"t_submit": S // 4, "priority": 9, "cpu_milli": 100.0, "run_us": S}
    make_trace(tmp_path, [*pods, urgent], [{"cpu_milli": 1010.0, "memory_b": 200 * GIB}] * 5, service)
    assert list(compare_paths(experiment_file(tmp_path))) == []


@pytest.mark.slow
def test_victims_that_were_not_bound_yet_end_with_a_sync_or_with_garbage_collection(tmp_path):
    make_trace(tmp_path, [{}, {"priority": 9, "run_us": S}, {"priority": 9, "run_us": S, "t_submit": 10 * S}])
    (tmp_path / "own.py").write_text(LOWEST_FIRST)
    output = run_one(tmp_path, TIMED, axes={"policy": {"own": {"filter": ["own.py:Own"]}}})
    pods = columns(output, "pods", "node", "t_end_us", "t_deleted_us")
    assert [pod[1:] for pod in pods if pod[0] is None] == [(S, S), (10 * S, 11 * S)]
    assert list(compare_paths(tmp_path / "experiment.yaml")) == []


@pytest.mark.slow
def test_a_long_run_stores_its_pods_early_with_the_same_results(tmp_path, monkeypatch):
    make_trace(tmp_path, [{}] * 3)
    (spec,) = make_plan(load_experiment(experiment_file(tmp_path))).selected
    expected = run(spec).tables
    monkeypatch.setattr("ksched.runs.simulation._MANY_PODS", 2)
    tables = run(replace(spec, folder=tmp_path)).tables
    assert pq.read_table(tables["pods"].path).to_pylist() == expected["pods"].to_pylist()
    assert tables["replicas"] == expected["replicas"]
    assert run(spec).tables == expected


def test_a_sparse_spec_behaves_like_the_original():
    spec = make_pod("p", cpu="1").spec
    dense, small = spec.replaced(node_name="n0"), sparse(spec).replaced(node_name="n0")
    assert dense == small == pickle.loads(pickle.dumps(small)) and small != spec
    assert small.to_dict() == dense.to_dict()
    assert (small.node_selector, small.volumes, small.os) == ({}, (), None)
    assert len(vars(small)) < len(vars(dense)) / 2
