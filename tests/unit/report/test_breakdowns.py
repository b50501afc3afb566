"""A breakdown lists the same groups in every run, and its means cover all runs that have a group."""

from __future__ import annotations

import pandas as pd
import pytest

import ksched
from ksched.report.page.sections.fairness import owners_section

pytestmark = pytest.mark.slow

USERS = [f"u{number:02d}" for number in range(12)]


def job_table(jobs_of: dict[str, int]) -> pd.DataFrame:
    """Submit a job each second to a node that runs one at a time, so that the job in row n waits 9 n seconds."""
    users = [user for user, jobs in jobs_of.items() for _ in range(jobs)]
    rows = range(len(users))
    return pd.DataFrame({"job": [f"j{row}" for row in rows], "submit": rows, "run": 10, "cpu": 1, "user": users})


@pytest.fixture(scope="module")
def two_tables(tmp_path_factory):
    """The four users with the most jobs in one table have the fewest in the other. u11 has one job in each."""
    folder = tmp_path_factory.mktemp("owners")
    tables = [
        job_table(dict(zip(USERS, [9, 8, 7, 6, 3, 3, 3, 2, 1, 1, 1, 1], strict=True))),
        job_table(dict(zip(USERS[1:], [1, 1, 1, 2, 2, 2, 9, 8, 7, 6, 1], strict=True))),
    ]
    for number, table in enumerate(tables):
        table.to_csv(folder / f"jobs-{number}.csv", index=False)
    nodes = pd.DataFrame({"name": ["n"], "cpu": [1]})
    primary = ["job_wait_mean", "waiting_by_user_mean.u11"]
    policies = {"fifo": "Fifo", "last": "ShortestJobFirst"}
    result = ksched.evaluate(policies, sorted(folder.glob("*.csv")), nodes=nodes, primary=primary)
    return result, tables


def test_a_listed_user_has_the_mean_wait_over_all_tables_with_its_jobs(two_tables):
    result, tables = two_tables
    comparison = result.comparison
    (workload,) = comparison.workloads
    listed = ["u07", "u00", "u01", "u08", "u02", "u09", "u03", "u10", "u11"]  # 11, 9, 9, 9, 8, 8, 7 and 7 jobs
    rows = owners_section(comparison, workload).tables[0].rows
    assert [name for name, _ in rows] == [*listed, "all others"]

    groups = [table["user"].where(table["user"].isin(listed), "all others") for table in tables]
    waits = pd.concat([(9 * group.index.to_series()).groupby(group).mean() for group in groups], axis=1)
    for name, wait in waits.mean(axis=1).items():
        assert comparison.mean("fifo", workload, "waiting_by_user_mean", name) == pytest.approx(wait)
    # u00 holds the node for 9 of the 45 jobs of one table, and is missing from the other.
    assert comparison.mean("fifo", workload, "share_by_user", "u00") == pytest.approx(100 * (9 / 45 + 0) / 2)

    causes = comparison.causes("last", workload).query("by == 'user'")
    assert set(causes["group"]) == {*(f"jobs of user {name}" for name in listed), "jobs of other users"}


def test_a_reason_that_one_table_lacks_counts_as_zero_there_and_pools_keep_their_digits(tmp_path):
    for number, cores in enumerate([[1, 1], [1, 64]]):
        jobs = pd.DataFrame({"job": ["a", "b"], "submit": [0, 5], "run": 10, "cpu": cores})
        jobs.to_csv(tmp_path / f"jobs-{number}.csv", index=False)
    nodes = pd.DataFrame({"name": ["t4-0", "t4-1", "a10-0", "a100-0", "n1"], "cpu": [1, 1, 2, 4, 8]})
    result = ksched.evaluate({"default": {}}, sorted(tmp_path.glob("*.csv")), nodes=nodes)
    summary = result.comparison.summary().set_index("metric")
    assert summary.loc[["unscheduled_by_reason"], "mean"].tolist() == [0.5]
    assert set(summary.loc["nodes_in_use_by_pool", "part"]) == {"t4", "a10", "a100", "n"}
