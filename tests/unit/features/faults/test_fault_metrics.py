"""Metrics of runs with faults, worked out by hand."""

from __future__ import annotations

import math
from pathlib import Path

import pandas as pd
import pytest

from ksched.report import Run, RunTables, all_metrics
from ksched.report.data.column_arrays import ColumnArrays

S = 1_000_000


def run_of(faults, members=3):
    facts = Run(Path("nowhere"), "r1", {}, 1, {}, 1000 * S, True, config={"cluster": {"etcd": {"members": members}}})
    tables = RunTables(facts)
    columns = ["t_begin_us", "t_end_us", "kind", "target"]
    of_faults = pd.DataFrame(faults, columns=columns).astype({"t_begin_us": "Int64", "t_end_us": "Int64"})
    tables._optional = {"faults": None if of_faults is None else ColumnArrays(of_faults)}
    tables.__dict__["resources"] = ("cpu", "memory")
    return tables


def value(name, run):
    return all_metrics()[name](run).get("")


@pytest.mark.parametrize(
    ("faults", "members", "seconds"),
    [
        ([(10 * S, 40 * S, "apiserver_restart", "api-server")], 3, 30),
        ([(10 * S, 40 * S, "etcd_crash", "etcd member 1")], 3, 0),
        ([(10 * S, 40 * S, "etcd_crash", "etcd member 1")], 1, 30),
        ([(10 * S, 40 * S, "etcd_crash", "etcd member 1"), (20 * S, None, "etcd_pause", "etcd member 2")], 3, 20),
        ([(10 * S, 40 * S, "etcd_crash", "etcd member 1"), (20 * S, 50 * S, "etcd_pause", "etcd member 1")], 3, 0),
        ([(900 * S, None, "etcd_crash", "etcd member 1")], 1, 100),
        ([(10 * S, 40 * S, "node_crash", "zone a")], 1, 0),
    ],
)
def test_there_is_no_control_plane_without_api_server_or_a_majority_of_etcd(faults, members, seconds):
    assert value("control_plane_down", run_of(faults, members=members)) == seconds


def test_runs_without_faults_have_none_of_it():
    run = run_of([])
    run._optional = {"faults": None, "losses": None}
    assert math.isnan(value("control_plane_down", run))
