"""Published figures of a trace, and the figure drawn of them."""

from __future__ import annotations

from pathlib import Path

import numpy as np
import pytest
from typer.testing import CliRunner

from ksched.cli.app import app
from ksched.traces.analysis.measures import dispersion, jobs, measures, top_share
from tests.unit.traces.factories import S, trace

HOUR = 3600 * S


def test_jobs_count_by_local_hour_and_weekday() -> None:
    at = [{"t_submit": t * HOUR} for t in (0, 1, 1, 25)]
    found = jobs(trace([{}], at, at, epoch_unix_us=1_700_000_000 * S, tz="Asia/Shanghai"))  # Wednesday 06:13
    assert np.flatnonzero(found.hours()).tolist() == [6, 7]
    assert found.hours()[7] == 18
    assert found.weekdays().tolist() == [0, 0, 5.25, 1.75, 0, 0, 0]


def test_work_is_what_all_pods_of_a_job_hold_for_its_run_time() -> None:
    pods = [{"workload_id": 0, "index": i, "cpu_milli": 2000.0, "run_us": 100 * S} for i in range(3)]
    found = jobs(trace([{}], [*pods, {"workload_id": 1, "run_us": None, "t_end": None}]))
    assert found.work.tolist() == [600, 0]
    numbers = measures(found)
    assert (numbers["pods per job"], numbers["run time (s), median"], numbers["top 1 % of jobs, cores time"]) == (
        2,
        100,
        1,
    )


def test_shares_and_dispersion() -> None:
    assert top_share(np.array([1.0] * 99 + [99.0])) == 0.5
    assert dispersion(np.arange(1000.0), 10) == 0


@pytest.mark.slow
def test_a_trace_is_described_in_numbers_and_a_figure_that_repeats(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    result = CliRunner().invoke(app, ["traces", "describe", "quickstart"])
    assert result.exit_code == 0
    assert "2,766" in result.stdout
    first = Path("quickstart.svg").read_bytes()
    assert first.startswith(b"<svg")
    assert CliRunner().invoke(app, ["traces", "describe", "quickstart", "-o", "again.svg"]).exit_code == 0
    assert Path("again.svg").read_bytes() == first
    refused = CliRunner().invoke(app, ["traces", "describe", "quickstart", "-o", "figure.png"])
    assert refused.exit_code != 0
