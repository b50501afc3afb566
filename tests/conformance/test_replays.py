"""Simulated replays against runs of a real control plane (data/replays/FORMAT.md)."""

from pathlib import Path

import pandas as pd
import pytest
from typer.testing import CliRunner

from ksched.cli.app import app
from ksched.errors import InputError
from ksched.testing.conformance import replays
from ksched.testing.conformance.control_plane import PROGRAMS

DATA = Path(__file__).parent / "data" / "replays"


@pytest.mark.release(sampled_by="test_a_recorded_run_is_compared")
def test_the_preset_predicts_a_trace_that_it_was_not_measured_on():
    runs = replays.compare(DATA / "surge", seeds=3, jobs=1)
    for _, of_policy in runs.groupby("policy"):
        real, means = of_policy[of_policy["source"] == "real"], of_policy.groupby("source").mean(numeric_only=True)
        assert replays.agrees(means.loc["realistic", "wait"], real["wait"])
        assert means.loc["realistic", "attempts"] == pytest.approx(real["attempts"].mean(), rel=0.25)
        assert means.loc["ideal", "attempts"] > real["attempts"].max()


@pytest.fixture
def tiny(tmp_path):
    """``low`` is preempted by ``high``, for whose end ``late`` waits about two seconds."""
    (tmp_path / "nodes.csv").write_text("name,cpu,memory\nn0,2,8Gi\n")
    (tmp_path / "jobs.csv").write_text(
        "job,submit,run,cpu,memory,priority\nlow,0,60,2,1Gi,0\nhigh,2,3,2,1Gi,100\nlate,3,1,1,1Gi,0\n"
    )
    (tmp_path / "experiment.yaml").write_text("name: tiny\naxes: {policy: {least: {}}}\ntrace: {path: trace}\n")
    return tmp_path


@pytest.mark.slow
@pytest.mark.needs(*PROGRAMS)
def test_a_recorded_run_is_compared(tiny):
    result = CliRunner().invoke(app, ["conformance", str(tiny), "--record", "1", "-j", "1"])
    assert "realistic" in result.output, result.output
    pods = pd.read_csv(tiny / "real" / "least-1.csv", index_col="job")
    assert pods["outcome"].to_dict() == {"low": "preempted", "high": "finished", "late": "finished"}
    assert (
        pods.loc["high", "nominated"]
        <= pods.loc["high", "bound"]
        < pods.loc["high", "ended"]
        <= pods.loc["late", "bound"]
    )
    assert pods.loc["low", "attempts"] == 1 < pods.loc["high", "attempts"]
    assert pd.read_csv(tiny / "real" / "conditions.csv")["run"].tolist() == ["least-1"]


def test_a_folder_without_real_runs_is_refused(tiny):
    with pytest.raises(InputError, match="there are no real runs"):
        replays.compare(tiny)
