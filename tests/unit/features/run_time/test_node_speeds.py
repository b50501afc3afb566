"""Run times that depend on the node: a speed, a length over MIPS, or a matrix."""

from __future__ import annotations

import random

import numpy as np
import pandas as pd
import pytest

import ksched
from ksched.errors import InputError
from ksched.tables import NodeView, PodView
from ksched.testing import make_node, make_pod, make_table
from ksched.traces import from_jobs
from ksched.traces.edit.edits import TraceEdits, edit_trace
from ksched.traces.speeds import has_speeds, speed_matrix

JOB = [{"submit": 0, "run": 100, "cpu": 1}]
MATRIX = "job,fast,slow\na,10,40\nb,,7.5\n"


def seconds(trace):
    """Return the run time of each pod on each row of the nodes."""
    with np.errstate(divide="ignore"):
        return trace.pods["run_us"].to_numpy()[:, None] / 1e6 / speed_matrix(trace)


def kinds(trace):
    return [record.kind for record in trace.manifest.import_records()]


def files(folder, **texts):
    for name, text in texts.items():
        (folder / f"{name}.csv").write_text(text)
    return [folder / f"{name}.csv" for name in texts]


@pytest.mark.parametrize("header", ["speed", "Speed Factor", "relativeSpeed"])
def test_a_speed_divides_the_run_time(header):
    trace = from_jobs(JOB, {"cpu": [1, 1, 1], header: [2, 0.5, None]})
    assert seconds(trace).tolist() == [[50, 200, 100]]
    assert "missing-speed" in kinds(trace)


@pytest.mark.parametrize("values", [[2400, 3100], [10, 25], [1, 10], [21, 1]])
def test_speeds_like_clock_or_link_rates_get_a_question(values):
    nodes = {"cpu": [1, 1], "speed": values}
    trace = from_jobs(JOB, nodes)
    assert not has_speeds(trace)
    assert "doubtful-speed" in kinds(trace)
    assert speed_matrix(from_jobs(JOB, nodes, node_columns={"speed": "speed"})).tolist() == [values]
    assert "doubtful-speed" not in kinds(from_jobs(JOB, nodes, node_columns={"speed": ""}))


@pytest.mark.parametrize("values", [[1, 2.5], [20, 1], [10, 3]])
def test_other_speeds_are_factors(values):
    assert speed_matrix(from_jobs(JOB, {"cpu": [1, 1], "speed": values})).tolist() == [values]


def test_a_speed_in_words_is_only_a_column():
    assert not has_speeds(from_jobs(JOB, {"cpu": [1, 1], "speed": ["fast", "10 Gbps"]}))


@pytest.mark.parametrize("speed", ["0", "-1", "2,x"])
def test_a_speed_that_is_not_positive_is_refused_with_its_line(tmp_path, speed):
    (nodes,) = files(tmp_path, nodes=f"name;cpu;speed\na;1;1\nb;1;{speed}\nc;1;2\n")
    with pytest.raises(InputError, match=r"nodes.csv:3: column speed"):
        from_jobs(JOB, nodes)


@pytest.mark.parametrize("header", ["length", "Task Length (MI)", "cloudletLength"])
def test_a_length_is_divided_by_the_mips_of_a_core(header):
    trace = from_jobs({header: [4000, 1000], "pes": [2, 1]}, {"MIPS": [250, 1000], "pesNumber": [2, 4]})
    np.testing.assert_allclose(seconds(trace), [[16, 4], [4, 1]], rtol=1e-6)
    assert trace.pods["cpu_milli"].to_pylist() == [2000, 1000]
    assert trace.nodes["cpu_milli"].to_pylist() == [2000, 4000]


def test_without_requests_a_node_runs_one_job_at_a_time():
    trace = from_jobs({"length": [4000]}, {"mips": [250, 1000]})
    assert trace.pods["cpu_milli"].to_pylist() == [1000]
    assert trace.nodes["cpu_milli"].to_pylist() == [1000, 1000]
    assert "jobs: the jobs request no CPU, so a node runs one job at a time" in trace.notes


