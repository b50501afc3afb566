"""Edits that resize one kind of node, or mark a share of the nodes or jobs."""

from collections import Counter

import pytest
from typer.testing import CliRunner

import ksched
from ksched.cli.app import app
from ksched.errors import InputError
from ksched.traces import from_jobs, load_trace, write_trace
from ksched.traces.edit import TraceEdits, edit_trace
from ksched.traces.replaying.nodes import cluster_nodes

NODES = [
    {"name": "cpu", "count": 8, "cpu": 8, "gpu": 0, "labels": "tier=a"},
    {"name": "small", "count": 2, "cpu": 8, "gpu": 1, "gpu_model": "T4", "partition": "gpu"},
    {"name": "large", "count": 2, "cpu": 16, "gpu": 4, "gpu_model": "V100", "partition": "gpu"},
]
JOBS = [
    {"job": f"j{n}", "submit": n, "run": 30, "cpus": 1, "user": "ab"[n % 2], "node_selector": "tier=a" * (n % 2)}
    for n in range(20)
]


def edited(**edits):
    return edit_trace(from_jobs(JOBS, NODES), TraceEdits.model_validate(edits))


def kinds(trace):
    return Counter(node.name.partition("-")[0] for node in cluster_nodes(trace))


@pytest.mark.parametrize(
    ("counts", "expected"),
    [
        ({"T4": "5"}, {"cpu": 8, "small": 5, "large": 2}),
        ({"cpu": "50%", "large": "0"}, {"cpu": 4, "small": 2}),
        ({"gpu": "8"}, {"cpu": 8, "small": 4, "large": 4}),
        ({"gpus > 0 and cpu < 10": "1"}, {"cpu": 8, "small": 1, "large": 2}),
        ({"labels == 'tier=a'": "1"}, {"cpu": 1, "small": 2, "large": 2}),
        ({"all": "6"}, {"cpu": 4, "small": 1, "large": 1}),
    ],
)
def test_the_count_of_one_kind_changes_and_the_others_stay(counts, expected):
    assert kinds(edited(node_counts=counts)) == expected


@pytest.mark.parametrize(
    ("edits", "message"),
    [
        ({"node_counts": {"A100": "2"}}, r"(?s)no node matches 'A100'.*small \(8 CPU, 1 T4 GPU\)"),
        ({"node_counts": {"gpu > 0": "2"}}, "gpu is not a node column"),
        ({"node_counts": {"T4": "many"}}, "is not a number of nodes"),
        ({"mark_nodes": {"taints": "a=b"}}, "taints 'a=b'"),
        ({"mark_jobs": {"share": "150%", "labels": "a=b"}}, "not a valid share"),
    ],
)
def test_invalid_edits_are_named(edits, message):
    with pytest.raises(InputError, match=message):
        edited(**edits)


def test_a_mark_draws_an_exact_share_of_the_selected_nodes():
    trace = edited(mark_nodes={"share": "25%", "where": "gpus == 0", "labels": "disk=ssd", "taints": "x:NoSchedule"})
    marked = [node for node in cluster_nodes(trace) if node.metadata.labels.get("disk") == "ssd"]
    assert [(node.metadata.labels["tier"], len(node.spec.taints)) for node in marked] == [("a", 1)] * 2
    assert kinds(trace) == {"cpu": 8, "small": 2, "large": 2}


def test_larger_shares_of_jobs_contain_smaller_ones():
    def marked(share, seed=0):
        texts = edited(mark_jobs={"share": share, "labels": "a=b"}, seed=seed).workloads["source_meta"].to_pylist()
        return {row for row, text in enumerate(texts) if text}

    assert len(marked("25%")) == 5
    assert marked("25%") < marked("50%") != marked("50%", seed=1)


@pytest.mark.slow
def test_marked_jobs_run_on_the_marked_nodes_and_keep_their_own_selectors():
    edit = {
        "mark_nodes": {"share": 0.5, "labels": "disk=ssd", "taints": "ssd:NoSchedule"},
        "mark_jobs": {"where": "user == b", "node_selector": "disk=ssd", "tolerations": "ssd"},
        "node_counts": {"V100": 3},
    }
    pods = ksched.evaluate({"default": {}}, JOBS, nodes=NODES, edit=edit, jobs=1, progress=False).table("pods")
    of_b = pods.workload.str.removeprefix("j").astype(int) % 2 == 1
    assert pods.node[of_b].str.startswith("cpu-marked").all()
    assert not pods.node[~of_b].str.contains("marked").any()


def test_the_command_takes_counts_and_marks(tmp_path):
    write_trace(from_jobs(JOBS, NODES), tmp_path / "in")
    options = ["--node-count", "gpus == 0=50%", "--mark-jobs", "{share: 0.1, tolerations: x}"]
    assert (
        CliRunner().invoke(app, ["traces", "edit", f"{tmp_path}/in", "-o", f"{tmp_path}/out", *options]).exit_code == 0
    )
    trace = load_trace(tmp_path / "out")
    assert kinds(trace)["cpu"] == 4
    assert trace.manifest.edits[-1].endswith("2 of 20 jobs")


@pytest.mark.parametrize("kind", ["cpu", "name == cpu"])
def test_a_name_selects_its_marked_and_added_nodes(kind):
    trace = edited(mark_nodes={"share": "50%", "where": "cpu", "labels": "disk=ssd"}, node_counts={kind: "20"})
    assert kinds(trace)["cpu"] == 20
    assert kinds(edit_trace(trace, TraceEdits(node_counts={kind: "4"})))["cpu"] == 4
    assert kinds(edit_trace(trace, TraceEdits(node_counts={"cpu-marked": "1"})))["cpu"] == 11


def test_a_mark_that_is_no_mapping_gets_an_example():
    result = CliRunner().invoke(app, ["traces", "edit", "in", "-o", "out", "--mark-nodes", "disk=ssd"])
    assert "{share: 30%, labels: disk=ssd}" in result.output + getattr(result.exception, "hint", "")
