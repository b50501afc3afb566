"""The columns of a user's tables, from the import to the plugins and the stored results."""

from __future__ import annotations

import dataclasses
import functools
import math
import random
import re

import numpy as np
import pandas as pd
import pytest

import ksched
from ksched.errors import InputError, PluginError
from ksched.report import RunTables, all_metrics
from ksched.report.data.results import TablesWithOwnColumns
from ksched.report.metrics.delay import slowdown_past_deadlines
from ksched.tables import NodeView, PodView
from ksched.tables.pod_columns import PodColumns
from ksched.testing import check_plugin, make_node, make_pod, make_table
from ksched.traces import from_jobs
from ksched.traces.edit.edits import TraceEdits, edit_trace
from ksched.traces.own_columns import own_columns
from ksched.traces.replaying.nodes import cluster_nodes

JOBS = "job,submit,run,cpu,mem_gb,Data Site,weight\na,0,100,1,1,west,2\nb,1,100,1,1,NA,\nc,2,100,1,1,east,0.5\n"
NODES = "name,cpu,mem_gb,zone,site,tier,CPU Type\nn0,8,16,US East,east,1.10,Xeon Gold\nn1,8,16,eu,west,,EPYC\n"
NODES += "n2,8,16,eu,NA,2,EPYC\n"


@pytest.fixture
def tables(tmp_path):
    (tmp_path / "jobs.csv").write_text(JOBS)
    (tmp_path / "nodes.csv").write_text(NODES)
    return tmp_path / "jobs.csv", tmp_path / "nodes.csv"


def cells(table):
    return {header: column.to_pylist() for header, column in own_columns(table).items()}


def placements(result, policy="mine"):
    pods = result.table("pods")
    pods = pods[pods["policy"] == policy]
    return dict(zip(pods["workload"].astype(str), pods["node"].astype(str), strict=True))


def test_a_trace_keeps_the_jobs_own_columns_and_all_of_the_nodes(tables):
    trace = from_jobs(*tables)
    assert cells(trace.pods) == {"Data Site": ["west", "NA", "east"], "weight": [2, None, 0.5]}
    assert cells(trace.nodes)["zone"] == ["US East", "eu", "eu"]
    assert cells(trace.nodes)["mem_gb"] == [16, 16, 16]
    own = [column.header for column in trace.manifest.readings[0].columns if not column.meaning]
    assert own == ["Data Site", "weight"]


def test_valid_node_columns_are_labels_as_they_were_written(tables):
    nodes = NodeView(make_table(cluster_nodes(from_jobs(*tables))))
    assert nodes.label("site").tolist() == ["east", "west", "NA"]
    assert nodes.label("tier").tolist() == ["1.10", "", "2"]
    assert nodes.label("zone").tolist() == ["US-East", "eu", "eu"]
    assert "CPU Type" not in nodes.label_keys
    assert nodes.column("CPU Type").tolist() == ["Xeon Gold", "EPYC", "EPYC"]
    np.testing.assert_array_equal(nodes.column("tier"), [1.1, np.nan, 2])


@pytest.mark.parametrize(
    ("written", "expected"),
    [
        (["007", "8"], ["007", "8"]),
        (["12345678901234567", "1"], ["12345678901234567", "1"]),
        (["1,5", "n/a"], [1.5, None]),
        (["1e3", "-2"], [1000, -2]),
        (["none", "gold"], ["none", "gold"]),
        (["3", "high"], ["3", "high"]),
        (["", "x"], ["", "x"]),
    ],
)
def test_a_column_is_numbers_only_if_no_cell_changes_its_meaning(tmp_path, written, expected):
    rows = "".join(f"0;5;1;{cell}\n" for cell in written)
    (tmp_path / "jobs.csv").write_text(f"submit;run;cpu;mine\n{rows}")
    assert cells(from_jobs(tmp_path / "jobs.csv").pods) == {"mine": expected}


def test_a_data_frame_keeps_booleans_and_long_integers_as_text():
    jobs = pd.DataFrame({"submit": 0, "run": 5, "cpu": 1, "gold": [True, False], "key": [2**60 + 1, 1], "k": [1, 2]})
    assert cells(from_jobs(jobs).pods) == {"gold": ["true", "false"], "key": [str(2**60 + 1), "1"], "k": [1, 2]}