def test_a_length_without_mips_stays_a_run_time():
    trace = from_jobs({"length": [40], "cpu": [1]}, {"cpu": [1]})
    assert not has_speeds(trace)
    assert trace.pods["run_us"].to_pylist() == [40_000_000]


def test_a_run_time_beside_a_length_keeps_its_meaning_until_the_length_is_chosen():
    tables = {"length": [4000], "duration": [7], "cpu": [1]}, {"mips": [1000], "cpu": [1]}
    assert seconds(from_jobs(*tables)).tolist() == [[7]]
    assert any("--column length=length" in note for note in from_jobs(*tables).notes)
    assert seconds(from_jobs(*tables, columns={"length": "length"})).tolist() == [[4]]


def test_other_nodes_are_on_the_scale_of_the_trace(tmp_path):
    trace = from_jobs({"length": [4000]}, {"mips": [250, 1000]})
    with_mips, without = files(tmp_path, more="name,mips\nx,2000\n", other="name,cpu\nx,1\n")
    edited = edit_trace(trace, TraceEdits(nodes=str(with_mips)))
    np.testing.assert_allclose(seconds(edited), [[2]], rtol=1e-6)
    assert edited.nodes["cpu_milli"].to_pylist() == [1000]
    with pytest.raises(InputError, match="no node has MIPS"):
        edit_trace(trace, TraceEdits(nodes=str(without)))


def test_a_matrix_is_matched_by_names_and_not_by_order(tmp_path):
    jobs, nodes, matrix = files(tmp_path, jobs="id\nb\na\n", nodes="name\nSlow\nfast\n", matrix=MATRIX)
    np.testing.assert_allclose(seconds(from_jobs(jobs, nodes, run_times=matrix)), [[7.5, np.inf], [40, 10]])
    proposed = from_jobs(jobs, run_times=matrix)
    assert proposed.nodes["name"].to_pylist() == ["fast", "slow"]


def test_the_lines_of_a_matrix_may_end_with_a_separator(tmp_path):
    text = "job,fast,slow,\na,10,40,\nb,7.5,,\n"
    jobs, nodes, matrix = files(tmp_path, jobs="job\na\nb\n", nodes="name\nfast\nslow\n", matrix=text)
    np.testing.assert_allclose(seconds(from_jobs(jobs, nodes, run_times=matrix)), [[10, 40], [7.5, np.inf]])


@pytest.mark.parametrize(
    "text",
    [
        ",fast,slow\na,10,40\nb,,7.5\n",
        "Unnamed: 0,fast,slow\na,10,40\nb,,7.5\n",
        ",job,fast,slow\n0,a,10,40\n1,b,,7.5\n",
        "fast,slow,job\n10,40,a\n,7.5,b\n",
        "fast,program,slow\n10,a,40\n,b,7.5\n",
    ],
)
def test_the_names_of_a_matrix_may_be_in_any_column_or_have_no_header(tmp_path, text):
    jobs, matrix = files(tmp_path, jobs="job\na\nb\n", matrix=text)
    np.testing.assert_allclose(seconds(from_jobs(jobs, run_times=matrix)), [[10, 40], [np.inf, 7.5]])


def test_a_matrix_may_name_the_values_of_columns():
    jobs = {"submit": [0, 1, 2], "cpu": 3 * [1], "kind": ["b", "a", "b"]}
    nodes = {"name": ["x", "y"], "cpu": [4, 4], "type": ["slow", "fast"], "count": [3, 1]}
    matrix = {"task": ["a", "b", "c"], "fast": [10, 2, 1], "slow": [40, 8, 1]}
    trace = from_jobs(jobs, nodes, run_times=matrix)
    np.testing.assert_allclose(seconds(trace), [[8, 2], [40, 10], [8, 2]])
    assert trace.pods["run_us"].to_pylist()[:2] == [6_500_000, 32_500_000]
    assert "unused-run-times" in kinds(trace)


