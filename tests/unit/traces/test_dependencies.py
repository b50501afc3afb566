"""Dependencies in a job table and in an edge list are read, offered in a warning, or refused."""

import pandas as pd
import pytest

from ksched.errors import InputError
from ksched.traces import from_jobs
from ksched.traces.jobs.edges import bytes_per_second
from ksched.traces.replaying.dependencies import dependencies

CHAIN = {"1": [], "2": ["1"], "3": ["1", "2"]}


def imported(edges=None, bandwidth=None, columns=None, *, drop_faulty=False, **cells):
    edges = None if edges is None else pd.DataFrame(edges)
    jobs = pd.DataFrame({"run": 10, "cpu": 1} | cells)
    return from_jobs(jobs, edges=edges, bandwidth=bandwidth, columns=columns, drop_faulty=drop_faulty)


def graph(trace):
    names = trace.workloads["name"].to_pylist()
    after = dependencies(trace).after
    return {name: [names[source] for source in after.get(job, ())] for job, name in enumerate(names)}


def transfers_s(trace):
    return [time_us / 1e6 for time_us in dependencies(trace).transfers_us.values()]


def warnings_of(trace, kind):
    return [record.text for record in trace.manifest.records if record.kind == kind]


@pytest.mark.parametrize(
    "cells",
    [
        [None, "1", "1|2"],
        ["[]", "[1]", "[1, 2]"],
        ["[]", "['1']", '["1", "2"]'],
        ["set()", "{1}", "(1, 2)"],
        ["[]", "[np.int64(1)]", "[np.int64(1), np.int64(2)]"],
        ["-1", "1.0", "1.0;2.0"],
        ["0", "afterok:1", "afterok:1:2(unfulfilled)"],
        [[], [1], [1, 2]],
    ],
    ids=str,
)
def test_each_spelling_of_a_list_is_read(cells):
    trace = imported(job=[1, 2, 3], depends_on=cells)
    assert graph(trace) == CHAIN


def test_quoted_names_may_have_commas_and_spaces():
    trace = imported(job=["a, b", "c d", "e"], after=["[]", "['a, b']", "['a, b', 'c d']"])
    assert graph(trace)["e"] == ["a, b", "c d"]


@pytest.mark.parametrize(("scope", "name"), [("job", "task"), ("workflow", "task"), ("dag_id", "job")])
def test_tasks_that_each_job_numbers_from_one_become_jobs(scope, name):
    trace = imported(**{scope: [1, 1, 1, 2, 2], name: [1, 2, 3, 1, 2]}, after=[None, "1", "2", None, "1"])
    assert graph(trace) == {"1/1": [], "1/2": ["1/1"], "1/3": ["1/2"], "2/1": [], "2/2": ["2/1"]}
    assert trace.workloads["parent_id"].to_pylist() == [None, 0, 0, None, 3]


def test_jobs_of_several_tasks_stay_whole_if_dependencies_name_jobs():
    trace = imported(job=[1, 1, 2, 2], task=[0, 1, 0, 1], after=[None, None, "1", "1"])
    assert graph(trace) == {"1": [], "2": ["1"]}


def test_a_task_may_wait_for_a_whole_job():
    trace = imported(job=list("aabb"), task=list("wxyz"), after=[None, "w", "a", "y"])
    assert graph(trace) == {"a/w": [], "a/x": ["a/w"], "b/y": ["a/w", "a/x"], "b/z": ["b/y"]}


def test_a_number_names_a_task_even_if_only_some_jobs_have_the_numbers_of_tasks():
    trace = imported(job=[1, 1, 2, 2, 3, 3], task=[1, 2] * 3, after=[None, "1"] * 3)
    assert graph(trace) == {f"{job}/{task}": [f"{job}/1"] * (task - 1) for job in (1, 2, 3) for task in (1, 2)}
    with pytest.raises(InputError, match="'3' names no job"):
        imported(job=[1, 1, 3, 3], task=[1, 2, 1, 2], after=[None, "1", None, "1;3"])


def test_names_that_fit_jobs_and_tasks_alike_are_refused():
    with pytest.raises(InputError, match=r"row 4.*may name a job or a task"):
        imported(job=[1, 1, 2, 2], task=[1, 2, 1, 2], after=[None, None, None, "1"])