def test_columns_can_be_dropped(tables):
    trace = from_jobs(*tables, drop_columns=["WEIGHT", "nodes.site"])
    assert list(cells(trace.pods)) == ["Data Site"]
    assert "site" not in cells(trace.nodes)
    assert "site" not in dict(trace.nodes["labels"][0].as_py())
    assert "jobs, ignored columns: weight" in trace.notes
    bare = from_jobs(*tables, drop_columns="*")
    assert cells(bare.pods) == cells(bare.nodes) == {}


@pytest.mark.parametrize(("name", "message"), [("wieght", "did you mean 'weight'"), ("run", "--column run=")])
def test_dropping_a_column_that_is_not_kept_is_refused(tables, name, message):
    with pytest.raises(InputError, match=message):
        from_jobs(*tables, drop_columns=[name])


def test_the_log_of_a_batch_system_keeps_no_further_column(tmp_path):
    header = "JobID|Submit|Start|End|AllocTRES|State|WorkDir\n"
    row = "1|2024-01-01T00:00:00|2024-01-01T00:00:00|2024-01-01T01:00:00|cpu=1,mem=1G,node=1|COMPLETED|/home/ann\n"
    (tmp_path / "sacct.txt").write_text(header + row)
    assert cells(from_jobs(tmp_path / "sacct.txt").pods) == {}


def test_objects_from_no_table_give_their_label_or_annotation():
    pue = make_node("a", labels={"disk": "ssd", "topology.kubernetes.io/zone": "z1"})
    pue = pue.replaced(metadata=pue.metadata.replaced(annotations={"pue": "1.2"}))
    nodes = NodeView(make_table([pue, make_node("b", labels={"rack-id": "007"})]))
    assert nodes.column("disk").tolist() == ["ssd", ""]
    assert nodes.column("zone").tolist() == ["z1", ""]
    assert nodes.column("rack-id").tolist() == ["", "007"]
    np.testing.assert_array_equal(nodes.column("pue"), [1.2, np.nan])
    with pytest.raises(PluginError, match=r'column "dsk", which no node has\s+did you mean "disk"\? nodes have: '):
        nodes.column("dsk")

    pods = PodColumns(
        PodView(make_pod(name, labels=labels)) for name, labels in (("x", {"w": "3", "t": "a"}), ("y", {}))
    )
    assert pods[0].column("w") == 3
    assert math.isnan(pods[1].column("w"))
    np.testing.assert_array_equal(pods.column("w"), [3, np.nan])
    assert pods.column("t").tolist() == ["a", ""]


class Near:
    name = "Near"

    def score(self, cycle, pod, nodes):
        return 100 * (nodes.column("site") == pod.column("Data Site"))


class CachedNear(Near):
    node_local = True


class OnlyNear:
    name = "OnlyNear"
    node_local = True

    def filter(self, cycle, pod, nodes):
        return nodes.column("site") == pod.column("Data Site")


def test_the_contract_check_skips_what_needs_a_column():
    check_plugin(CachedNear)
    checks = ksched.testing.plugin_checks(Near)
    assert not any(check.violation() for check in checks)
    assert checks[0].subject.needed_input == 'column "site"'


def drawn_tables(seed):
    """Return jobs with equal requests that queue, each with a site, and a node for each site."""
    rng = random.Random(seed)
    sites = ["a", "b", "c"]
    jobs = pd.DataFrame({"job": [f"j{n}" for n in range(120)], "submit": range(120), "run": 20, "cpu": 1})
    jobs["Data Site"] = [rng.choice(sites) for _ in range(120)]
    return jobs, pd.DataFrame({"name": sites, "cpu": 4, "site": sites})


@pytest.mark.slow
@pytest.mark.parametrize("expand", ["workloads", "pods"])
@pytest.mark.parametrize(("plugin", "cpu"), [(CachedNear, 64), (OnlyNear, 4)])
def test_a_cached_plugin_never_gets_the_result_of_a_pod_with_another_cell(plugin, cpu, expand):
    jobs, nodes = drawn_tables(1)
    result = ksched.evaluate({"mine": plugin}, jobs, nodes=nodes.assign(cpu=cpu), replay={"expand": expand}, jobs=1)
    assert placements(result) == dict(zip(jobs["job"], jobs["Data Site"], strict=True))


