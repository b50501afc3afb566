"""What plugins record comes back as the table plugin_values."""

import numpy as np
import pytest

import ksched
from ksched.errors import InputError, PluginError
from ksched.framework.cycle import NodeLocalCycle
from ksched.framework.diagnostics.plugin_values import PluginValues
from ksched.framework.listers import Listers

JOBS = [{"submit": at, "run": 10, "cpu": 3, "mem_gb": 1} for at in range(3)]
NODES = [{"name": name, "cpu": 4, "mem_gb": 16} for name in "ab"]
SOURCE = """
import numpy as np

class Scores:
    name = "Scores"
    def observe(self, objects):
        self.objects = objects
    def score(self, cycle, pod, nodes):
        cycle.record(feasible=len(nodes), seed=7)
        return np.zeros(len(nodes))
    def pod_gone(self, pod, now):
        self.objects.record(gone=True)

class Plans:
    name = "Plans"
    def plan_jobs(self, plan, jobs, nodes):
        plan.record(waiting=plan.waiting.sum())
        plan.fill(plan.order)
"""


@pytest.fixture
def objects():
    listers = Listers()
    listers.plugin_values = PluginValues(lambda: 5000)
    return listers


@pytest.fixture
def evaluate(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "mine.py").write_text(SOURCE)
    return lambda policy, output="out": ksched.evaluate(policy, JOBS, nodes=NODES, output=output, progress=False)


def test_columns_are_padded_and_widened(objects):
    objects.record(size=np.int8(1), fits=np.True_)
    objects.record(size=2.5, node=np.str_("a"))
    table = objects.plugin_values.to_arrow().drop_columns(["plugin", "pod"])
    assert table.to_pydict() == {"t_us": [5, 5], "size": [1, 2.5], "fits": [True, None], "node": [None, "a"]}
    assert list(map(str, table.schema.types)) == ["int64", "double", "bool", "string"]


@pytest.mark.parametrize("values", [{"x": np.ones(2)}, {"x": None}, {"x": 1j}, {"x": 2**63}, {"x": "a"}, {"pod": "a"}])
def test_an_invalid_value_names_its_line_and_adds_nothing(objects, values):
    objects.record(x=1)
    with pytest.raises(PluginError, match=r"cannot record .*\(test_plugin_values.py:\d+\)"):
        objects.record(y=1, **values)
    assert objects.plugin_values.to_arrow().shape == (1, 4)


def test_a_cached_hook_cannot_record():
    with pytest.raises(PluginError, match="record in reserve"):
        NodeLocalCycle("Mine").record(x=1)


@pytest.mark.slow
def test_a_run_and_a_session_with_queries_record_the_same(evaluate):
    result = evaluate("mine.py:Scores")
    rows = result.table("plugin_values")
    scored = rows[rows["plugin"] == "Scores"]
    assert scored[["t_us", "feasible"]].to_numpy().tolist() == [[0, 2], [10**6, 1], [10**7, 1]]
    assert list(scored["pod"]) == list(result.table("pods", policy="Scores")["pod"])
    assert set(scored["plugin_values_seed"]) == {7}
    assert rows["gone"].sum() == 3
    with pytest.raises(InputError, match="no plugin has recorded"):
        result.table("plugin_values", policy="default")
    session = ksched.open_run("out", policy="Scores")
    session.explain()
    session.what_if(weights={"BestFit": 1})
    assert list(session.finish()["plugin_values"]["t_us"]) == list(rows["t_us"])


@pytest.mark.slow
def test_a_job_policy_records_the_same_without_shortcuts(evaluate, monkeypatch):
    rows = evaluate(["mine.py:Plans"]).table("plugin_values")
    assert set(rows["plugin"]) == {"Plans"}
    assert list(rows.loc[rows["waiting"] > 0, "t_us"] // 10**6) == [0, 1, 2, 10]
    monkeypatch.setenv("KSCHED_PLAIN", "1")
    assert evaluate(["mine.py:Plans"], "plain").table("plugin_values").equals(rows)
