"""Container runtimes by name, and a user's own in one file."""

from __future__ import annotations

from pathlib import Path

import pytest

from ksched.errors import InputError
from ksched.experiments import run_experiment
from tests.unit.cluster.kubelet.stories import Story
from tests.unit.experiments.small import experiment_file, make_trace

SLOW = """
from ksched.cluster.kubelet import Containerd

class Slow(Containerd):
    def run_pod_sandbox(self, pod, then):
        self.after(3 * 10**9, super().run_pod_sandbox, pod, then)

class Half:
    def run_pod_sandbox(self, pod, then):
        pass

class Picky(Containerd):
    def __init__(self):
        pass
"""
POD = "{containers: [{name: main}]}"


@pytest.fixture
def file(tmp_path: Path) -> Path:
    path = tmp_path / "slow.py"
    path.write_text(SLOW)
    return path


def test_containerd_and_cri_o_run_the_same_pod() -> None:
    for name in ("containerd", "cri-o"):
        story = Story(POD, options={"runtime": {"name": name}})
        assert story.cluster.kubelets["n0"].runtime.name == name
        assert story.rows == [(0, "Running", {"main": "ready"})]


def test_a_runtime_of_the_users_own_is_one_class_in_a_file(file: Path) -> None:
    rows = Story(POD, options={"runtime": {"name": f"{file}:Slow"}}).rows
    assert rows == [(0, "Pending", {"main": "ContainerCreating"}), (3, "Running", {"main": "ready"})]


@pytest.mark.parametrize(
    ("name", "message"),
    [
        ("contaierd", "unknown container runtime 'contaierd'; did you mean 'containerd'?"),
        ("{file}:Slo", "has no class 'Slo'; did you mean 'Slow'?"),
        ("{file}:Half", "is not a container runtime: it has no create_container, "),
        ("{file}:Picky", "the constructor raised TypeError"),
        ("nowhere.py:Slow", "does not exist"),
    ],
)
def test_what_is_wrong_with_a_runtime_is_said(file: Path, name: str, message: str) -> None:
    with pytest.raises(InputError, match="runtime") as error:
        Story(POD, options={"runtime": {"name": name.format(file=file)}})
    assert message in str(error.value)


def test_measured_latencies_can_be_changed_one_by_one() -> None:
    story = Story(POD, options={"runtime": {"latencies": "measured", "start_container": "2s"}})
    (_pending, running) = story.rows
    assert running[0] == pytest.approx(2.1, abs=0.15)


@pytest.mark.slow
def test_experiments_find_the_file_beside_them_and_know_when_it_changes(file: Path, tmp_path: Path) -> None:
    make_trace(tmp_path, [{}])
    path = experiment_file(
        tmp_path,
        trace={"path": "trace", "replay": {"mode": "timestamp", "expand": "pods"}},
        cluster={"runtime": {"name": "slow.py:Slow"}},
        axes={"seed": [1]},
    )
    runs = []
    for text in (SLOW, SLOW, SLOW.replace("3 *", "4 *")):
        file.write_text(text)
        result = run_experiment(path, tmp_path / "out", jobs=1, progress=False).result
        assert not result.failed
        runs.append({folder.name for folder in (tmp_path / "out" / "runs").iterdir()})
    assert runs[0] == runs[1] and len(runs[2]) == 2
