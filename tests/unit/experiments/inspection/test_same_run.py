"""A replay stands for a stored run only with the same user code, the same files and the same schedule."""

import json
import shutil
from pathlib import Path

import pyarrow as pa
import pytest

import ksched
from ksched.errors import InputError
from ksched.experiments.inspection.same_run import has_same_schedule
from ksched.experiments.inspection.stored_explanation import StoredExplanation
from ksched.framework.configure import plugin_sources
from ksched.report import metric

FILES = {
    "policy.py": """
from pathlib import Path

import ksched.report  # a part of ksched that runs do not execute
from helper import BONUS

OFFSET = 1


class Near:
    name = "Near"

    def score(self, cycle, pod, nodes):
        stored = float((Path(__file__).parent / "bonus.txt").read_text())
        return OFFSET + BONUS + stored - nodes.column("distance")
""",
    "helper.py": "BONUS = 10\n",
    "bonus.txt": "100",
    "model.py": "class Steady:\n    def speed(self, pod, node, neighbours):\n        return 1\n",
    "jobs.csv": "job,submit,run,cpu,mem_gb\na,0,10,1,1\nb,1,10,1,1\n",
    "nodes.csv": "name,cpu,mem_gb,distance\nfar,4,8,7\nnear,4,8,2\n",
    "experiment.yaml": json.dumps(
        {
            "name": "near",
            "axes": {"policy": {"default": {}, "near": "policy.py:Near"}},
            "trace": {"jobs": "jobs.csv", "nodes": "nodes.csv"},
            "cluster": {"run_time": {"model": "model.py:Steady"}},
        }
    ),
}
SCORES = [1 + 10 + 100 - 2] * 2
# None of these changes the schedule.
EDITS = {
    "policy.py": ("OFFSET = 1", "OFFSET = 900", "Near"),
    "helper.py": ("10", "900", "Near"),
    "bonus.txt": ("100", "900", "bonus.txt"),
    "model.py": ("return 1", "return 1.0", "run_time model"),
}


@pytest.fixture(scope="module")
def original(tmp_path_factory):
    folder = tmp_path_factory.mktemp("original").resolve()
    for name, text in FILES.items():
        (folder / name).write_text(text)
    ksched.run_experiment(folder / "experiment.yaml", folder / "out", jobs=1, progress=False)
    return folder


@pytest.fixture
def edit(original):
    """Change files of the project for the length of a test."""
    yield lambda name, old, new: (original / name).write_text(FILES[name].replace(old, new))
    for name, text in FILES.items():
        (original / name).write_text(text)


def scores(results):
    return ksched.open_results(results, run_code=True).table("decisions", policy="near")["score"].tolist()


@pytest.mark.slow
@pytest.mark.parametrize("name", EDITS)
def test_after_an_edit_only_the_stored_tables_answer(original, edit, name):
    old, new, named = EDITS[name]
    edit(name, old, new)
    out = original / "out"
    cause = f"{named} changed after the run"
    for table in ("decisions", "events"):
        with pytest.raises(InputError, match=f"(?s){cause}.*decisions: counted"):
            ksched.open_results(out).table(table, policy="near")
    with pytest.raises(InputError, match=cause):
        ksched.open_run(out, policy="near")
    explained = ksched.explain_run(out, "a", policy="near")
    assert (type(explained), explained.decision.node) == (StoredExplanation, "near")
    compared = ksched.diff({"policy": "default"}, {"policy": "near"}, results=out)
    for notes in (explained.notes, ksched.life(out, "a", policy="near").notes, compared.notes):
        assert cause in " ".join(notes)

    edit(name, old, old)
    assert scores(out) == SCORES


@pytest.mark.slow
def test_a_comparison_leaves_out_the_metrics_that_need_the_replay(original, edit):
    @metric("mean_score", title="Mean score", unit="points", better="higher")
    def mean_score(run):
        return run.decisions["score"].mean()

    edit("policy.py", "OFFSET = 1", "OFFSET = 900")
    comparison = ksched.compare(original / "out", metrics=[mean_score])
    assert list(comparison.failed_metrics) == ["mean_score"]
    assert "job_completion_mean" in comparison.metrics


