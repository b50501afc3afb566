"""The scheduler's rate limit and the preset ``realistic``, against closed forms."""

import numpy as np
import pandas as pd
import pytest

import ksched
from ksched.cluster.apiserver.client import TokenBucket
from ksched.errors import InputError
from ksched.runs.cluster_options import ClusterOptions
from ksched.units import SECOND

LIMITED = {"scheduler": {"rate_limit": True}}


def run(folder, cpus, *, cluster=None, connection=None, submit=0, mode="timestamp"):
    """Replay one bare pod of 100 s for each of ``cpus`` on three nodes of 100 CPUs."""
    jobs = pd.DataFrame({"job": [f"j{n:03}" for n in range(len(cpus))], "submit": submit, "cpu": cpus, "run": 100})
    nodes = pd.DataFrame({"name": ["a", "b", "c"], "cpu": 100, "mem_gb": 1000})
    experiment = {
        "name": "limit",
        "policy": {"configuration": {"clientConnection": connection}} if connection else {},
        "trace": {"path": ksched.traces.from_jobs(jobs.assign(mem_gb=1), nodes), "replay": {"mode": mode}},
        "cluster": cluster or {},
    }
    if mode == "timestamp":
        experiment["trace"]["replay"] |= {"expand": "pods", "unfit_jobs": "wait"}
    sweep = ksched.run_experiment(experiment, folder, jobs=1, progress=False)
    sweep.raise_failures()
    (finished,) = sweep.results.finished
    return sweep.table("pods"), finished.facts.get("warnings", [])


def test_a_bucket_refills_up_to_its_burst():
    bucket = TokenBucket(qps=2, burst=3)
    assert [bucket.take(0) / SECOND for _ in range(5)] == [0, 0, 0, 0.5, 1]
    assert bucket.take(100 * SECOND, 4) == SECOND // 2


@pytest.mark.parametrize(
    ("connection", "qps", "burst"), [(None, 50, 100), ({"qps": 4, "burst": 10}, 4, 10), ({"qps": -1}, np.inf, 0)]
)
@pytest.mark.slow
def test_bindings_keep_to_the_limit(tmp_path, connection, qps, burst):
    pods, warnings = run(tmp_path, [1] * 130, cluster=LIMITED, connection=connection)
    expected = np.maximum(np.arange(1, 131) - burst, 0) / qps
    assert np.sort(pods["t_scheduled_us"]) / 1e6 == pytest.approx(expected)
    assert not warnings


@pytest.mark.slow
def test_the_scheduling_loop_waits_for_the_status_of_each_failed_pod(tmp_path):
    slow = {**LIMITED, "apiserver": {"response": "1s"}}
    pods, _ = run(tmp_path, [101, 101, 101, 1], cluster=slow, submit=[0, 60, 60.1, 60.2])
    last = pods.iloc[-1]
    assert (last["t_scheduled_us"] - last["t_create_us"]) / 1e6 == pytest.approx(2 - 0.2)


@pytest.mark.parametrize(
    ("pods", "connection", "warns"), [(149, None, False), (150, None, True), (150, {"qps": 51}, False)]
)
@pytest.mark.slow
def test_an_ideal_run_warns_if_the_limit_would_delay_a_request_by_a_second(tmp_path, pods, connection, warns):
    table, warnings = run(tmp_path, [1] * pods, connection=connection)
    assert table["t_scheduled_us"].max() == 0
    assert any("preset: realistic" in text for text in warnings) == warns


@pytest.mark.slow
def test_status_updates_count_towards_the_warning(tmp_path):
    _, warnings = run(tmp_path, [100] * 150)
    assert any("preset: realistic" in text for text in warnings)


def test_keys_override_the_preset_one_by_one():
    options = ClusterOptions.model_validate({"preset": "realistic", "apiserver": {"watch": "3s"}})
    preset = ClusterOptions(preset="realistic")
    assert options.apiserver.watch.typical == 3 * SECOND
    assert options.apiserver.request == preset.apiserver.request != ClusterOptions().apiserver.request
    assert options.scheduler.rate_limit
    assert ClusterOptions.model_validate(options.model_dump(mode="json")) == options


def test_the_defaults_are_stored_as_earlier_releases_stored_them():
    stored = ClusterOptions(preset="ideal").model_dump(mode="json")
    assert "preset" not in stored
    assert "rate_limit" not in stored["scheduler"]


@pytest.mark.slow
@pytest.mark.parametrize("connection", [{"qps": "fast"}, {"qps": 1e-9}, {"qps": np.inf}, {"burst": -1}, {"burst": 1.5}])
def test_an_invalid_limit_is_refused(tmp_path, connection):
    with pytest.raises(InputError, match=f"{next(iter(connection))} must be"):
        run(tmp_path, [1], connection=connection)


def test_the_limit_is_refused_without_a_clock(tmp_path):
    with pytest.raises(InputError, match="needs a timed replay"):
        run(tmp_path, [1], cluster={"preset": "realistic"}, mode="snapshot")
