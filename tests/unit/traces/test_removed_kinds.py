"""An edit that removes the last node of a kind says so."""

from __future__ import annotations

import pytest

from ksched.traces import from_jobs
from ksched.traces.edit import TraceEdits, edit_trace
from ksched.traces.replaying.remarks import remarks
from tests.unit.traces.factories import trace

CPU = {"cpu_milli": 8000.0, "memory_b": 2**35, "gpu_count": 0}
MIXED = trace([{**CPU, "count": 11}, {**CPU, "name": "fast", "gpu_count": 4, "gpu_model": "A100"}], [{}])


@pytest.mark.parametrize(("nodes", "is_gone"), [("5", True), ("25%", True), ("8", False), ("30", False)])
def test_the_edit_and_its_runs_name_the_kind(nodes, is_gone):
    edited = edit_trace(MIXED, TraceEdits(nodes=nodes))
    texts = (edited.manifest.edits[0], " ".join(map(str, remarks(edited, "timestamp"))))
    assert ["fast (8 CPU, 32 GiB, 4 A100 GPU)" in text for text in texts] == [is_gone] * 2


@pytest.mark.parametrize(("model", "is_gone"), [("T4", True), ("A100", False)])
def test_a_node_table_names_the_jobs_that_need_a_lost_kind(tmp_path, model, is_gone):
    jobs = [{"job": "train", "gpu": 1, "gpu_model": "A100"}, {"job": "test", "gpu": 1, "gpu_model": None}]
    imported = from_jobs(jobs, [{"name": "fast", "cpu": 8, "gpu": 4, "gpu_model": "A100"}])
    (tmp_path / "nodes.csv").write_text(f"name,cpu,gpu,gpu_model\nother,64,8,{model}\n")
    edited = edit_trace(imported, TraceEdits(nodes="nodes.csv").located(tmp_path))
    assert any("train needs GPU model A100" in note for note in edited.manifest.notes) == is_gone