@pytest.mark.parametrize("header", ["parents", "Predecessors", "parent_task"])
def test_a_column_of_parents_is_read_and_stays_an_own_column(header):
    trace = imported(task_id=[1, 2, 3], **{header: [None, "1", "1;2"]})
    assert graph(trace) == CHAIN
    assert any(header in name for name in trace.pods.column_names)


@pytest.mark.parametrize(
    ("header", "cells", "meaning"),
    [
        ("inputs", [None, "a", "b"], "after"),
        ("parent", [None, "a", "b"], "after"),
        ("children", ["b", "c", None], "successors"),
    ],
)
def test_another_column_that_names_rows_is_offered(header, cells, meaning):
    table = {"job": list("abc"), header: cells}
    (text,) = warnings_of(imported(**table), "unread-dependencies")
    assert f"--column {meaning}={header}" in text
    assert graph(imported(columns={meaning: header}, **table)) == {"a": [], "b": ["a"], "c": ["b"]}
    assert not warnings_of(imported(columns={meaning: ""}, **table), "unread-dependencies")


@pytest.mark.parametrize("cells", [{"level": [2, 3, 3]}, {"parent": [7, 7, 8]}, {"next": [2, 3, 1]}], ids=str)
def test_numbers_that_happen_to_be_ids_are_not_offered(cells):
    assert not warnings_of(imported(job=[1, 2, 3], **cells), "unread-dependencies")


@pytest.mark.parametrize(
    "column",
    [
        {"needs": ["['b', 'c']", "[]", "['b']"]},
        {"needs": [["b", "c"], [], ["b"]]},
        {"parent": ["x", "a", "y"]},
        {"parent": ["b", "a", "b"]},
    ],
    ids=str,
)
def test_a_column_is_offered_wherever_its_root_is_and_also_if_it_is_faulty(column):
    assert warnings_of(imported(job=list("abc"), **column), "unread-dependencies")


@pytest.mark.parametrize(
    "naming",
    [
        {"workflow_id": [1, 1, 2, 2], "task_id": [1, 2, 3, 4], "name": ["load", "fit"] * 2},
        {"workflow_id": [1, 1, 2, 2], "id": [1, 2, 3, 4], "name": ["load", "fit"] * 2},
        {"workflow_name": "montage", "workflow_id": [1, 1, 2, 2], "job": [1, 2, 3, 4]},
        {"workflow_name": "montage", "workflow_id": [1, 1, 2, 2], "task_id": [1, 2, 1, 2]},
        {"workflow_id": list("vvww"), "job_id": "j", "task_id": [1, 2, 1, 2]},
        {"dag_id": "d", "execution_date": ["2026-01-01"] * 2 + ["2026-01-02"] * 2, "task_id": [1, 2, 1, 2]},
        {"project_id": list("ppqq"), "task_id": [1, 2, 1, 2]},
        {"instance_id": [1, 1, 2, 2], "task_id": [1, 2, 1, 2]},
        {"job_id": list("aabb"), "stage_id": [1, 2, 1, 2]},
        {"task_id": [1, 1, 2, 2], "subtask_id": [1, 2, 1, 2]},
    ],
    ids=lambda naming: " ".join(naming),
)
def test_two_executions_of_a_workflow_stay_apart(naming):
    third = 3 if [1, 2, 3, 4] in naming.values() else 1
    trace = imported(**naming, parents=["[]", "[1]", "[]", f"[{third}]"])
    assert dependencies(trace).after == {1: (0,), 3: (2,)}
    assert trace.workloads["parent_id"].to_pylist() == [None, 0, None, 2]


def test_edges_that_name_their_job_are_between_its_tasks():
    edges = {"job_id": [1, 2], "source": [1, 2], "target": [2, 1]}
    trace = imported(job_id=[1, 1, 2, 2], task_id=[1, 2, 1, 2], edges=edges)
    assert graph(trace) == {"1/1": [], "1/2": ["1/1"], "2/1": ["2/2"], "2/2": []}