@pytest.mark.parametrize(
    ("matrix", "message"),
    [
        ("job,fast,slow\na,10,40\n", r"jobs.csv:3: column job: 'b' has no row in .*matrix.csv"),
        (MATRIX + "c,1,1\n", r"matrix.csv:4: no job of .*jobs.csv has 'c'"),
        ("job,fast,sloww\na,10,40\nb,1,1\n", r"nodes.csv:3: column name: 'slow' has no column .*\n.*'sloww'"),
        ("job,fast,slow,more\na,1,1,1\nb,1,1,1\n", r"matrix.csv, header: no node of .* has 'more'"),
        ("job,fast,slow\na,10,40\nb,,\n", r"matrix.csv:3: column job: 'b' can run on no node"),
        ("job,fast,slow\na,10,0\nb,1,1\n", r"matrix.csv:2: column slow: '0' is no run time"),
        ("job,fast,slow\na,10,1\nb,1,x\n", r"matrix.csv:3: column slow: 'x' is not a number"),
        ("job,fast,slow\na,10,inf\nb,1,1\n", r"matrix.csv:2: column slow: 'inf' .*\n.*leave the cell empty"),
        ("job,fast,slow\na,10,1\na,1,1\n", r"matrix.csv:3: column job: 'a' occurs twice"),
        ("fast,program,slow\n10 s,a,40\n1 s,b,1\n", r"matrix.csv:2: column fast: '10 s' is not a number"),
        ("job,m1,m2\na,10,1\nb,1,1\n", r"no column of .*nodes.csv has names such as 'm1'"),
    ],
)
def test_a_faulty_matrix_is_refused_with_its_file_and_line(tmp_path, matrix, message):
    jobs, nodes, matrix = files(tmp_path, jobs="job\na\nb\n", nodes="name\nfast\nslow\n", matrix=matrix)
    with pytest.raises(InputError, match=message):
        from_jobs(jobs, nodes, run_times=matrix)


def test_a_trace_with_a_matrix_keeps_its_own_nodes(tmp_path):
    jobs, matrix, nodes = files(tmp_path, jobs="job\na\nb\n", matrix=MATRIX, nodes="name,cpu\nx,1\n")
    trace = from_jobs(jobs, run_times=matrix)
    doubled = edit_trace(trace, TraceEdits(nodes="200%"))
    np.testing.assert_allclose(seconds(doubled)[0], [10, 40, 10, 40])
    with pytest.raises(InputError, match="those of its own nodes"):
        edit_trace(trace, TraceEdits(nodes=str(nodes)))


def test_outside_a_replay_a_node_has_the_speed_of_its_annotation():
    def annotated(obj, key, value):
        return obj.replaced(metadata=obj.metadata.replaced(annotations={f"ksched.dev/{key}": value}))

    nodes = [annotated(make_node(name), "speed", speed) for name, speed in (("a", "4"), ("b", "fast"), ("c", "0"))]
    view = NodeView(make_table(nodes))
    assert view.run_time(PodView(annotated(make_pod(), "requested-run-s", "60"))).tolist() == [15, 60, 60]
    assert view.run_time(PodView(make_pod())).tolist() == [np.inf] * 3


class Quickest:
    name = "Quickest"

    def score(self, cycle, pod, nodes):
        expected = nodes.run_time(pod)
        return 100 * (expected == expected.min())

    def reserve(self, cycle, pod, node):
        cycle.record(job=pod.job, expected=float(cycle.node(node).run_time(pod)[0]))


def drawn_matrix(seed):
    rng = random.Random(seed)
    cells = [[rng.choice([None, rng.randint(1, 9) * 10.0]) for _ in range(3)] + [100.0] for _ in range(12)]
    return pd.DataFrame(cells, columns=list("wxyz"), index=pd.Index([f"j{n}" for n in range(12)], name="job"))


