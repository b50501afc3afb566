"""The values that a manifest keeps of its edits, also if it was stored without them."""

import json

import pytest

from ksched import load_trace
from ksched.traces import write_trace
from ksched.traces.applied_edits import AppliedEdits
from ksched.traces.edit import TraceEdits, edit_trace

ALTERED = AppliedEdits(is_as_recorded=False)
REMOVAL = "nodes 1: 1 instead of 9; no node of these kinds is left, so jobs that need one never start: gpu-0"


@pytest.fixture(scope="module")
def trace():
    return load_trace("quickstart")


@pytest.mark.parametrize(
    ("edits", "expected"),
    [
        ([{"from": "1s"}], AppliedEdits()),
        ([{"sample": "50%"}, {"from": "1s"}], ALTERED),
        ([{"nodes": "200%"}], ALTERED),
        ([{"load": 2}, {"load": 1.5}], ALTERED.altered(load=3)),
        ([{"cell": [1, 2]}, {"draw": 1}], ALTERED.altered(is_cell=True, is_draw=True)),
        ([{"nodes": "quickstart"}, {"nodes": "200%"}], ALTERED.altered(has_other_nodes=True)),
    ],
)
def test_the_values_add_up_and_do_not_depend_on_the_wording(trace, tmp_path, edits, expected):
    for keys in edits:
        trace = edit_trace(trace, TraceEdits.model_validate(keys))
    assert _stored_with(trace, tmp_path, ["load 7: other words"]).manifest.applied == expected


@pytest.mark.parametrize(
    ("lines", "expected"),
    [
        (["prices: 4 nodes", "from 0 to 2h: 3 of 5 jobs"], AppliedEdits()),
        (["nodes 12.5%: 1 instead of 8", "cells 1 to 8 of 32: 5 of 20 jobs"], ALTERED),
        (["load 0.5: the jobs of 1 h arrive within 2 h", "load 1e+06: the jobs"], ALTERED.altered(load=5e5)),
        (["cell 1 of 2: 5 jobs", "draw 1 of its days: 5 jobs"], ALTERED.altered(is_cell=True, is_draw=True)),
        (["nodes 50.csv: 50 instead of 8"], ALTERED.altered(has_other_nodes=True)),
        (["requested run times: uniform"], ALTERED.altered(has_synthetic_requests=True)),
        ([REMOVAL], ALTERED.altered(warnings=(REMOVAL,))),
    ],
)
def test_a_manifest_that_has_only_the_words_gets_the_values(trace, tmp_path, lines, expected):
    opened = _stored_with(trace, tmp_path, lines, without="applied")
    assert opened.manifest.applied == expected
    assert opened.content_hash == trace.content_hash


def _stored_with(trace, folder, lines, without=None):
    write_trace(trace, folder)
    path = folder / "manifest.json"
    manifest = json.loads(path.read_text()) | {"edits": lines}
    manifest.pop(without, None)
    path.write_text(json.dumps(manifest))
    return load_trace(folder)