@pytest.mark.slow
@pytest.mark.parametrize("replay", [{"expand": "workloads"}, {"expand": "pods"}, {"mode": "snapshot"}])
def test_each_task_of_a_job_has_the_cells_of_its_own_row(replay):
    jobs, nodes = drawn_tables(2)
    tasks = jobs.head(6).assign(job="one", task=range(6), submit=0)
    result = ksched.evaluate({"mine": Near}, tasks, nodes=nodes.assign(cpu=8), replay=replay, jobs=1)
    pods = result.table("pods").sort_values("replica")
    assert pods["node"].tolist() == tasks["Data Site"].tolist()
    assert result.table("job_columns").sort_values("replica")["x_Data Site"].tolist() == tasks["Data Site"].tolist()


class Heaviest:
    name = "Heaviest"

    def plan_jobs(self, plan, jobs, nodes):
        plan.fill(np.argsort(-jobs.column("weight")))


class Batched:
    name = "Batched"

    def place(self, cycle, pods, nodes):
        return (pods.column("Data Site")[:, None] == nodes.column("site")).argmax(axis=1)


class Apart:
    name = "Apart"

    def filter(self, cycle, pod, nodes):
        running = cycle.running
        return ~np.isin(nodes.rows, running.rows[running.column("Data Site") != pod.column("Data Site")])


class ByTier:
    def speed(self, pod, node, neighbours):
        return node.column("tier") * pod.column("weight")


@pytest.mark.slow
def test_job_policies_batches_and_running_pods_have_the_columns():
    jobs, nodes = drawn_tables(3)
    jobs = jobs.head(9).assign(submit=0, weight=[3, 1, 4, 1.5, 5, 9, 2, 6, 5.5])
    ordered = ksched.evaluate({"mine": Heaviest}, jobs, nodes=nodes.head(1).assign(cpu=1), jobs=1).table("pods")
    assert (
        ordered.sort_values("t_scheduled_us")["workload"].tolist() == jobs.sort_values("weight")["job"].tolist()[::-1]
    )

    result = ksched.evaluate({"mine": Batched, "apart": Apart}, jobs, nodes=nodes.assign(cpu=9), jobs=1)
    assert placements(result) == dict(zip(jobs["job"], jobs["Data Site"], strict=True))
    apart = result.table("pods").query("policy == 'apart'")
    assert (apart.groupby(["node", "t_scheduled_us"], observed=True)["Data Site"].nunique() == 1).all()


@pytest.mark.slow
def test_a_run_time_model_has_the_columns():
    jobs = [{"job": "a", "submit": 0, "run": 60, "cpu": 1, "weight": 3}]
    model = {"run_time": {"model": f"{__name__}:ByTier"}}
    result = ksched.evaluate({"mine": {}}, jobs, nodes=[{"cpu": 1, "tier": 2}], cluster=model, jobs=1)
    assert result.table("jobs")["jct_s"].tolist() == [10]


class Reading:
    name = "Reading"

    def __init__(self, subject="job", header=""):
        self.subject = subject
        self.header = header

    def score(self, cycle, pod, nodes):
        (pod if self.subject == "job" else nodes).column(self.header)
        return np.zeros(len(nodes))


@pytest.mark.slow
@pytest.mark.parametrize(
    ("subject", "header", "message"),
    [
        ("job", "run", "which ksched itself reads as run\n  read pod.estimated_run_s"),
        ("job", "Weight", 'did you mean "weight"\\? jobs have: Data Site, cpu, job, mem_gb, run, submit, weight'),
        ("job", "site", "the nodes have it: write nodes.column"),
        ("node", "weight", "nodes have: CPU Type, cpu, mem_gb, name, site, tier, zone; the jobs have it"),
    ],
)
def test_a_column_that_cannot_be_read_is_an_error_with_the_remedy(tables, subject, header, message):
    with pytest.raises(InputError, match=message):
        ksched.evaluate({"mine": Reading(subject, header)}, tables[0], nodes=tables[1], jobs=1)


