"""ksched.evaluate with tables and classes that exist only in memory."""

import json
import threading

import pandas as pd
import pytest

import ksched
from ksched import start_trace
from ksched.errors import InputError
from ksched.experiments.inline import Inputs
from ksched.framework.configure import registry, snapshots

JOBS = pd.DataFrame({"job": ["a", "b", "c"], "submit": [0, 1, 2], "cpu": [2, 2, 4], "mem_gb": 1, "run": [100, 100, 10]})
NODES = pd.DataFrame({"name": ["n0", "n1"], "cpu": 4, "mem_gb": 16})
CELL = """
import dataclasses, enum, functools
import numpy as np
from pydantic import BaseModel

PACK = True
WEIGHTS = np.array([100])

class Resource(enum.Enum):
    CPU = "cpu"

@dataclasses.dataclass
class Limits:
    names: frozenset = frozenset({"x", "y", "z"})

@functools.cache
def resource():
    return Resource.CPU.value

class Mine:
    name = "Mine"
    limits = Limits()

    class Args(BaseModel):
        invert: bool = False

    def __init__(self, args):
        self.invert = args.invert

    @functools.cached_property
    def packs(self):
        return PACK != self.invert

    def score(self, cycle, pod, nodes):
        used = nodes.free(resource()) < nodes.allocatable(resource())
        return WEIGHTS[0] * (used == self.packs)
"""


def cell(source=CELL, file="<cell>"):
    namespace = {"__name__": "__main__"}
    exec(compile(source, file, "exec"), namespace)
    return namespace


def evaluate(policies, workload=JOBS, **keys):
    return ksched.evaluate(policies, workload, **{"nodes": NODES, "jobs": 1, "progress": False, **keys})


def waits(result):
    return (3 * result.summary("job_wait_mean")["job_wait_mean"]).round().to_dict()


@pytest.mark.slow
def test_a_changed_variable_reruns_one_policy_and_keeps_the_earlier_result():
    notebook = cell()
    first = evaluate({"default": {}, "mine": notebook["Mine"]})
    notebook["PACK"] = False
    second = evaluate({"default": {}, "mine": notebook["Mine"]})
    assert (len(second.sweep.result.done), len(second.sweep.result.kept)) == (1, 1)
    assert (waits(first), waits(second)) == ({"default": 98, "mine": 0}, {"default": 98, "mine": 98})
    pod = first.table("pods", policy="mine").iloc[1]
    explanation = first.explain(pod["pod"], policy="mine")
    assert (explanation.decision.node, len(explanation.notes)) == (pod["node"], 1)


@pytest.mark.slow
def test_every_form_of_policy_runs_in_workers(tmp_path):
    def node_count(run):
        return len(run.nodes)

    mine = cell()["Mine"]
    policies = {
        "default": "default",
        "name": "BestFit",
        "class": mine,
        "instance": mine(mine.Args(invert=True)),
        "mapping": {"score": {mine: 2}, "args": {mine: {"invert": True}}},
    }
    result = evaluate(policies, jobs=2, output=tmp_path / "results", metrics=[node_count])
    assert waits(result) == {"default": 98, "name": 0, "class": 0, "instance": 98, "mapping": 98}
    assert set(result.summary()["node_count"]) == {2}
    pod = result.table("pods", policy="class").iloc[1]
    assert pod["node"] in str(ksched.life(result, pod["pod"], policy="class"))
    assert len(result.diff("default", "class").pods)
    assert "instance" in result._repr_html_()
    assert result.report(tmp_path / "out", figures=False).read_text().count("instance")


@pytest.mark.parametrize(
    ("old", "new"), [("[100]", "[99]"), ('"cpu"', '"memory"'), ("= False", "= True"), (" < ", " <= "), ('"z"', '"w"')]
)
def test_the_hash_follows_code_and_values_but_not_their_place(old, new):
    digest = snapshots.dump(cell()["Mine"])[0]
    assert snapshots.dump(cell("# moved\n" + CELL, "<other>")["Mine"])[0] == digest
    assert snapshots.dump(cell(CELL.replace(old, new))["Mine"])[0] != digest


def test_each_run_gets_its_own_copy_of_an_instance():
    mine = cell()["Mine"]
    found = registry.find(Inputs().plain(mine(mine.Args(invert=True))))
    found.make(None).invert = False
    assert found.make(None).invert


