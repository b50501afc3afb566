"""Preferred node affinities from a job table's column ``prefers`` and from marks."""

import json

import pytest

import ksched
from ksched.errors import InputError
from ksched.traces import Trace, from_jobs
from ksched.traces.edit import TraceEdits, edit_trace
from ksched.traces.replaying.specs import shapes_of
from ksched.traces.trace import with_column

NODES = [
    {"name": "plain", "count": 4, "cpu": 8, "labels": "disk=hdd", "zone": "a"},
    {"name": "fast", "cpu": 8, "labels": "disk=ssd", "zone": "a"},
    {"name": "far", "cpu": 8, "labels": "disk=hdd", "zone": "b"},
]
SSD = ("disk", "In", ["ssd"])
ZONES = ("topology.kubernetes.io/zone", "In", ["a", "b"])


def jobs(*cells, **columns):
    return [
        {"job": f"j{number}", "submit": number * 100, "run": 30, "cpu": 1, "prefers": cell, **columns}
        for number, cell in enumerate(cells)
    ]


def node_affinity(trace, row=0):
    shapes = shapes_of(trace)
    return shapes.spec(int(shapes.code[row])).to_dict().get("affinity", {}).get("nodeAffinity", {})


def terms(trace, row=0):
    found = []
    for term in node_affinity(trace, row).get("preferredDuringSchedulingIgnoredDuringExecution", ()):
        expressions = term["preference"]["matchExpressions"]
        found.append((term["weight"], [(e["key"], e["operator"], e.get("values", [])) for e in expressions]))
    return found


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("disk=ssd", [(1, [SSD])]),
        ("disk=ssd,zone in (a,b)", [(1, [SSD, ZONES])]),
        ("disk=ssd:80;zone in (a,b):20", [(80, [SSD]), (20, [ZONES])]),
        ("disk = ssd : 80 , zone in (a,b) : 20", [(80, [SSD]), (20, [ZONES])]),
        ("disk=ssd|zone in (a|b):100;", [(1, [SSD]), (100, [ZONES])]),
        ("!spot:5", [(5, [("spot", "DoesNotExist", [])])]),
    ],
)
def test_a_column_and_a_mark_give_the_same_terms(text, expected):
    imported = from_jobs(jobs(text, ""), NODES)
    assert [terms(imported, 0), terms(imported, 1)] == [expected, []]
    marked = edit_trace(from_jobs(jobs(""), NODES), TraceEdits(mark_jobs={"prefers": text}))
    assert terms(marked) == expected


@pytest.mark.parametrize("text", ["disk=ssd:0", "disk=ssd:101", "disk=ssd:high", "disk=ssd;:5", "disk=(ssd"])
def test_an_invalid_term_is_refused(text):
    with pytest.raises(InputError, match="prefers"):
        edit_trace(from_jobs(jobs(""), NODES), TraceEdits(mark_jobs={"prefers": text}))
    with pytest.raises(InputError, match=r"(?s)row 2.*--column prefers="):
        from_jobs(jobs("disk=ssd", text), NODES)
    assert terms(from_jobs(jobs("disk=ssd", text), NODES, columns={"prefers": ""})) == []


@pytest.mark.parametrize("cells", [("yes", "no"), (1, 2), ("night shifts", "n1, n2"), ("", "")])
def test_a_column_with_other_content_is_ignored(cells):
    trace = from_jobs(jobs(*cells), NODES)
    assert trace.content_hash == from_jobs(jobs(*cells), NODES, columns={"prefers": ""}).content_hash
    assert not [note for note in trace.notes if note.startswith("warning")]


def test_a_mark_keeps_selectors_and_earlier_preferences():
    trace = from_jobs(jobs("disk=ssd:9", node_selector="zone=a"), NODES)
    marked = edit_trace(trace, TraceEdits(mark_jobs={"prefers": "zone in (a,b)"}))
    assert terms(marked) == [(9, [SSD]), (1, [ZONES])]
    assert "requiredDuringSchedulingIgnoredDuringExecution" in node_affinity(marked)


def test_a_mark_extends_the_affinity_that_a_pod_has_in_its_own_column():
    trace = from_jobs(jobs("disk=ssd:9"), NODES)
    pods = with_column(trace.pods, "affinity", [json.dumps({"nodeAffinity": node_affinity(trace)})])
    own = Trace.from_tables(trace.manifest, trace.tables() | {"pods": pods}, trace.where)
    assert terms(edit_trace(own, TraceEdits(mark_jobs={"prefers": "zone in (a,b)"}))) == [(9, [SSD]), (1, [ZONES])]


@pytest.mark.slow
@pytest.mark.parametrize("plain", ["", "1"], ids=["direct path", "full model"])
@pytest.mark.parametrize("edit", [{}, {"draw": 1}, {"load": 2, "sample": "50%"}], ids=str)
def test_jobs_run_on_the_node_with_the_highest_weight(plain, edit, monkeypatch):
    monkeypatch.setenv("KSCHED_PLAIN", plain)
    table = jobs(*["disk=ssd:80;zone=b:20", "disk=ssd:20;zone=b:80"] * 10)
    for job in table[1::2]:
        job["run"] = 40
    trace = edit_trace(from_jobs(table, NODES), TraceEdits(**edit))
    pods = ksched.evaluate({"default": {}}, trace, jobs=1, progress=False).table("pods")
    assert set(zip(pods.useful_s, pods.node, strict=True)) == {(30, "fast"), (40, "far")}
