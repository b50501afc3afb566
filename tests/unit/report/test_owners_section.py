"""The report says who waits where the trace names users, tenants or queues."""

from __future__ import annotations

import json

import pandas as pd
import pyarrow.parquet as pq
import pytest

from ksched.report import compare, open_results
from ksched.report.page.sections.fairness import owners_section

from .fabricated import Effect, Plan, fabricate


@pytest.fixture
def results(tmp_path):
    """A run of each of two policies."""
    return fabricate(tmp_path / "r", Plan({"default": Effect(), "other": Effect(wait_s=3.0)}, seeds=(1,)))


@pytest.fixture
def with_queues(results):
    """The same where the first 20 workloads are of queue a, the others of queue b."""
    for folder in (results / "runs").iterdir():
        workloads = pq.read_table(folder / "pods.parquet", columns=["workload"])["workload"].to_pylist()
        table = pd.DataFrame({"workload": workloads, "user": None, "tenant": None, "t_deadline_us": None})
        table["queue"] = ["a" if i < 20 else "b" for i in range(len(table))]
        table.to_parquet(folder / "submitters.parquet")
        facts = json.loads((folder / "run.json").read_text())
        facts["counts"]["submitters"] = len(table)
        (folder / "run.json").write_text(json.dumps(facts))
    return compare(open_results(results))


def test_the_queues_stand_in_a_table_with_their_waits_under_each_policy(with_queues):
    (workload,) = with_queues.workloads
    found = owners_section(with_queues, workload)
    assert found.title == "Fairness by queue"
    waits = found.tables[0]
    assert (waits.corner, list(waits.columns)) == ("queue", list(with_queues.policies))
    assert [name for name, _ in waits.rows] == ["b", "a"], "the one with most jobs first"
    assert [cell.text for cell in waits.rows[1][1]] == ["216.6 s", "217.5 s"]
    shares = found.data["shares"]
    assert set(shares["owner"]) == {"a", "b"} and set(shares["policy"]) == set(with_queues.policies)


@pytest.mark.slow
def test_without_owners_there_is_no_such_section(results):
    comparison = compare(open_results(results))
    assert owners_section(comparison, comparison.workloads[0]) is None