@pytest.mark.parametrize(
    "column",
    [
        {"parents": [0, 2, 1, 0, 0, 0]},
        {"parents": [None, 1, 3, 1, None, 2]},
        {"predecessors": [0, 1, 1, 2, 1, 3]},
        {"pred": [40, 1, 2, 3, 4, 77]},
        {"pred": [None, 35, 2, 90, 12, 77]},
    ],
    ids=str,
)
def test_counts_and_predictions_are_no_dependencies(column):
    trace = imported(job=range(1, 7), **column)
    assert not dependencies(trace).after
    assert warnings_of(trace, "unread-dependencies")


@pytest.mark.parametrize(
    ("jobs", "column"),
    [
        ([1, 2, 3, 4], {"parents": [0, 1, 2, 3]}),
        ([1, 2, 3, 4], {"parent_ids": [0, 1, 1, 1]}),
        ([11, 12, 13, 14], {"parents": [0, 11, 11, 11]}),
        ([0, 1, 2, 3], {"parents": [-1, 0, 0, 0]}),
        ([1, 2, 3, 4], {"pred": [9.5, 1, 2, 7], "parents": [None, 1, 1, 1]}),
    ],
    ids=str,
)
def test_single_numbers_that_are_no_counts_are_dependencies(jobs, column):
    assert sorted(dependencies(imported(job=jobs, **column)).after) == [1, 2, 3]


def test_a_column_that_names_only_tasks_is_read_although_jobs_could_be_meant():
    trace = imported(job=list("aabb"), task=list("xyxy"), step_id=list("yxwv"), parents=[None, "x", None, "x"])
    assert graph(trace) == {"a/x": [], "a/y": ["a/x"], "b/x": [], "b/y": ["b/x"]}


def test_no_other_names_are_sought_if_the_references_fit_the_tasks():
    trace = imported(job=list("abcd"), task=list("wxyz"), step_id=list("zywx"), after=[None, "w", None, None])
    assert graph(trace) == {"a/w": [], "b/x": ["a/w"], "c/y": [], "d/z": []}


def test_a_dependency_on_a_missing_job_is_dropped_only_on_request():
    cut = {"job": [11, 12, 13], "after": ["9", "11", "12"]}
    with pytest.raises(InputError, match=r"(?s)row 1.*'9' names no job.*1 of 3.*--drop-faulty"):
        imported(**cut)
    assert graph(imported(**cut, drop_faulty=True)) == {"11": [], "12": ["11"], "13": ["12"]}


def test_a_dependency_on_a_job_that_the_import_drops_is_no_fault():
    times = {"submit": 0, "start": [None, 0, 10], "run": [None, 10, 10], "state": ["cancelled", "done", "done"]}
    assert graph(imported(job=list("abc"), after=[None, "a", "b"], **times)) == {"b": [], "c": ["b"]}
    with pytest.raises(InputError, match="'x' names no job"):
        imported(job=list("abc"), after=[None, "a", "b;x"], **times)


@pytest.mark.parametrize(
    ("after", "message"),
    [
        ([None, "x", "y"], r"row 2.*'x'.*no other dependency matches"),
        (["c", "a", "b"], "cycle"),
        ([None, "b", None], "row 2.*cycle"),
    ],
)
def test_dependencies_that_cannot_hold_are_refused(after, message):
    with pytest.raises(InputError, match=message):
        imported(job=list("abc"), after=after)


@pytest.mark.slow
def test_a_long_chain_needs_no_recursion():
    jobs = range(1, 100_001)
    trace = imported(job=jobs, edges={"source": jobs[:-1], "target": jobs[1:]})
    assert len(dependencies(trace).after) == len(jobs) - 1


@pytest.mark.parametrize(
    "headers",
    [
        "source target",
        "From To",
        "src dst",
        "parent child",
        "parent_id child_id",
        "sourceTask targetTask",
        "depends_on task",
        "job children",
    ],
)
def test_the_ends_of_edges_have_many_names(headers):
    edges = dict(zip(headers.split(), ([1, 1, 2], [2, 3, 3]), strict=True))
    assert graph(imported(job=[1, 2, 3], edges=edges)) == CHAIN


