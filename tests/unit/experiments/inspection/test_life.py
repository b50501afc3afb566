"""The life of one pod, rebuilt from a recorded run, component by component."""

from __future__ import annotations

import json
from pathlib import Path

import pytest
from typer.testing import CliRunner

import ksched
from ksched.cli.app import app
from ksched.errors import InputError
from ksched.experiments import run_experiment
from ksched.experiments.inspection.reopen import equals, find_run
from tests.unit.experiments.small import S, experiment_file, make_trace


@pytest.fixture(scope="module")
def results(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Three pods for one node: the first runs 10 s, the second waits for it, the third never fits."""
    folder = tmp_path_factory.mktemp("lives")
    make_trace(folder, [{}, {"t_submit": 2 * S}, {"t_submit": 3 * S, "cpu_milli": 2000.0}])
    replay = {"mode": "timestamp", "expand": "pods", "unfit_jobs": "wait", "decisions": "counted"}
    path = experiment_file(
        folder,
        trace={"path": "trace", "replay": replay},
        cluster={"runtime": {"pull_image": "1500ms", "start_container": "500ms"}},
        axes={"seed": [1, 2]},
    )
    assert not run_experiment(path, folder / "out", jobs=1, progress=False).result.failed
    return folder / "out"


def test_a_pod_is_followed_through_every_component(results: Path) -> None:
    no_victims = (
        "no new claims to deallocate, preemption: 0/1 nodes are available: 1 No preemption victims found for incoming "
        "pod."
    )
    found = ksched.life(results, "w1", seed=2)
    assert [tuple(row) for row in found.table.itertuples(index=False)] == [
        (2 * S, "api-server", "created"),
        (2 * S, "queue", "active: new"),
        (2 * S, "scheduler", f"attempt 1: 0/1 nodes are available: 1 Insufficient cpu. {no_victims}"),
        (2 * S, "queue", "unschedulable: rejected by NodeResourcesFit"),
        (2 * S, "api-server", "PodScheduled: False (Unschedulable)"),
        (12 * S, "queue", "active: AssignedPodDelete of default/w0 may help NodeResourcesFit"),
        (12 * S, "scheduler", "attempt 2: n0 with 396 points, 1 of 1 nodes feasible"),
        (12 * S, "api-server", "node: n0; PodScheduled: True"),
        (
            12 * S,
            "api-server",
            "PodReadyToStartContainers, Initialized: True; Ready, ContainersReady: False (ContainersNotReady)",
        ),
        (14 * S, "kubelet", "Started: Container started: main"),
        (14 * S, "kubelet", "start-up took 1500 ms for images, 500 ms for containers"),
        (14 * S, "api-server", "phase: Running; Ready, ContainersReady: True"),
        (
            24 * S,
            "api-server",
            "phase: Succeeded; PodReadyToStartContainers: False; Initialized: True (PodCompleted); "
            "Ready, ContainersReady: False (PodCompleted); exit code of main: 0",
        ),
    ]
    lines = str(found).splitlines()
    assert lines[0].startswith("default/w1 in seed=2")
    assert lines[1] == " 2 s  api-server  created"


@pytest.mark.slow
def test_a_pod_that_never_fits_is_followed_to_the_end_of_the_run(results: Path) -> None:
    table = ksched.life(results, "default/w2", seed=1).table
    attempts = table[table["component"] == "scheduler"]
    recorded = find_run(results, axes={"seed": 1}).rows("decisions", equals("pod", "default/w2"))
    (row,) = recorded
    assert attempts["t_us"].iloc[0] == row["t_us"]
    assert 3 <= len(attempts) <= row["count"], "the count includes the retry that showed that the run was over"
    assert attempts["event"].str.contains("Insufficient cpu").all()


def test_a_name_typed_wrong_gets_the_nearest(results: Path) -> None:
    with pytest.raises(InputError, match="did you mean 'default/w1'"):
        ksched.life(results, "default/w11")


@pytest.mark.slow
def test_the_command_prints_the_first_and_the_last_lines_or_json(results: Path) -> None:
    whole = CliRunner().invoke(app, ["life", str(results), "--pod", "w1", "--only", "seed=1"]).stdout.splitlines()
    assert len(whole) == 1 + 13
    short = CliRunner().invoke(app, ["life", str(results), "--pod", "w1", "--limit", "5"]).stdout.splitlines()
    assert short == [*whole[:4], " ...  8 more lines (--limit 13)", *whole[-2:]]
    data = json.loads(CliRunner().invoke(app, ["life", str(results), "--pod", "w1", "-o", "json"]).stdout)
    assert data["pod"] == "default/w1"
    assert data["events"][0] == {"t_us": 2 * S, "component": "api-server", "event": "created"}


@pytest.mark.slow
def test_a_pod_that_its_node_refuses_is_followed_under_both_schedulers(tmp_path: Path) -> None:
    make_trace(tmp_path, [{}] * 4)
    path = experiment_file(
        tmp_path,
        trace={"path": "trace", "replay": {"mode": "timestamp", "expand": "pods"}},
        cluster={"scheduler": {"instances": 2}, "apiserver": {"watch": "1s"}},
        axes={"seed": [1]},
    )
    assert not run_experiment(path, tmp_path / "out", jobs=1, progress=False).result.failed
    lives = [ksched.life(tmp_path / "out", f"w{number}").table["event"].str.cat(sep="\n") for number in range(4)]
    assert all("1 of 1 nodes feasible" in life and "active: new" in life for life in lives)
    assert any("phase: Failed; reason: OutOfcpu" in life for life in lives)
    with pytest.raises(InputError, match="2 schedulers"):
        ksched.open_run(tmp_path / "out")
