"""Sweeps of decision times and weights, and the power model, from the command line.

The default spreads two small jobs, so the large one waits 98 s: 32.7 s on average. BestFit keeps a node free. With a
decision time d of at least 1 s, its jobs wait d, 2d - 1 and 3d - 2. So the curves cross at d = 16.8 s.
"""

import io
from pathlib import Path

import pandas as pd
import pytest

import ksched
from ksched.errors import InputError
from ksched.experiments.study.flags import TraceStudy, experiment_of_trace
from ksched.report.charts.sweep import sweeps
from ksched.runs.policies import read_policy
from ksched.runs.policies.completion import as_written

pytestmark = pytest.mark.slow

TRACE = Path(__file__).parents[4] / "traces/quickstart"
COMPARE = "compare jobs.csv --nodes nodes.csv --policy BestFit --rival none --draws 0 -j 1 --no-figures -o out"
PLUGIN = """
class Mine:
    name = "Mine"

    def __init__(self, weight: float = 1.0):
        self.factor = weight

    def score(self, cycle, pod, nodes):
        return nodes.rows * self.factor
"""


@pytest.fixture(autouse=True)
def inputs(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("jobs.csv").write_text("job,submit,cpu,mem_gb,run\na,0,2,1,100\nb,1,2,1,100\nc,2,4,1,10\n")
    Path("nodes.csv").write_text("name,count,cpu,mem_gb\nnode,2,4,16\n")
    Path("mine.py").write_text(PLUGIN)
    Path("keys.yaml").write_text("score: {BestFit: 2, FreeMemory: 3}")
    Path("profile.yaml").write_text("apiVersion: kubescheduler.config.k8s.io/v1\nkind: KubeSchedulerConfiguration")


def test_the_summary_and_the_chart_show_the_crossing(cli):
    done = cli(*COMPARE.split(), "--arg", "decision_time=20s,0,10s")
    assert "between decision_time 10s (42% lower mean job wait) and 20s (19% higher)" in " ".join(done.out.split())
    figure, _ = sweeps(ksched.compare(ksched.open_results("out")))
    data = pd.read_csv(io.StringIO(figure.spec["data"]["values"]))
    waits = data.pivot(index="x", columns="line", values="y")
    assert waits["BestFit"].to_dict() == {0: 0, 10: 19, 20: 39}
    assert waits["default"].tolist() == pytest.approx([98 / 3] * 3, rel=1e-3)
    assert data[["x", "until"]].dropna().to_numpy().tolist() == [[10, 20]]


def test_the_clusters_decision_time_is_paired_at_each_value():
    keys = {"axes": {"time": ["1s", "10s"]}, "cluster": {"scheduler": {"decision": "${time}"}}}
    result = ksched.evaluate(["default", "BestFit"], "jobs.csv", nodes="nodes.csv", jobs=1, progress=False, **keys)
    assert result.comparison.workloads == ("1s", "10s")
    summary = str(result.comparison.answer)
    # The mean waits are 1 and 19 s under BestFit.
    assert "than default over both settings (10.0 s against" in summary
    assert "With the same time for both, BestFit shows no crossing" in summary


def keys_of(policy, *arguments):
    experiment = experiment_of_trace(TRACE, TraceStudy((policy,), arguments=arguments))
    return experiment.axes["policy"].values[0].value


def weights_of(keys):
    (profile,) = as_written(read_policy(keys)).load().profiles
    return {entry.plugin.name: entry.weight for entry in profile.listed["score"]}


@pytest.mark.parametrize(
    ("policy", "arguments", "changed"),
    [
        ("default+best-fit", ["weight=7"], {"BestFit": 7}),
        ("default+mine.py", ["weight=7"], {}),
        ("default+mine.py", ["score_weight=7", "NodeAffinity.weight=9"], {"Mine": 7, "NodeAffinity": 9}),
        ("MostAllocated", ["weight=7"], {"NodeResourcesFit": 7}),
        ("MostAllocated+mine.py", ["Mine.score_weight=7"], {"Mine": 7}),
        ("BestFit+FreeMemory", ["BestFit.weight=7"], {"BestFit": 7}),
        ("keys.yaml", ["BestFit.weight=7"], {"BestFit": 7}),
    ],
)
def test_a_weight_leaves_the_other_scores_alone(policy, arguments, changed):
    assert weights_of(keys_of(policy, *arguments)) == weights_of(keys_of(policy)) | changed


def test_the_weight_of_an_only_score_is_refused():
    with pytest.raises(InputError, match="only score"):
        keys_of("mine.py", "score_weight=1,2")


@pytest.mark.parametrize("name", ["decisionTime", "decision-time", "Mine.decision_time"])
def test_spellings_of_the_decision_time(name):
    assert keys_of("mine.py", f"{name}=5ms")["decision_time"] == "5ms"


@pytest.mark.parametrize(
    ("policy", "argument", "message"),
    [
        ("BestFit", "decision_time=5,50", "unit"),
        ("BestFit", "Other.decision_time=5ms", "no argument"),
        ("default+BestFit", "weight=0.5", "integer"),
        ("BestFit+FreeMemory", "weight=2", "BestFit.weight or FreeMemory.weight"),
        ("fcfs", "weight=2", "no argument"),
        ("profile.yaml", "NodeAffinity.weight=2", "name its plugins"),
    ],
)
def test_a_wrong_weight_or_time_is_refused(policy, argument, message):
    with pytest.raises(InputError, match=message):
        keys_of(policy, argument)


def test_carbon_needs_no_experiment_file(cli):
    words = (*COMPARE.split(), "--metric", "carbon")
    assert "--energy carbon=" in cli(*words).err
    assert cli(*words, "--energy", "carbon=500", "--energy", "machines={'*': [1800, 1800]}").code == 0
    comparison = ksched.compare(ksched.open_results("out"))
    # A node in use draws 1.8 kW. One holds the small jobs for 101 s, and the other the large job for 10 s.
    assert comparison.runs[comparison.workloads[0]]["BestFit"][0].t_end_us == 101_000_000
    assert comparison.mean("BestFit", *comparison.workloads, "carbon") == pytest.approx(1.8 * (101 + 10) / 3600 * 0.5)