def durations(result):
    pods = result.table("pods")
    return pods.assign(seconds=(pods["t_finished_us"] - pods["t_running_us"]) / 1e6)


@pytest.mark.slow
@pytest.mark.parametrize("cluster", [{}, {"full_model": True}])
def test_every_policy_runs_each_job_for_the_seconds_of_its_cell(cluster):
    matrix = drawn_matrix(1)
    jobs = pd.DataFrame({"job": matrix.index, "submit": range(12), "queue": ["only-z"] + 11 * ["any"]})
    nodes = {"name": list("wxyz"), "partition": [None, None, None, "only-z"]}
    trace = from_jobs(jobs, nodes, run_times=matrix.reset_index())
    result = ksched.evaluate({"default": {}, "fcfs": "fcfs", "quickest": Quickest}, trace, cluster=cluster, jobs=1)
    pods = durations(result)
    assert len(pods) == 36
    expected = [matrix.loc[job, node] for job, node in zip(pods["workload"], pods["node"], strict=True)]
    np.testing.assert_allclose(pods["seconds"].astype(float), expected, atol=2e-6)
    assert set(pods.query("workload == 'j0'")["node"]) == {"z"}
    seen = result.table("plugin_values").merge(pods.query("policy == 'quickest'"), left_on="job", right_on="workload")
    np.testing.assert_allclose(seen["expected"], seen["seconds"].astype(float), atol=1e-5)


@pytest.mark.slow
def test_the_expected_run_time_follows_the_estimates():
    nodes = {"name": ["a", "b"], "cpu": [1, 1], "speed": [0.5, 4]}
    result = ksched.evaluate({"mine": Quickest}, JOB, nodes=nodes, replay={"estimates": {"factor": 3}}, jobs=1)
    assert result.table("plugin_values")["expected"].tolist() == [75]
    assert durations(result)["seconds"].tolist() == [25]


class Transfer:
    def added_seconds(self, pod, node):
        assert pod.estimated_run_s is not None
        return 0 if node.column("site") == pod.column("data") else 80


@pytest.mark.slow
@pytest.mark.parametrize("full_model", [False, True])
def test_a_model_adds_seconds_that_no_speed_shortens(full_model):
    jobs = {"job": ["near", "far"], "submit": [0, 1000], "run": [100, 100], "cpu": [1, 1], "data": ["here", "there"]}
    nodes = {"cpu": [1], "speed": [2], "site": ["here"]}
    cluster = {"run_time": {"model": f"{__name__}:Transfer"}, "full_model": full_model}
    result = ksched.evaluate(
        {"default": {}, "mine": Quickest}, pd.DataFrame(jobs), nodes=nodes, cluster=cluster, jobs=1
    )
    assert durations(result)["seconds"].tolist() == [50, 130, 50, 130]
    assert result.table("plugin_values")["expected"].tolist() == [50, 130]
    assert result.summary(["interference_mean"])["interference_mean"].tolist() == [1, 1]
    facts = {run.axes["policy"]: run.facts for run in result.results.finished}
    assert "foresight" not in facts["default"]
    assert facts["mine"]["foresight"] == "exact"
    assert not any("columns_read" in own for own in facts.values())


@pytest.mark.slow
def test_a_resumed_job_does_the_rest_of_its_work_at_the_speed_of_its_new_node():
    # The urgent job takes the fast node after 10 s, in which the other has done 40 of its 100 s of work.
    jobs = {"job": ["long", "urgent"], "submit": [0, 10], "run": [100, 4000], "cpu": [1, 2], "priority": [0, 9]}
    nodes = {"name": ["fast", "slow"], "cpu": [2, 1], "speed": [4, 0.5]}
    keys = {"on_preemption": "resume", "defaults": "fixed"}
    result = ksched.evaluate({"mine": Quickest}, pd.DataFrame(jobs), nodes=nodes, jobs=1, **keys)
    last = durations(result).query("workload == 'long'").iloc[-1]
    assert (last["node"], last["seconds"]) == ("slow", 120)
