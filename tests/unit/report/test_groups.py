"""What the report says of groups that start together, on results whose timelines are invented."""

from __future__ import annotations

import math
from pathlib import Path

import pyarrow as pa
import pytest

from ksched.features.gangs import report as groups
from ksched.features.gangs.report import group_wait_mean, groups_never_complete
from ksched.report import Comparison, compare, open_results
from ksched.report.data.results import RunTables

from .fabricated import Effect, Plan, fabricate
from .test_costs import add_table

S = 1_000_000


def table(*, whole: bool) -> pa.Table:
    """Two groups of four pods; one that starts in part has two pods with a node 60 s before the others."""
    first = 100 * S if whole else 40 * S
    return pa.table(
        {
            "workload": ["a", "b"],
            "gang_min": pa.array([4, 4], pa.int32()),
            "pods": pa.array([4, 4], pa.int32()),
            "t_create_us": [0, 10 * S],
            "t_first_node_us": [first, None],
            "t_complete_us": [100 * S, None],
            "t_first_start_us": [first, None],
            "t_start_us": [100 * S, None],
            "attempts": pa.array([3, 9], pa.int32()),
            "held_in_vain": pa.array([0, 0 if whole else 4], pa.int32()),
            "held_in_vain_us": [0, 0],
            "idle_us": [0 if whole else 2 * 60 * S, 0],
        }
    )


@pytest.fixture(scope="module")
def compared(tmp_path_factory: pytest.TempPathFactory) -> Comparison:
    folder = fabricate(tmp_path_factory.mktemp("groups"), Plan({"parts": Effect(), "whole": Effect()}, seeds=(42, 43)))
    results = open_results(folder)
    for run in results.finished:
        add_table(run.path, "groups", table(whole=run.axes["policy"] == "whole"))
    return compare(open_results(folder))


def test_metrics_of_groups(compared: Comparison) -> None:
    found = {m.name: [compared.mean(policy, "demo", m.name) for policy in ("parts", "whole")] for m in groups.METRICS}
    assert found == {
        "group_wait_mean": [100, 100],
        "group_start_spread": [60, 0],
        "group_idle": [15, 0],
        "group_reserved_in_vain": [0.5, 0],
        "groups_in_part": [1, 0],
        "groups_never_complete": [1, 1],
    }


def test_where_no_group_was_complete_there_is_no_waiting_time(tmp_path: Path) -> None:
    folder = fabricate(tmp_path, Plan({"none": Effect()}, seeds=(42,)))
    times = ("t_first_node_us", "t_complete_us", "t_first_start_us", "t_start_us")
    never = table(whole=True)
    for name in times:
        never = never.set_column(never.schema.get_field_index(name), name, pa.array([None, None], pa.int64()))
    for run in open_results(folder).finished:
        add_table(run.path, "groups", never)
    for run in open_results(folder).finished:
        assert math.isnan(group_wait_mean(RunTables(run))[""])
        assert groups_never_complete(RunTables(run)) == {"": 2}


def test_the_section_says_what_is_held_and_draws_the_timeline(compared: Comparison) -> None:
    section = groups.section(compared, "demo")
    assert section is not None
    assert "15.0 s under parts" in section.sentences[0] and "whole" not in section.sentences[0]
    phases = section.data["group_timelines"]
    assert phases[(phases["policy"] == "parts") & (phases["group"] == "a")]["phase"].tolist() == list(groups.PHASES[:2])
    assert phases[phases["group"] == "b"]["phase"].unique().tolist() == [groups.PHASES[0]]


@pytest.mark.slow
def test_there_is_no_section_without_groups(found: Comparison) -> None:
    assert groups.section(found, "demo") is None
