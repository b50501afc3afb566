"""The small ideas of experiments/ideas: short, within the contract, and each does what it says."""

from __future__ import annotations

import ast
import shutil
from pathlib import Path

import pytest
import yaml

import ksched
from ksched.objects.wellknown import GANG, GANG_MIN
from ksched.testing import Cluster, check_plugin, make_pod
from ksched.traces import write_trace
from ksched.traces.generate import generate
from ksched.traces.generator_config import GeneratorConfig

FOLDER = Path(__file__).resolve().parents[4] / "experiments" / "ideas"
FILES = sorted(FOLDER.glob("*.py"))


def plugin(file: Path) -> str:
    """The one class in a file, as experiments name it."""
    (cls,) = [node.name for node in ast.parse(file.read_text()).body if isinstance(node, ast.ClassDef)]
    return f"{file}:{cls}"


@pytest.mark.sample(2)
@pytest.mark.parametrize("file", FILES, ids=lambda file: file.stem)
@pytest.mark.slow
def test_an_idea_is_a_file_of_less_than_30_lines_that_keeps_the_contract(file: Path) -> None:
    assert len(file.read_text().splitlines()) < 30
    check_plugin(plugin(file))


@pytest.mark.slow
def test_the_experiment_compares_all_of_them(tmp_path: Path) -> None:
    shutil.copytree(FOLDER, tmp_path / "ideas")
    written = yaml.safe_load((FOLDER / "experiment.yaml").read_text())
    assert all(f"{file.name}:" in str(written["axes"]["policy"]) for file in FILES)
    write_trace(generate(GeneratorConfig(seed=1, pods=30, nodes=8)), tmp_path / "trace")
    written["axes"]["seed"] = [1]
    written["trace"] = {"path": "../trace", "replay": {"mode": "timestamp", "expand": "pods", "horizon": "2h"}}
    (tmp_path / "ideas" / "experiment.yaml").write_text(
        yaml.safe_dump(written | {"axes": written["axes"] | {"seed": [1]}})
    )
    ksched.run_experiment(tmp_path / "ideas" / "experiment.yaml", tmp_path / "out", jobs=1, progress=False)
    runs = ksched.open_results(tmp_path / "out").finished
    assert len(runs) == 1 + len(FILES)
    assert all(run.table("pods")["t_scheduled_us"].notna().any() for run in runs)


def test_a_gang_is_held_until_all_have_a_node() -> None:
    cluster = Cluster(nodes=2, plugins=[plugin(FOLDER / "gang.py")])
    gang = {GANG: "g", GANG_MIN: "3"}
    cluster.apply([make_pod("alone", cpu=1), *(make_pod(f"g{i}", cpu=1, annotations=gang) for i in range(2))])
    cluster.until("alone is Running")
    assert sorted(pod.name for pod in cluster.scheduler.waiting_pods()) == ["g0", "g1"]
    cluster.apply(make_pod("g2", cpu=1, annotations=gang))
    cluster.until("g0 is Running")
    assert not cluster.scheduler.waiting_pods()


def test_a_node_that_failed_pods_is_avoided() -> None:
    crash = {"schedule": [{"at": "1m", "for": "30s", "node_crash": {"node": "n0"}}]}
    cluster = Cluster(nodes=2, plugins=[plugin(FOLDER / "avoid_flaky.py")], options={"faults": crash})
    cluster.apply([make_pod(f"p{i}", cpu=1, restartPolicy="Never") for i in range(4)])
    cluster.run(150 * 10**9)
    first = len(cluster.decisions)
    assert {decision.node for decision in cluster.decisions} == {"n0", "n1"}
    cluster.apply([make_pod("late", cpu="100m")])
    cluster.until("late is Running")
    assert cluster.decisions[first].node == "n1"