@pytest.mark.slow
@pytest.mark.parametrize(
    ("fragment", "weights"),
    [({}, {"BestFit": 1, "NodeResourcesFit": 1}), ({"score": {"FreeMemory": 3}}, {"BestFit": 1, "FreeMemory": 3})],
)
def test_a_plugin_list_enables_every_extension_point(fragment, weights):
    spec = start_trace(JOBS, policy={"plugins": ["Fifo", "BestFit"], **fragment}).spec
    points = spec.scheduler.load().profiles[0].points
    assert [entry.plugin.name for entry in points["jobs"]] == ["Fifo"]
    assert {entry.plugin.name: entry.weight for entry in points["score"]}.items() >= weights.items()


def test_a_shipped_plugin_brings_those_it_needs():
    assert Inputs().policy(registry.find("FGD").cls) == {
        "plugins": ["FGD"],
        "score": {"FGD": 101, "GpuBestFit": 1},
        "filter": ["GpuShare"],
    }


@pytest.mark.slow
def test_a_rewritten_trace_is_read_again_from_json_or_a_mapping(tmp_path):
    keys = {"name": "again", "trace": {"path": str(tmp_path / "trace")}}
    (tmp_path / "e.yaml").write_text(json.dumps(keys))
    for count, experiment in ((1, keys), (2, tmp_path / "e.yaml")):
        ksched.traces.write_trace(ksched.traces.from_jobs(JOBS[:count], NODES), str(tmp_path / "trace"), force=True)
        assert len(ksched.run_experiment(experiment, tmp_path / "out", jobs=1, progress=False).table("pods")) == count


@pytest.mark.slow
def test_a_node_table_replaces_the_nodes_of_a_trace():
    tables = ksched.start_trace(ksched.traces.from_jobs(JOBS, NODES), nodes=NODES[1:], policy=cell()["Mine"]).finish()
    assert list(tables["pods"]["node"]) == ["n1"] * 3


@pytest.mark.parametrize(
    ("policies", "keys", "named"),
    [
        ("BestFitt", {}, "'BestFit'"),
        ({"mine": lambda: 1}, {}, "function"),
        (type("Locked", (), {"lock": threading.Lock()}), {}, "Locked"),
        ("BestFit", {"workload": 3}, "expected a table"),
        ("BestFit", {"jobs": JOBS}, "jobs="),
        ("BestFit", {"clustr": {}}, "cluster"),
        ("BestFit", {"primary": ["makespam"]}, "makespan"),
    ],
)
def test_bad_arguments_are_named(policies, keys, named):
    with pytest.raises(InputError, match=named):
        evaluate(policies, **keys)


@pytest.mark.slow
def test_an_optional_table_has_the_rows_of_the_runs_that_have_it():
    result = ksched.evaluate({"default": {}, "fifo": {"filter": ["Fifo"]}}, JOBS, nodes=NODES, progress=False)
    assert set(result.table("job_events")["policy"]) == {"fifo"}


@pytest.mark.slow
def test_a_report_without_stored_decisions(tmp_path, monkeypatch):
    monkeypatch.setattr("ksched.experiments.inspection.divergence.MAX_PODS", 0)
    policies = {"default": {}, "pack": {"score": {"BestFit": 1}}, "picky": Picky}
    result = ksched.evaluate(policies, JOBS, nodes=NODES, replay={"decisions": "none"}, jobs=1, progress=False)
    page = result.report(tmp_path, figures=False).read_text()
    assert "first differ at 1" in page
    assert "Picky (pods: 3)" in page
    assert result.explain("b", policy="pack").decision.node == result.explain("a", policy="pack").decision.node


class Picky:
    name = "Picky"

    def filter(self, cycle, pod, nodes):
        return nodes.free("cpu") < 0


@pytest.mark.parametrize(("key", "hint"), [("usage", '"usage": table'), ("prices", "to a file")])
def test_a_table_under_a_key_that_takes_none_is_refused_by_name(key, hint):
    with pytest.raises(InputError, match=f"'{key}' cannot be a DataFrame") as refusal:
        ksched.evaluate("BestFit", JOBS, nodes=NODES, **{key: JOBS})
    assert hint in refusal.value.hint
