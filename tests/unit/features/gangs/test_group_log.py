"""The table with the timeline of each group, for policies that start groups whole and for one that does not."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

from ksched.report.data.table_schema import RECORDED
from tests.unit.experiments.small import S, make_trace, run_one

GANG = "ksched_plugins.groups.gang_scheduling:GangScheduling"


def run(folder: Path, policy: dict[str, Any], **cluster: Any) -> dict[str, dict[str, Any]]:
    """Twelve cores; two gangs of eight at once, and a pod alone. All run 10 s."""
    pods = [{"workload_id": gang, "index": i} for i in range(8) for gang in (0, 1)]
    make_trace(folder, [*pods, {"workload_id": 2, "t_submit": 60 * S}], [{"cpu_milli": 1e3}] * 12, gangs=True)
    output = run_one(folder, {"mode": "timestamp"}, policy=policy, cluster=cluster)
    assert output.tables["groups"].column_names == RECORDED["groups"].names
    return {row["workload"]: row for row in output.tables["groups"].to_pylist()}


@pytest.mark.slow
def test_pods_that_start_one_by_one_hold_nodes_while_their_group_waits(tmp_path: Path) -> None:
    groups = run(tmp_path, {"disable": ["Coscheduling"]})
    assert list(groups) == ["w0", "w1"]
    late = groups["w1"]
    assert (late["gang_min"], late["pods"]) == (8, 8)
    assert (late["t_first_node_us"], late["t_complete_us"], late["t_start_us"]) == (0, 10 * S, 10 * S)
    assert late["idle_us"] == 4 * 10 * S


@pytest.mark.parametrize("kubernetes", ["1.35", "1.36"])
@pytest.mark.slow
def test_a_policy_with_gang_scheduling_gets_pod_groups(tmp_path: Path, kubernetes: str) -> None:
    groups = run(tmp_path, {"filter": [GANG]}, kubernetes=kubernetes)
    late = groups["w1"]
    assert (late["t_first_node_us"], late["t_complete_us"]) == (10 * S, 10 * S)
    # In v1.35 Permit holds the four pods that found a node until the others have one.
    assert late["idle_us"] == (4 * 10 * S if kubernetes == "1.35" else 0)
    assert late["held_in_vain"] == 0


@pytest.mark.slow
def test_nodes_that_are_given_back_were_held_in_vain(tmp_path: Path) -> None:
    pods = [{"workload_id": 0, "run_us": 400 * S}] * 2 + [{"workload_id": 1}] * 3
    pods = [{**pod, "index": i % 2 if i < 2 else i - 2} for i, pod in enumerate(pods)]
    make_trace(tmp_path, pods, [{"cpu_milli": 1e3}] * 4, gangs=True)
    output = run_one(tmp_path, {"mode": "timestamp"}, policy={"filter": [GANG]}, cluster={"kubernetes": "1.35"})
    late = output.tables["groups"].to_pylist()[1]
    assert (late["held_in_vain"], late["held_in_vain_us"]) == (2, 2 * 300 * S)
    assert late["t_complete_us"] >= 400 * S
