"""Runs are reopened with their values as they were typed, and jobs are found by their names."""

from __future__ import annotations

import pandas as pd
import pytest

import ksched
from ksched.errors import InputError
from tests.unit.experiments.small import S, make_trace

pytestmark = pytest.mark.slow


@pytest.mark.parametrize(
    "keys",
    [
        'axes: {n: [2]}\ntrace: {path: trace, edit: {nodes: "${n}", to: 90, sample: 0.9}}',
        "trace: {path: trace, replicates: {starts: [0], length: 600}}",
        "trace: trace\nfaults: {schedule: [{at: 5s, for: 5s, node_crash: {zone: 1.10}}]}",
    ],
)
def test_a_number_in_place_of_a_string_is_reopened(tmp_path, keys):
    make_trace(tmp_path, [{"t_submit": at * S} for at in range(6)], [{"zone": "1.10"}] * 3)
    (tmp_path / "experiment.yaml").write_text(f"name: numbers\n{keys}\n")
    ksched.run_experiment(tmp_path / "experiment.yaml", tmp_path / "out", jobs=1, progress=False)
    session = ksched.open_run(tmp_path / "out")
    assert session.spec.run_id == ksched.open_results(tmp_path / "out").finished[0].run_id
    assert session.step().node


def test_a_trace_is_started_with_a_numeric_edit(tmp_path):
    trace = make_trace(tmp_path, [{}], [{}] * 3)
    assert len(ksched.start_trace({"path": str(trace), "edit": {"nodes": 2}}).nodes) == 2


@pytest.fixture(scope="module")
def result():
    jobs = pd.DataFrame({"job": ["a", "Train_1", "pair"], "submit": [0, 1, 2], "cpu": 2, "run": 9, "pods": [1, 1, 2]})
    nodes = pd.DataFrame({"name": ["n0", "n1"], "cpu": 4, "mem_gb": 16})
    return ksched.evaluate({"default": {}}, jobs.assign(mem_gb=1), nodes=nodes, jobs=1, progress=False)


@pytest.mark.parametrize(("name", "job"), [("a", "a"), ("default/a", "a"), ("Train_1", "train-1-1")])
def test_a_job_of_one_pod_stands_for_it(result, name, job):
    (pod,) = result.table("pods").query("job == @job")["pod"]
    assert (result.explain(name).pod.key, result.life(name).pod, result.life(name).notes) == (pod, pod, ())


def test_the_pods_of_a_larger_job_are_listed(result):
    pods = result.table("pods").query("job == 'pair'")["pod"]
    for notes in (result.explain("pair").notes, result.life("pair").notes):
        assert all(pod in " ".join(notes) for pod in pods) and len(pods) == 2


def test_a_mistyped_job_gets_a_suggestion(result):
    with pytest.raises(InputError, match="did you mean 'default/pair'"):
        result.life("pait")
