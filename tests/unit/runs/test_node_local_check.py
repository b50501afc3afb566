"""A false ``node_local`` is detected during the run, which is then repeated without the cache."""

import json

import pytest

import ksched
from tests.unit.experiments.small import S, columns, experiment_file, make_trace, run_one

PLUGIN = """
import numpy as np

class Own:
    name = "Own"
    node_local = {declared}
    calls = 0
{method}
"""
FALSE = {
    "relative score": """
    def score(self, cycle, pod, nodes):
        return 100 - 100 * nodes.free("cpu") / nodes.free("cpu").max()
""",
    "relative filter": """
    def filter(self, cycle, pod, nodes):
        return nodes.free("cpu") >= nodes.free("cpu").mean()
""",
    "position": """
    def score(self, cycle, pod, nodes):
        return 10 * np.arange(len(nodes))
""",
    "state": """
    def score(self, cycle, pod, nodes):
        return 100 * (nodes.rows == self.calls % 4)

    def reserve(self, cycle, pod, node_name):
        self.calls += 1
""",
    "late": """
    def score(self, cycle, pod, nodes):  # true to its declaration while every decision is checked
        free = nodes.free("cpu")
        return 100 - 100 * free / (free.max() if pod.request("cpu") == 250 else nodes.allocatable("cpu"))
""",
    "signature": """
    def signature(self, pod):
        return ()

    def score(self, cycle, pod, nodes):
        return 100 * (nodes.rows == pod.request("cpu") // 500)
""",
}
TRUE = """
    def score(self, cycle, pod, nodes):
        return 100 * np.exp(-nodes.free("cpu") / nodes.allocatable("cpu"))
"""


def prepare(folder, method, declared):
    folder.mkdir(exist_ok=True)
    pods = [{"t_submit": i * S, "run_us": 9 * S, "cpu_milli": 500.0 * (1 + i % 3)} for i in range(30)]
    pods += [{"t_submit": i * S, "run_us": 9 * S, "cpu_milli": 250.0} for i in range(30, 50)]
    make_trace(folder, pods, [{}] * 4)
    (folder / "own.py").write_text(PLUGIN.format(declared=declared, method=method))
    return {"policy": {"own": {"plugins": ["own.py:Own"]}}}


def replay(folder, method, declared, decisions="all"):
    options = {"mode": "timestamp", "expand": "pods", "decisions": decisions}
    return run_one(folder, options, axes=prepare(folder, method, declared))


@pytest.mark.sample(3)
@pytest.mark.parametrize("method", FALSE.values(), ids=FALSE)
@pytest.mark.slow
def test_a_false_declaration_gives_the_schedule_without_it_and_a_warning(tmp_path, method):
    cached, plain = replay(tmp_path / "cached", method, True), replay(tmp_path / "plain", method, False)
    assert columns(cached, "pods", "node", "t_scheduled_us") == columns(plain, "pods", "node", "t_scheduled_us")
    assert cached.uncached == ("Own",) and "declares node_local" in cached.warnings[0]
    assert not plain.uncached


@pytest.mark.sample(2)
@pytest.mark.parametrize("kind", ["relative score", "relative filter", "signature", "late"])
@pytest.mark.slow
def test_a_false_declaration_is_found_among_unlisted_pods(tmp_path, kind):
    cached, plain = (replay(tmp_path / str(declared), FALSE[kind], declared, "none") for declared in (True, False))
    assert columns(cached, "pods", "node", "t_scheduled_us") == columns(plain, "pods", "node", "t_scheduled_us")
    assert cached.uncached == ("Own",)


@pytest.mark.slow
def test_a_true_declaration_keeps_the_cache(tmp_path):
    output = replay(tmp_path, TRUE, True)
    assert not output.uncached and not any("node_local" in text for text in output.warnings)


@pytest.mark.slow
def test_the_repeated_run_can_be_explained(tmp_path):
    axes = prepare(tmp_path, FALSE["relative score"], True)
    trace = {"path": "trace", "replay": {"mode": "timestamp", "expand": "pods"}}
    ksched.run_experiment(experiment_file(tmp_path, axes=axes, trace=trace), tmp_path / "out", jobs=1, progress=False)
    (facts,) = tmp_path.rglob("run.json")
    assert json.loads(facts.read_text())["uncached_plugins"] == ["Own"]
    assert ksched.open_run(tmp_path / "out").spec.uncached == ("Own",)
