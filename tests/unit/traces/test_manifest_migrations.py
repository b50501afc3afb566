"""The edits of an older trace are recovered from its sentences."""

import pytest

from ksched.traces.migrations import migrated_manifest
from ksched.traces.schema import Manifest

FLAGS = {
    "prices: 3 rows": "is_as_recorded",
    "cell 2 of 8": "is_cell",
    "draw 3: users": "is_draw",
    "nodes machines.csv: 4 instead of 8": "has_other_nodes",
    "requested run times: twice the run time": "has_synthetic_requests",
    "nodes 50%: 4 instead of 8": "",
}


@pytest.mark.parametrize("edit", FLAGS)
def test_each_edit_sets_only_its_own_flag(edit):
    applied = migrated_manifest(Manifest(name="t", source="s", edits=("from jobs.csv", edit)), ()).applied
    assert {flag for flag in FLAGS.values() if flag and getattr(applied, flag)} == {FLAGS[edit]} - {""}


@pytest.mark.parametrize("changes", [{"other": 1}, {"other": 1, "nodes: none given, proposed 2 nodes": 1}])
def test_proposed_nodes_are_recognised_among_other_changes(changes):
    manifest = Manifest(name="t", source="s", changes=changes)
    assert migrated_manifest(manifest, ()).has_proposed_nodes == (len(changes) == 2)
