"""The summary names the columns that had no effect, and the defaults on which it relied."""

import pandas as pd
import pytest

import ksched
from ksched.errors import InputError
from ksched.report.analysis.inputs import AssumedUnit, InputAccount, UnusedColumn
from ksched.report.answer.input_notes import input_notes
from ksched.traces import from_jobs

JOBS = pd.DataFrame({"job": ["a", "b", "c"], "submit": [0, 1, 2], "run": [100, 100, 10], "cpu": [2, 2, 4]})
NODES = pd.DataFrame({"name": ["n0", "n1"], "cpu": 4})
WATTS = NODES.assign(idle_watts=100, max_watts=300)
RACKS = NODES.assign(rack_kw=[5, 9], tier=["gold", "tin"], room="one")
WEIGHTED = JOBS.assign(weight=[1, 2, 3], colour=["red", "red", "blue"], team="x")


class Reads:
    """Scores by what ``how`` names."""

    name = "Reads"

    def __init__(self, how):
        self.how = how

    def score(self, cycle, pod, nodes):
        if self.how == "columns":
            return nodes.column("rack_kw") * pod.column("weight")
        if self.how == "label":
            return 50.0 * (nodes.label("tier") == "gold")
        if self.how == "objects":
            return [50.0 * (node.metadata.labels.get("tier") == "gold") for node in nodes.objects]
        return nodes.signal(self.how) / 10


class SlowTin:
    def speed(self, pod, node, neighbours):
        return 1 / pod.column("weight") if node.column("tier") == "tin" else 1.0


class ByRack:
    def watts(self, nodes):
        return 10 * nodes.column("rack_kw")


def weighted_wait(run):
    jobs = run.jobs
    return float((jobs["weight"] * jobs["wait_s"]).sum() + jobs["weight"].sum())


def notes(jobs=JOBS, nodes=NODES, policy="MostAllocated", **keys):
    result = ksched.evaluate({"default": {}, "mine": policy}, jobs, nodes=nodes, jobs=1, **keys)
    return list(input_notes(result.comparison.answer.assumptions.inputs))


def test_the_notes_are_worded_by_file_and_by_default():
    account = InputAccount(
        unused=(UnusedColumn("must_follow", "jobs.csv"), UnusedColumn("rack_kw", "nodes.csv")),
        power_readers=("PowerAware",),
        units=(AssumedUnit("signals", "carbon", "g/kWh"), AssumedUnit("signals", "price", "per MWh")),
    )
    assert list(input_notes(account)) == [
        "Not used: must_follow in jobs.csv; rack_kw in nodes.csv.",
        "Assumed: the nodes' power, which PowerAware reads; carbon in g/kWh; price per MWh.",
    ]


def test_a_wide_table_does_not_hide_the_columns_of_another():
    unused = (*(UnusedColumn(f"x{number}", "jobs.csv") for number in range(9)), UnusedColumn("y", "nodes.csv"))
    assert list(input_notes(InputAccount(unused))) == ["Not used: x0, x1, x2 and 6 more in jobs.csv; y in nodes.csv."]


def test_a_dropped_name_has_to_be_in_some_table():
    signals = pd.DataFrame({"hour": [0, 1], "wind": [1, 2]})
    with pytest.raises(InputError, match="no column 'wnd' to drop"):
        from_jobs(JOBS, NODES, signals=signals, drop_columns=["wnd"])


@pytest.mark.slow
def test_seconds_and_cores_need_no_note():
    assert notes() == []