@pytest.mark.parametrize(
    ("header", "value", "bandwidth"),
    [
        ("transfer_s", 2.5, None),
        ("transfer_ms", 2500, None),
        ("Comm Cost", 2.5, None),
        ("weight", 2.5, None),
        ("weight", 25, 10),
        ("bytes", 25e6, "10MB/s"),
        ("data_size_mb", 25, "80 Mbit/s"),
        ("size (MiB)", 25, "10MiB/s"),
    ],
)
def test_an_edge_has_a_time_or_a_size(header, value, bandwidth):
    edges = {"source": ["a"], "target": ["b"], header: [value]}
    assert transfers_s(imported(job=["a", "b"], edges=edges, bandwidth=bandwidth)) == [2.5]


def test_edges_join_the_column_and_the_data_of_repeated_ones_adds_up():
    edges = {"source": [1, 1], "target": [3, 3], "transfer_s": [1, 2]}
    trace = imported(job=[1, 2, 3], after=[None, "1", None], edges=edges)
    assert graph(trace) == {"1": [], "2": ["1"], "3": ["1"]}
    assert transfers_s(trace) == [0, 3]


def test_edges_may_name_their_workflow():
    edges = {"workflow": ["x", "y"], "source": [1, 2], "target": [2, 1]}
    trace = imported(workflow=list("xxyy"), task=[1, 2, 1, 2], edges=edges)
    assert graph(trace) == {"x/1": [], "x/2": ["x/1"], "y/1": ["y/2"], "y/2": []}


@pytest.mark.parametrize("known", [{}, {"transfer_s": [1], "edge_id": [1]}])
def test_an_unknown_column_of_edges_gets_a_warning(known):
    trace = imported(job=["a", "b"], edges={"source": ["a"], "target": ["b"], "payload": [5], **known})
    (text,) = warnings_of(trace, "missing-column")
    assert "payload" in text


@pytest.mark.parametrize(
    ("further", "bandwidth", "message"),
    [
        ({"bytes": [5]}, None, "need a bandwidth"),
        ({"transfer_s": [5]}, "1MB/s", "no column has the size"),
        ({"transfer_s": [-5]}, None, "row 1.*negative"),
        ({"bytes": [5]}, "10", "no number with a unit"),
        ({"bytes": [5]}, "10mb/s", "bits or in bytes"),
        ({"bytes": [5]}, "0MB/s", "not above 0"),
        ({"target": ["z"]}, None, "'z' is not the name of one job"),
    ],
)
def test_edges_that_cannot_be_used_are_refused(further, bandwidth, message):
    with pytest.raises(InputError, match=message):
        imported(job=["a", "b"], edges={"source": ["a"], "target": ["b"]} | further, bandwidth=bandwidth)


def test_a_bandwidth_needs_edges():
    with pytest.raises(InputError, match="no edge list"):
        imported(job=["a"], bandwidth="1MB/s")


def test_bits_and_bytes_are_told_apart():
    speeds = {text: bytes_per_second(text) for text in ("1Gbps", "1Gb/s", "1GB/s", "1GBps", "2KiB/s", "8 bits/s")}
    assert list(speeds.values()) == [125e6, 125e6, 1e9, 1e9, 2048, 1]


@pytest.mark.parametrize(
    "naming", [{"id": [1, 2, 3], "name": list("xyz")}, {"Activity": ["t1", "t2", "t3"]}, {"node": [1, 2, 3]}], ids=str
)
def test_the_jobs_are_named_by_the_column_that_dependencies_use(naming):
    first, second, third = map(str, next(iter(naming.values())))
    jobs = pd.DataFrame(naming | {"run": 10, "cpu": 1, "preds": [None, first, second]})
    assert graph(from_jobs(jobs)) == {first: [], second: [first], third: [second]}


def test_a_column_of_parents_is_never_dropped_in_silence():
    with pytest.raises(InputError, match="cycle"):
        imported(job=list("abc"), parents=list("cab"))
    with pytest.raises(InputError, match="names no job"):
        imported(job=list("abc"), parents=list("xab"))
    assert warnings_of(imported(job=list("abc"), parents=list("xyb")), "unread-dependencies")
    assert warnings_of(imported(job=[1, 2, 3], parents=[None, "1FS", "2FS"]), "unread-dependencies")
    assert warnings_of(imported(parents=["[]", "[1]"]), "unread-dependencies")


