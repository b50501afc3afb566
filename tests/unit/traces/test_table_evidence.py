"""A guess needs evidence, an input that decides nothing is named, and advice works."""

import json
import random

import pytest

from ksched.errors import InputError
from tests.unit.traces.advice import checked_import, remedies
from tests.unit.traces.job_tables import REFUSED, S, column, imported, outcome, series

SMALL = {"name": ["n"], "cpu": [4], "mem_gb": [16]}
KINDS = {"name": ["a", "b"], "cpu": 4, "disk_type": ["SSD", "hdd"], "zone": ["east", "west"], "tier": [1, 2]}


def of_kind(trace, kind):
    return [record for record in trace.manifest.records if record.kind == kind]


@pytest.mark.parametrize("request_cell", [None, 0])
def test_a_request_without_values_lends_no_unit(request_cell):
    with pytest.raises(InputError, match="cpu_usage: the unit is ambiguous"):
        imported({"cpu": [request_cell] * 2, "cpu_usage": [55, 80]})


@pytest.mark.parametrize(
    ("cells", "usage"),
    [
        ({"cpu_usage": [9, 12]}, None),
        ({"pod": list("ppqq"), "submit": None, "run_s": None, "ts": [0, 60] * 2, "cpu_usage": 9}, None),
        ({"job": ["p", "q"]}, {"pod": ["p", "q"] * 2, "time": [0, 0, 30, 30], "cpu_usage": 9}),
    ],
    ids=["means", "samples", "table of usage"],
)
def test_usage_beyond_the_largest_node_needs_a_stated_unit(cells, usage):
    with pytest.raises(InputError, match="cpu_usage: read in cores, most pods use more than the largest node has"):
        imported(cells, SMALL, usage=usage)
    stated = {"usage_units" if usage else "units": {"cpu_used": "cores"}}
    assert series(imported(cells, SMALL, usage=usage, **stated))[0][0][1] == 9000


@pytest.mark.parametrize("cells", [{"cpu_usage": [9, 1, 2]}, {"cpu_usage": [9], "cpu": 12}, {"cpu_usage_cores": [9]}])
def test_usage_of_a_few_pods_or_within_the_request_may_exceed_the_nodes(cells):
    assert series(imported(cells, SMALL))[0][0][1] == 9000


@pytest.mark.parametrize(
    ("header", "cells", "key", "values"),
    [
        ("required_disk", ["ssd", "any", "hdd"], "disk_type", ["SSD", None, "hdd"]),
        ("node_affinity", ["disk_type=hdd", None, None], "disk_type", ["hdd", None, None]),
        ("home", ["west", "east", "north"], "topology.kubernetes.io/zone", ["west", "east", "north"]),
        ("tier", [2, 1, 2], "tier", ["2", "1", "2"]),
    ],
)
def test_a_column_with_the_values_of_a_label_is_offered_as_a_selector(header, cells, key, values):
    (note,) = of_kind(imported({header: cells}, KINDS), "likely-selector")
    assert remedies(note.text) == [[("columns", "node_selector", header)]]
    trace = imported({header: cells}, KINDS, columns={"node_selector": header})
    specs = trace.table("templates")["spec"].to_pylist()
    for reference, value in zip(column(trace.pods, "spec_ref"), values, strict=True):
        assert (reference is None) == (value is None)
        if value is not None:
            assert json.dumps({"key": key, "operator": "In", "values": [value]}) in specs[reference]


@pytest.mark.parametrize("cells", [{"weight": [1, 2, 1]}, {"colour": ["red", "east", "blue"]}, {"note": [None] * 3}])
def test_a_chance_match_is_no_selector(cells):
    assert not of_kind(imported(cells, KINDS), "likely-selector")


@pytest.mark.parametrize("alone", [None, "-1"])
def test_a_column_of_gangs_is_offered_and_may_be_empty(alone):
    cells = {"name": list("abcd"), "submit": [0, 0, 5, 9], "cpu": 1, "pod_group": [alone, "mpi", "mpi", alone]}
    (warning,) = of_kind(imported(cells, gangs=True), "idle-option")
    assert [("columns", "job", "pod_group")] in remedies(warning.text)
    trace = imported(cells, gangs=True, columns={"job": "pod_group"})
    assert column(trace.workloads, "name") == ["row-1", "mpi", "row-4"]
    assert column(trace.workloads, "gang_min") == [1, 2, 1]
    assert not of_kind(trace, "idle-option")


def test_durations_under_a_deadlines_header_are_offered_as_relative():
    cells = {"submit": [0, 10], "cpu": 1, "sla_deadline": ["90s", "1h30m"]}
    (warning,) = of_kind(imported(cells), "missing-column")
    assert remedies(warning.text) == [[("columns", "relative_deadline", "sla_deadline")]]
    with pytest.raises(InputError, match="--column relative_deadline=sla_deadline"):
        imported(cells, columns={"deadline": "sla_deadline"})
    trace = imported(cells, columns={"relative_deadline": "sla_deadline"})
    assert column(trace.workloads, "deadline", S) == [90, 5410]


def test_advice_that_does_not_help_is_noticed(monkeypatch):
    monkeypatch.setattr("ksched.traces.jobs.job_rows._DROP_HINT", "give --gangs")
    with pytest.raises(AssertionError, match="does not help"):
        imported({"run": [5, -5], "cpu": 1})


SOUND = {
    "job": list("abcdef"),
    "submit": [0, 10, 20, 30, 40, 50],
    "start": [5, 15, 25, 35, 45, 55],
    "end": [65, 45, 145, 95, 75, 255],
    "cpu": [1, 2, 1, 4, 2, 1],
    "memory": [2, 4, 2, 8, 4, 2],
    "gpu": [0, 1, 0, 0, 1, 0],
    "priority": [1, 2, 1, 3, 2, 1],
    "deadline": [300, 400, 500, 600, 700, 800],
    "cpu_usage": [0.5, 1.5, 0.7, 3, 1, 0.2],
    "after": ["", "a", "", "b", "", "d"],
}
WRONG_CELLS = ("", "x", "-3", "2.5", "1,200", "2m", "5:30", "45%", "1e30", "2026-03-02 09:00", "03/04/2026", "a", "f")
HEADERS = ("{}_req", "my_{}", "{}_ms", "avg_{}")


def damaged(seed):
    """Spoil up to three cells, columns or headers of a sound table."""
    rng = random.Random(seed)
    table = {header: list(map(str, cells)) for header, cells in SOUND.items()}
    for header in rng.sample(list(table), rng.randint(1, 3)):
        cells = table[header]
        damage = rng.choice(["cell", "column", "scale", "header"])
        if damage == "cell":
            cells[rng.randrange(len(cells))] = rng.choice(WRONG_CELLS)
        elif damage == "column":
            table[header] = [rng.choice(WRONG_CELLS)] * len(cells)
        elif damage == "scale":
            zeros = "0" * rng.choice([2, 3, 6])
            table[header] = [cell and cell + zeros for cell in cells]
        else:
            table[rng.choice(HEADERS).format(header)] = table.pop(header)
    return table


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(8))
def test_the_advice_on_damaged_tables_works(seed):
    outcomes = [outcome(checked_import, damaged(25 * seed + draw), SMALL | {"gpu": [1]}) for draw in range(25)]
    assert {result is REFUSED for result in outcomes} == {False, True}
