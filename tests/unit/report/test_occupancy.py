"""Exact allocation and imbalance, against a count at every instant."""

from __future__ import annotations

import numpy as np
import pytest

from ksched.report import all_metrics

from .fabricated import small_run


@pytest.mark.slow
def test_states_follow_nodes_that_leave_and_rejoin():
    rng = np.random.default_rng(1)
    lifetimes = [("a", 0, 100, 9000), ("b", 10, 40, 7000), ("b", 60, 100, 11_000)]
    pods, held = [{"outcome": "failed", "reason": "OutOfcpu"}], np.zeros((3, 100))
    for row, (node, added, removed, _) in enumerate(lifetimes):
        for start in rng.integers(added, removed, 7).tolist():
            pods.append({"node": node, "t_scheduled_us": start, "t_finished_us": min(start + 30, 100)})
            held[row, start : min(start + 30, removed)] += 1000
    capacity = np.array([[cpu if a <= t < z else np.nan for t in range(100)] for _, a, z, cpu in lifetimes])
    nodes = [dict(zip(("node", "t_add_us", "t_remove_us", "cpu_milli"), one, strict=True)) for one in lifetimes]
    run = small_run(pods, nodes, end_us=100)
    expected = {"allocation": held.sum(0) / np.nansum(capacity, 0), "imbalance": np.nanstd(held / capacity, 0)}
    for name, series in expected.items():
        mean = np.average(series, weights=held.sum(0) if name == "imbalance" else None)
        assert all_metrics()[f"{name}_mean"](run) == {"cpu": pytest.approx(100 * mean, abs=1e-4)}
        assert all_metrics()[f"{name}_max"](run) == {"cpu": pytest.approx(100 * series.max(), abs=1e-4)}


def test_a_pod_stays_on_a_node_that_is_resized():
    nodes = [{"t_remove_us": 50}, {"node": "b"}, {"t_add_us": 50, "cpu_milli": 1000}]
    run = small_run([{}], nodes, end_us=100)
    assert all_metrics()["allocation_mean"](run) == {"cpu": pytest.approx((12.5 + 20) / 2)}
    assert all_metrics()["imbalance_max"](run) == {"cpu": 50}