def test_a_second_column_is_named_unless_it_repeats_the_first():
    table = {"job": list("abc"), "pred1": [None, None, "a"]}
    (text,) = warnings_of(imported(**table, pred2=[None, None, "b"]), "unread-dependencies")
    assert "add them to the lists in pred1" in text
    assert not warnings_of(imported(**table, children=["c", None, None]), "unread-dependencies")


def test_edges_that_count_from_zero_do_not_pass_for_jobs_that_count_from_one():
    with pytest.raises(InputError, match="'0' names no job"):
        imported(job=[1, 2, 3], edges={"source": [0, 0, 1], "target": [1, 2, 2]})


def test_a_workflow_has_its_unconnected_jobs_too():
    trace = imported(workflow=list("xxxy"), job=list("abcd"), after=[None, "a", None, None])
    assert trace.workloads["parent_id"].to_pylist() == [None, 0, 0, None]


def test_each_execution_of_a_workflow_has_its_own_tasks():
    trace = imported(dag_id="d", run_id=list("ppqq"), task_id=list("abab"), upstream_task_ids=["[]", "a"] * 2)
    assert graph(trace) == {"d/p/a": [], "d/p/b": ["d/p/a"], "d/q/a": [], "d/q/b": ["d/q/a"]}


def test_a_latency_adds_to_the_time_of_the_bytes():
    edges = {"source": ["a"], "target": ["b"], "Data (Mb)": [800], "latency_ms": [500]}
    assert transfers_s(imported(job=["a", "b"], edges=edges, bandwidth="100Mbps")) == [8.5]
    with pytest.raises(InputError, match="need a bandwidth"):
        imported(job=["a", "b"], edges=edges)


def test_parts_of_an_edge_list_in_a_job_table_get_a_warning():
    assert warnings_of(imported(job=list("abcc"), after=[None, None, "a", "b"]), "repeated-rows")
    assert warnings_of(imported(job=list("ab"), after=[None, "a"], transfer_s=[None, 3]), "missing-column")


@pytest.mark.parametrize(
    "text",
    [
        "task,source,b,c\nsource,0,4,2\nb,0,0,3\nc,0,0,0\n",
        ",c,b,source\nsource,2,4,\nb,3,,\nc,,,\n",
        "from/to,source,b,c\nc,-1,-1,0\nsource,0,4,2\nb,-1,0,3\n",
    ],
)
def test_a_square_matrix_has_edges_from_row_to_column(text, tmp_path):
    (tmp_path / "graph.csv").write_text(text)
    trace = from_jobs({"job": ["source", "b", "c"], "run": 10, "cpu": 1}, edges=tmp_path / "graph.csv")
    assert dependencies(trace).transfers_us == {(1, 0): 4e6, (2, 0): 2e6, (2, 1): 3e6}


def test_a_matrix_of_ones_or_zeros_carries_no_data():
    trace = imported(job=[0, 1, 2], edges={0: [0, 0, 0], 1: [1, 0, 0], 2: [1, 1, 0]})
    assert (graph(trace), transfers_s(trace)) == ({"0": [], "1": ["0"], "2": ["0", "1"]}, [])
    assert graph(imported(job=["a", "b"], edges={"job": ["a", "b"], "a": 0, "b": 0})) == {"a": [], "b": []}


def test_a_matrix_with_two_ways_to_write_no_edge_is_refused():
    with pytest.raises(InputError, match="0 may be an edge or none"):
        imported(job=["a", "b"], edges={"job": ["a", "b"], "a": [-1, -1], "b": [0, -1]})


def test_a_list_may_be_longer_than_pythons_limit_for_a_cell(tmp_path):
    names = [f"{number:060}-map" for number in range(2200)]
    jobs = pd.DataFrame({"job": [*names, "last"], "run": 1, "cpu": 1, "after": [""] * len(names) + [names]})
    jobs.to_csv(tmp_path / "jobs.csv", index=False)
    assert len(graph(from_jobs(tmp_path / "jobs.csv"))["last"]) == len(names)
