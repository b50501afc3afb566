"""Disjoint cells as replicates, and the named workloads that have them."""

import io
import re

import numpy as np
import pandas as pd
import pytest
import yaml
from rich.console import Console

import ksched
from ksched.errors import InputError
from ksched.experiments import load_experiment
from ksched.report.page.screen import one_screen
from ksched.traces.edit import TraceEdits, edit_trace
from ksched.traces.edit.cells import deal_jobs
from ksched.traces.replaying.nodes import cluster_nodes
from ksched.traces.trace import column
from tests.e2e.recordings import Recording

QUIET = {"jobs": 1, "progress": False}


def cloud(jobs=400, small=24, large=9):
    draws = np.random.default_rng(1)
    table = pd.DataFrame(
        {
            "job": [f"j{number}" for number in range(jobs)],
            "submit": np.arange(jobs) * 10,
            "run": draws.integers(100, 1500, jobs),
            "cpu": 0.25,
            "mem_gb": 1,
            "labels": [f"batch=b{number // 5}" for number in range(jobs)],
        }
    )
    nodes = pd.DataFrame({"name": ["small", "large"], "cpu": [8, 16], "mem_gb": 64, "count": [small, large]})
    return ksched.traces.from_jobs(table, nodes)


def cells_of(trace, count):
    return [edit_trace(trace, TraceEdits(cell=(number, count))) for number in range(1, count + 1)]


def test_each_job_is_in_one_cell_with_its_batch():
    names = [cell.workloads["name"].to_pylist() for cell in cells_of(cloud(), 8)]
    assert sorted(int(name[1:]) for cell in names for name in cell) == list(range(400))
    assert [len({int(name[1:]) // 5 for name in cell}) for cell in names] == [10] * 8
    assert [len(cell) for cell in names] == [50] * 8


def test_each_pool_is_divided_evenly():
    cores = [[node.status.allocatable["cpu"].value() for node in cluster_nodes(one)] for one in cells_of(cloud(), 8)]
    assert [own.count(8) for own in cores] == [3] * 8
    assert sorted(own.count(16) for own in cores) == [1] * 7 + [2]


def test_the_first_cells_divide_into_the_same_cells_again():
    tables = cloud().tables()
    assert (deal_jobs(tables, 16) // 4 == deal_jobs(tables, 4)).all()


def test_a_service_stays_together_and_a_daemon_set_is_everywhere(tmp_path):
    recording = Recording()
    for node in "abcd":
        recording.node(node)
        recording.pod(f"agent-{node}", node, -1, service="agent", kind="DaemonSet")
    for service in ("web", "db"):
        for number in range(3):
            recording.pod(f"{service}-{number}", "a", number, service=service)
    cells = cells_of(ksched.load_trace(recording.trace(tmp_path, 4)), 2)
    assert [sorted(np.unique(column(cell.pods, "workload_id"), return_counts=True)[1]) for cell in cells] == [
        [1, 3]
    ] * 2


@pytest.mark.parametrize(
    ("trace", "keys", "message"),
    [
        ({"large": 3}, {}, "has 3 nodes, too few for 8 cells"),
        ({"jobs": 20}, {}, "4 independent jobs, too few for 8 cells"),
        ({}, {"seed": [9]}, "seed 9 selects none of the 8 cells"),
        ({}, {"edit": {"cell": [1, 2]}}, "cells cannot divide"),
    ],
)
def test_cells_that_cannot_be_made_are_refused(trace, keys, message):
    with pytest.raises(InputError, match=message):
        ksched.evaluate("default", cloud(**trace), replicates={"cells": 8}, **keys, **QUIET)


@pytest.mark.slow
def test_the_value_and_the_test_come_from_the_same_runs():
    keys = {"replicates": {"cells": 8}, "primary": ["nodes_in_use_mean"]}
    result = ksched.evaluate({"default": {}, "first": "FirstFit"}, cloud(large=8), **keys, **QUIET)
    assert len(result.results.finished) == 16
    (finding,) = result.answer.findings
    assert (finding.result.verdict, finding.result.counts) == ("better", (8, 0, 0))
    pods = result.table("pods", policy="first")
    nodes = result.comparison.mean("first", finding.result.workload, "nodes_in_use_mean")
    assert len(pods) == 400 and nodes == pytest.approx(1, abs=0.05)
    assert "Values are per cell of 4 nodes." in str(result.answer) and "all 8 cells" in str(result.answer)
    console = Console(width=100, file=io.StringIO(), record=True)
    console.print(one_screen(result.comparison, console.width))
    low, high = re.search(r"95% CI per cell:\s+(\d+)\s+to\s+(\d+)%", console.export_text()).groups()
    assert 50 < int(low) <= int(high) <= 75  # one node in place of at most four


@pytest.mark.slow
@pytest.mark.parametrize(("cells", "is_seen"), [(8, False), (4, True)])
def test_a_search_may_train_on_other_cells(tmp_path, cells, is_seen):
    pytest.importorskip("optuna", reason="needs the extra tune")
    ksched.traces.write_trace(cloud(), tmp_path / "trace")
    train = {"trace": {"train": {"path": "trace", "replicates": {"cells": cells}}}, "seed": [3, 4]}
    experiment = {
        "name": "cells",
        "baseline": {"policy": "default"},
        "axes": {"policy": {"default": {}, "mix": {"score": {"BestFit": "${weight}"}}}, "seed": [1, 2, 5, 6, 7, 8]},
        "trace": {"path": "trace", "replicates": {"cells": 8}},
        "tune": {"arguments": {"weight": [1, 2]}, "goal": "nodes_in_use_mean", "train": train, "trials": 1},
    }
    (tmp_path / "tune.yaml").write_text(yaml.safe_dump(experiment))
    tuned = ksched.tune(tmp_path / "tune.yaml", tmp_path / "out", jobs=1)
    assert any("same recorded trace" in remark for remark in tuned.remarks) == is_seen


@pytest.mark.parametrize(("more", "seeds"), [({}, 8), ({"replicates": {"cells": 16}}, 16), ({"replicates": None}, 1)])
def test_azure_has_cells_unless_told_otherwise(tmp_path, more, seeds):
    (tmp_path / "e.yaml").write_text(
        yaml.safe_dump({"name": "e", "defaults": "fixed", "trace": {"name": "azure", **more}})
    )
    assert len(load_experiment(tmp_path / "e.yaml").axis_values["seed"]) == seeds
