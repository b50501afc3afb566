"""Recorded scenarios of kube-controller-manager v1.36.2: what the modelled controllers write is what it wrote."""

from __future__ import annotations

from collections import Counter
from pathlib import Path

import pytest

from ksched.testing.conformance.scenarios import check_scenario, read_scenarios

RECORDED = Path(__file__).parent / "data" / "controllers-1.36.jsonl.gz"
COMPARED = {"end": 1097, "history": 1236}
AGREEING = {"end": 1070, "history": 1186}
"""The others depend on the moment at which a write came on the recording machine."""
TIMED = frozenset(
    [
        "daemonset-nodes",
        "daemonset-update-0",
        "deployment-bad-image",
        "deployment-rollback",
        "deployment-rolling-0",
        "deployment-rolling-5",
        "deployment-scale-during-roll",
        "deployment-two-updates",
        "job-fail-1",
        "node-death-1",
        "pdb-status-0",
        "pdb-status-1",
        "pdb-status-2",
        "pdb-status-3",
        "quota-status",
        "replicaset-scale-down-order-0",
        "replicaset-scale-down-order-1",
        "statefulset-scale-1",
    ]
)


@pytest.mark.release(sampled_by="test_a_sample_of_the_scenarios_agrees")
def test_the_modelled_controllers_write_what_the_controller_manager_wrote() -> None:
    compared: Counter[str] = Counter()
    agreeing: Counter[str] = Counter()
    wrong = []
    for scenario, runs in read_scenarios(RECORDED).items():
        for one in check_scenario(runs):
            compared[one.part] += 1
            agreeing[one.part] += one.difference is None
            if one.difference is not None and scenario not in TIMED:
                wrong.append(f"{scenario}: {one.label} ({one.part})")
    assert not wrong
    assert compared == COMPARED
    assert all(agreeing[part] >= count for part, count in AGREEING.items())


@pytest.mark.slow
def test_a_sample_of_the_scenarios_agrees() -> None:
    untimed = [runs for scenario, runs in read_scenarios(RECORDED).items() if scenario not in TIMED]
    comparisons = [comparison for runs in untimed[::8] for comparison in check_scenario(runs)]
    assert {comparison.part for comparison in comparisons} == COMPARED.keys()
    assert [comparison.label for comparison in comparisons if comparison.difference is not None] == []