@pytest.mark.slow
@pytest.mark.parametrize(
    ("keys", "unused"),
    [
        ({}, "weight, colour in jobs; rack_kw, tier in nodes"),
        ({"cluster": {"full_model": True}}, "weight, colour in jobs; rack_kw, tier in nodes"),
        ({"drop_columns": ["colour", "nodes.tier"]}, "weight in jobs; rack_kw in nodes"),
        ({"policy": Reads("columns")}, "colour in jobs; tier in nodes"),
        ({"policy": Reads("label")}, "weight, colour in jobs; rack_kw in nodes"),
        ({"policy": Reads("objects")}, "weight, colour in jobs; rack_kw in nodes"),
        ({"jobs": WEIGHTED.assign(node_selector="tier=gold")}, "weight, colour in jobs; rack_kw in nodes"),
        ({"jobs": WEIGHTED.assign(prefers="tier=gold")}, "weight, colour in jobs; rack_kw in nodes"),
        ({"cluster": {"run_time": {"model": SlowTin}}}, "colour in jobs; rack_kw in nodes"),
        ({"energy": {"model": ByRack}}, "weight, colour in jobs; tier in nodes"),
        ({"metrics": [weighted_wait]}, "colour in jobs; rack_kw, tier in nodes"),
        ({"jobs": JOBS.assign(think_time=5)}, "think_time in jobs; rack_kw, tier in nodes"),
    ],
)
def test_a_column_that_varies_is_named_unless_something_reads_it(keys, unused):
    assert notes(**{"jobs": WEIGHTED, "nodes": RACKS} | keys) == [f"Not used: {unused}."]


@pytest.mark.slow
def test_the_keys_of_a_matrix_and_of_a_signal_are_used():
    matrix = pd.DataFrame({"colour": ["red", "blue"], "gold": [10, 20], "tin": [30, 40]})
    signals = pd.DataFrame({"hour": [0, 0, 1, 1], "hall": ["x", "y"] * 2, "carbon (g/kWh)": [1, 2, 3, 4]})
    nodes = WATTS.assign(tier=["gold", "tin"], hall=["x", "y"])
    assert notes(WEIGHTED.drop(columns="run"), nodes, run_times=matrix, signals=signals) == [
        "Not used: weight in jobs."
    ]


@pytest.mark.slow
def test_the_columns_of_signals_and_usage_are_named_too():
    signals = pd.DataFrame({"hour": [0, 1], "wind": [1, 2], "sun": [3, 4]})
    usage = pd.DataFrame({"job": "a", "time": [0, 50], "cpu_used_cores": [1, 2], "threads": [3, 4]})
    for dropped, expected in (([], ["Not used: threads in usage; sun in signals."]), (["threads", "sun"], [])):
        trace = from_jobs(JOBS, WATTS, signals=signals, usage=usage, drop_columns=dropped)
        assert notes(trace, None, Reads("wind")) == expected


@pytest.mark.slow
@pytest.mark.parametrize(
    ("keys", "assumed"),
    [
        ({"policy": "PowerAware"}, "the nodes' power, which mine reads"),
        ({"policy": "PowerAware", "nodes": WATTS}, None),
        ({"policy": "PowerAware", "energy": {"machines": {"*": "Ice Lake"}}}, None),
        ({"energy": True}, "the nodes' power"),
        ({"nodes": WATTS.assign(carbon=[50, 60])}, "carbon in g/kWh"),
        ({"nodes": WATTS.assign(carbon=[50, 60]), "energy": {"carbon": 300}}, None),
        ({"nodes": WATTS, "signals": pd.DataFrame({"hour": [0, 1], "co2 rate": 900})}, "carbon in g/kWh"),
        ({"nodes": WATTS, "signals": pd.DataFrame({"hour": [0, 1], "co2 rate (lb/MWh)": 900})}, None),
        ({"jobs": JOBS.assign(memory=2048), "nodes": NODES.assign(mem_gb=16)}, "the jobs' memory in MiB"),
    ],
)
def test_a_default_is_named_if_the_result_relies_on_it(keys, assumed):
    assert notes(**keys) == ([f"Assumed: {assumed}."] if assumed else [])


@pytest.mark.slow
def test_renaming_a_file_changes_the_note_but_no_run(tmp_path):
    run_ids = []
    for name in ("first.csv", "second.csv"):
        WEIGHTED.to_csv(tmp_path / name, index=False)
        result = ksched.evaluate({"default": {}, "mine": "MostAllocated"}, tmp_path / name, nodes=NODES, jobs=1)
        assert f"Not used: weight, colour in {name}." in str(result.comparison.answer)
        run_ids.append([run.run_id for run in result.results.finished])
    assert run_ids[0] == run_ids[1]