@pytest.mark.slow
def test_a_limit_on_such_a_metric_does_not_stop_the_comparison(original, edit, tmp_path):
    @metric("mean_score", title="Mean score", unit="points", better="lower")
    def mean_score(run):
        return run.decisions["score"].mean()

    tables = {"workload": original / "jobs.csv", "nodes": original / "nodes.csv"}
    keys = {"metrics": [mean_score], "limits": {"mean_score": 1000}, "output": tmp_path, "jobs": 1, "progress": False}
    ksched.evaluate({"near": f"{original}/policy.py:Near"}, **tables, **keys)
    edit("policy.py", "OFFSET = 1", "OFFSET = 900")
    assert list(ksched.compare(tmp_path, metrics=[mean_score]).failed_metrics) == ["mean_score"]


@pytest.mark.slow
def test_the_input_tables_may_change_where_the_trace_is_stored(original, edit, tmp_path):
    tables = {"workload": original / "jobs.csv", "nodes": original / "nodes.csv"}
    ksched.evaluate({"near": f"{original}/policy.py:Near"}, **tables, output=tmp_path, jobs=1, progress=False)
    edit("nodes.csv", "near,4,8,2", "near,4,8,3")
    assert scores(tmp_path) == SCORES
    with pytest.raises(InputError, match="the trace changed after the run"):
        scores(original / "out")


@pytest.mark.slow
def test_ksched_may_change(original, monkeypatch):
    listing = plugin_sources._listing

    def upgraded(sources):
        return listing({path: data + b"#" * path.startswith("ksched/") for path, data in sources.items()})

    monkeypatch.setattr(plugin_sources, "_listing", upgraded)
    assert ksched.open_run(original / "out", policy="near").spec.run_id not in {
        path.name for path in (original / "out/runs").iterdir()
    }
    assert scores(original / "out") == SCORES


@pytest.mark.slow
def test_a_copy_of_the_project_depends_on_its_own_files(original, tmp_path):
    copy = shutil.copytree(original, tmp_path.resolve() / "copy")
    experiment = copy / "experiment.yaml"
    assert ksched.open_run(copy / "out", policy="near", experiment=experiment, run_code=True).step().score == SCORES[0]
    (copy / "bonus.txt").write_text("900")
    with pytest.raises(InputError, match=r"copy.bonus\.txt changed"):
        ksched.open_run(copy / "out", policy="near", experiment=experiment, run_code=True)


@pytest.mark.slow
def test_an_earlier_result_never_gets_a_later_class(original, tmp_path):
    def evaluate(offset):
        class Near:
            name = "Near"

            def score(self, cycle, pod, nodes):
                return offset - nodes.column("distance")

        tables = {"workload": original / "jobs.csv", "nodes": original / "nodes.csv"}
        return ksched.evaluate({"near": Near}, **tables, output=Path(tmp_path), jobs=1, progress=False)

    first = evaluate(0)
    second = evaluate(900)
    assert second.table("decisions")["score"].tolist() == [898, 898]
    with pytest.raises(InputError, match="Near changed after the run"):
        first.table("decisions")


def schedule(*bindings):
    times, pods, nodes = zip(*bindings, strict=True)
    return pa.table({"t_scheduled_us": pa.array(times, pa.int64()), "pod": pods, "node": pa.array(nodes, pa.string())})


@pytest.mark.parametrize(
    ("made", "same_until_us"),
    [
        ([(5, "b", "n1"), (0, "a", "n0")], 9),
        ([(0, "a", "n0"), (5, "b", "n0")], 4),
        ([(0, "a", "n0"), (6, "b", "n1")], 4),
        ([(0, "a", "n0"), (5, "b", "n1"), (7, "c", "n1")], 6),
        ([(0, "a", "n0"), (None, "b", None)], 4),
    ],
)
def test_schedules_are_compared_up_to_a_time(made, same_until_us):
    stored = schedule((0, "a", "n0"), (5, "b", "n1"), (None, "c", None))
    assert has_same_schedule(stored, schedule(*made), same_until_us)
    assert has_same_schedule(stored, schedule(*made), same_until_us + 1) == (same_until_us == 9)
