"""The studies of experiments/control-plane, against their recording, their closed forms and their page."""

import runpy
from pathlib import Path
from types import SimpleNamespace

import pytest

FOLDER = Path(__file__).parents[4] / "experiments" / "control-plane"
QUIET = {"jobs": 1, "progress": False}

pytestmark = pytest.mark.slow


@pytest.fixture(scope="module")
def study():
    return SimpleNamespace(**runpy.run_path(str(FOLDER / "study.py")))


def test_with_a_fast_controller_the_bucket_of_the_scheduler_limits_a_burst(study):
    assert study.RECORDING.is_file()
    last = study.binding_times("faster controller", 160, **QUIET).max()
    assert last == pytest.approx((160 - 100) / 50, abs=0.1)


def test_with_ample_nodes_the_scheduler_is_an_md1_queue(study):
    assert study.queue_check(0.2, 400, **QUIET) == pytest.approx((0.225, 0.225), rel=0.05)


def test_two_schedulers_are_at_most_twice_as_fast_as_one(study):
    throughput = study.throughputs("bare pods, default", [1, 2], 40, **QUIET)["scheduling_throughput"]
    assert throughput[1] == pytest.approx(10, rel=0.01)
    assert 15 < throughput[2] <= 20


@pytest.mark.release(sampled_by="test_with_a_fast_controller_the_bucket_of_the_scheduler_limits_a_burst")
def test_the_burst_study_matches_its_recording(study, tmp_path):
    table = study.burst(tmp_path, 1)
    for setting in ("defaults", "faster scheduler"):
        assert table.loc[setting].tolist() == pytest.approx(table.loc["recording"].tolist(), rel=0.04)
    assert table["last"]["faster controller"] == pytest.approx((400 - 100) / 50, abs=0.1)
    assert table["last"]["both faster"] == pytest.approx((400 - 30) / 200, abs=0.1)


@pytest.mark.release(sampled_by="test_with_ample_nodes_the_scheduler_is_an_md1_queue")
def test_the_page_has_the_waits_of_the_slow_plugin(study, tmp_path):
    waits = study.slow_plugin(tmp_path, 1)["job_wait_mean"]
    assert " | ".join(f"{wait:.2f}" for wait in waits) in (FOLDER / "README.md").read_text(encoding="utf-8")


@pytest.mark.release(sampled_by="test_two_schedulers_are_at_most_twice_as_fast_as_one")
def test_the_page_has_the_throughputs_of_parallel_schedulers(study, tmp_path):
    table = study.schedulers(tmp_path, 1)
    assert set(table["scheduled_pods"]) == {200}
    for setting, throughputs in table.groupby("setting")["scheduling_throughput"]:
        cells = [setting, *(f"{throughput:.1f}" for throughput in throughputs)]
        assert " | ".join(cells) in (FOLDER / "README.md").read_text(encoding="utf-8")
