"""A part of ksched adds its section to the report by one function."""

from __future__ import annotations

import shutil
from pathlib import Path

import pandas as pd
import pytest

from ksched.report import Comparison, charts, write_report
from ksched.report.page import sections
from ksched.report.page.tables import Cell, Matrix, Section, metric_table


def users(comparison: Comparison, workload: str) -> Section:
    waits = pd.DataFrame({"user": ["ann", "ben"], "wait": [90, 30], "pods": [3, 4]})
    shown = Matrix("", ["wait", "pods"], [("ann", [Cell("90.0 s"), Cell("3")]), ("ben", [Cell("30.0 s"), Cell("4")])])
    figure = next(f for f in charts.workload_figures(comparison, workload) if f.name == "utilisation")
    return Section(
        "Users and queues",
        sentences=[f"Ann waits longest on {workload}."],
        tables=[*metric_table(comparison, workload, ["imbalance_mean.cpu"]), shown],
        figures=[charts.Figure("users", "Waiting by user", "", figure.spec)],
        data={"users": waits},
    )


@pytest.mark.slow
def test_a_function_in_the_list_is_a_section_of_the_page(
    small: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(sections, "SECTIONS", (users, lambda *_: Section("Silence"), lambda *_: None))
    results = tmp_path / "results"
    shutil.copytree(small, results)
    page = write_report(results, figures=False).read_text()
    assert "<summary>Users and queues</summary>" in page and "Silence" not in page
    assert "Ann waits longest on demo." in page and "<td>90.0 s</td><td>3</td>" in page
    assert 'id="users"' in page and "CPU load imbalance</th>" in page
    written = pd.read_parquet(results / "report" / "tables" / "users.parquet")
    assert written.to_dict("list") == {
        "workload": ["demo"] * 2,
        "user": ["ann", "ben"],
        "wait": [90, 30],
        "pods": [3, 4],
    }


@pytest.mark.slow
def test_a_metric_table_is_empty_where_no_run_has_the_metric(found: Comparison) -> None:
    assert metric_table(found, "demo", ["cost", "no_such_metric"]) == []
    (table,) = metric_table(found, "demo", ["imbalance_mean"])
    assert table.columns == ["Memory load imbalance"], "the summary has that of CPU"