@pytest.mark.slow
def test_a_run_notes_the_columns_that_its_policy_read(tables):
    result = ksched.evaluate({"default": {}, "mine": Near}, tables[0], nodes=tables[1], jobs=1)
    assert placements(result) == {"a": "n1", "b": "n2", "c": "n0"}
    read = {run.axes["policy"]: run.facts.get("columns_read") for run in result.results.finished}
    assert read == {"default": None, "mine": {"job": ["Data Site"], "node": ["site"]}}
    nodes = result.table("node_columns").query("policy == 'mine'")
    assert dict(zip(nodes["node"], nodes["x_site"], strict=True)) == {"n0": "east", "n1": "west", "n2": "NA"}


@pytest.mark.slow
@pytest.mark.parametrize(
    "edit",
    [
        {"from": "30s", "to": "90s"},
        {"sample": "40%"},
        {"load": 2},
        {"draw": 1},
        {"where": "submit > 50"},
        {"nodes": "200%"},
        {"requests": {"cpu": 0.5}},
        {"mark_nodes": [{"share": "50%", "labels": "disk=ssd"}]},
    ],
)
def test_cells_follow_their_rows_through_an_edit_and_a_stored_trace(tmp_path, edit):
    jobs, nodes = drawn_tables(4)
    ksched.traces.write_trace(from_jobs(jobs.assign(own=jobs["job"]), nodes), tmp_path / "trace")
    trace = edit_trace(ksched.load_trace(tmp_path / "trace"), TraceEdits.model_validate(edit))
    names = dict(zip(trace.workloads["workload_id"].to_pylist(), trace.workloads["name"].to_pylist(), strict=True))
    assert cells(trace.pods)["own"] == [re.match(r"j\d+", names[n])[0] for n in trace.pods["workload_id"].to_pylist()]
    assert cells(trace.nodes)["site"] == [name[0] for name in trace.nodes["name"].to_pylist()]
    counts = pd.Series(trace.nodes["count"].to_pylist()).groupby(cells(trace.nodes)["site"]).sum()
    assert counts.nunique() == 1


def test_joined_traces_keep_the_columns_of_either(tmp_path):
    jobs, nodes = drawn_tables(5)
    ksched.traces.write_trace(from_jobs(jobs.head(1).assign(weight=2), nodes), tmp_path / "other")
    edits = TraceEdits(join=str(tmp_path / "other"))
    joined = edit_trace(from_jobs(jobs.head(1).assign(colour="red"), nodes), edits)
    assert cells(joined.pods)["weight"] == [None, 2]
    assert cells(joined.pods)["colour"] == ["red", None]
    with pytest.raises(InputError, match="weight has numbers in one trace and text in the other"):
        edit_trace(from_jobs(jobs.head(1).assign(weight="heavy"), nodes), edits)


def test_a_unique_column_does_not_unbalance_the_racks_of_a_smaller_cluster():
    nodes = pd.DataFrame({"name": list("abcd"), "cpu": 4, "rack": list("xxyy"), "serial": ["s1", "s2", "s3", "s4"]})
    halved = edit_trace(from_jobs(drawn_tables(6)[0], nodes), TraceEdits(nodes="50%"))
    assert halved.nodes["rack"].to_pylist() == ["x", "y"]


def test_only_a_users_code_gets_the_own_columns_even_under_a_built_in_name(tables, monkeypatch):
    result = ksched.evaluate({"default": {}}, tables[0], nodes=tables[1], jobs=1, progress=False)
    run = RunTables(ksched.open_results(result).finished[0])
    built_in = all_metrics()["job_wait_mean"]

    @functools.wraps(built_in.function)
    def total_weight(tables):
        return tables.jobs["weight"].sum()

    assert dataclasses.replace(built_in, function=total_weight)(run) == {"": 2.5}
    monkeypatch.setattr(TablesWithOwnColumns, "__init__", lambda *_: pytest.fail("the tables were extended"))
    assert slowdown_past_deadlines(run) == {"": 1.0}  # a limit, which no list of metrics has
    assert built_in(run) == {"": 0.0}
