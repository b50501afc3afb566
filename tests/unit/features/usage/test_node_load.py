"""Energy and imbalance from served usage, against sums done by hand."""

from __future__ import annotations

from dataclasses import replace

import numpy as np
import pytest

from ksched.common.power import EnergyOptions
from ksched.features.usage import accounts
from ksched.features.usage.report import usage_imbalance
from ksched.report.data.results import RunTables
from ksched.report.metrics.energy import final_watts, kilowatt_hours
from tests.unit.features.usage.traces import Replica, replay, trace_of, values
from tests.unit.report.fabricated import small_run

HOUR = 3_600_000_000
CURVED = {"machines": {"*": [100, 260, 300]}, "switch_off_empty": False}
"""A node of four cores draws 100, 180, 260, 280 and 300 W with none to four of them busy."""


def run_of(changes, nodes=({},), pods=(), **tables):
    """Build four hours from changes of usage: (node, hour, cores)."""
    load = {
        "node": [node for node, _, _ in changes],
        "t_us": [hour * HOUR for _, hour, _ in changes],
        "cpu_milli": [cores * 1000 for _, _, cores in changes],
        "memory_b": [0] * len(changes),
    }
    whole = small_run(pods, [node | {"gpu_model": "T4"} for node in nodes], end_us=4 * HOUR, node_load=load, **tables)
    return RunTables(replace(whole.run, config={"replay": {"horizon": 4 * HOUR * 1000}}))


def watt_hours(run):
    return pytest.approx(1000 * kilowatt_hours(run, EnergyOptions.model_validate(CURVED)))


def test_requests_draw_power_only_for_gpus():
    run = run_of([], [{"gpu_count": 1}], [{"node": "a", "cpu_milli": 4000, "gpu_milli": 1000}])
    assert watt_hours(run) == 4 * (100 + 70)


def test_requests_are_the_load_if_no_kubelet_runs_containers():
    run = run_of([], pods=[{"node": "a", "cpu_milli": 4000}]).run
    assert watt_hours(RunTables(replace(run, config={"cluster": {"kubelet": {"enabled": False}}}))) == 4 * 300


def test_final_power_follows_the_last_usage():
    full = {"final_cpu_milli": 4000, "final_gpu_milli": 0, "final_pods": 1}
    run = run_of([("a", 0, 3), ("a", 1, 1)], [full, full | {"node": "b"}])
    assert final_watts(run, EnergyOptions.model_validate(CURVED)) == 180 + 100


def test_nodes_count_while_they_exist_and_with_their_size_of_that_time():
    resized = [{"t_remove_us": 2 * HOUR}, {"t_add_us": 2 * HOUR, "cpu_milli": 8000}]
    returning = [{"node": "b", "t_remove_us": HOUR}, {"node": "b", "t_add_us": 3 * HOUR}]
    run = run_of([("a", 0, 2), ("b", 3, 4)], [*resized, *returning])
    assert watt_hours(run) == 2 * 260 + 2 * 180 + 100 + 300
    assert usage_imbalance.function(run)["cpu"] == pytest.approx(np.average([25, 0, 0, 37.5], weights=[2, 2, 2, 6]))


def test_a_crashed_node_uses_nothing():
    crash = {"kind": ["node_crash"], "nodes": [["a"]], "t_begin_us": [HOUR], "t_end_us": [2 * HOUR]}
    run = run_of([("a", 0, 2)], [{}, {"node": "b"}], faults=crash)
    assert watt_hours(run) == 3 * 260 + 4 * 100
    assert usage_imbalance.function(run)["cpu"] == pytest.approx(25)  # nothing runs during the crash


def test_a_window_has_the_usage_of_its_own_time():
    whole = run_of([("a", 0, 1), ("a", 2, 4)], [{}, {"node": "b"}])
    replicate = {"kind": "window", "continuous": True, "measure_from_us": HOUR, "measure_to_us": 4 * HOUR}
    window = RunTables(replace(whole.run, config={**whole.run.config, "replicate": replicate}))
    assert watt_hours(window) == 180 + 2 * 300 + 3 * 100
    assert usage_imbalance.function(window)["cpu"] == pytest.approx(np.average([12.5, 50, 50], weights=[1, 4, 4]))


@pytest.mark.slow
def test_a_replay_follows_bursts_between_samples_and_caps_an_overload():
    bursty = Replica("bursty", {0: (1, 2), 3599: (9, 2), 3602: (2, 6)}, cpu=3, end=7200)
    unmeasured = Replica("unmeasured", cpu=3, memory=4, end=7200)
    result = replay(trace_of(bursty, unmeasured, nodes=2), energy=CURVED | {"carbon": [100, 500] * 12})
    first = (3599 * 180 + 300 + 3600 * 280) / 3.6e6
    second = (2 * 300 + 3598 * 260 + 3600 * 280) / 3.6e6
    assert values(result, "energy", "carbon") == pytest.approx([first + second, 0.1 * first + 0.5 * second])
    core_seconds = [3599 * (1 + 3), 3 * (4 + 3), 3598 * (2 + 3)]
    imbalances = [np.average([25, 12.5, 12.5], weights=core_seconds), 12.5]
    assert values(result, "usage_imbalance.cpu", "usage_imbalance.memory") == pytest.approx(imbalances)


@pytest.mark.slow
def test_averaging_many_changes_keeps_the_energy_of_a_linear_curve(monkeypatch):
    monkeypatch.setattr(accounts, "_MAX_LOAD_ROWS", 3)
    monkeypatch.setattr(accounts, "_MIN_LOAD_ROWS_PER_NODE", 3)
    early = Replica("early", {30 * step: ((1, 9)[step % 2], 1) for step in range(10)}, end=300)
    late = Replica("late", {900: (2, 1)}, submit=900)
    result = replay(trace_of(early, late), energy={"machines": {"*": [100, 300]}, "switch_off_empty": True})
    assert len(result.table("node_load")) < 7
    assert values(result, "energy") == pytest.approx([(150 * 150 + 150 * 300 + 100 * 200) / 3.6e6])
