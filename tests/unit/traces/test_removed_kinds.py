"""An edit that removes the last node of a kind says so."""

from __future__ import annotations

import pytest

from ksched.traces.edit import TraceEdits, edit_trace
from ksched.traces.replaying.remarks import remarks
from tests.unit.traces.factories import trace

CPU = {"cpu_milli": 8000.0, "memory_b": 2**35, "gpu_count": 0}
MIXED = trace([{**CPU, "count": 11}, {**CPU, "name": "fast", "gpu_count": 4, "gpu_model": "A100"}], [{}])


@pytest.mark.parametrize(
    ("nodes", "is_gone"),
    [("5", True), ("25%", True), ("8", False), ("30", False), ("cpu.csv", True), ("gpu.csv", False)],
)
def test_the_edit_and_its_runs_name_the_kind(tmp_path, nodes, is_gone):
    (tmp_path / "cpu.csv").write_text("name,cpu,mem_gb\nother,64,64\n")
    (tmp_path / "gpu.csv").write_text("name,cpu,mem_gb,gpu,gpu_model\nother,64,64,8,A100\n")
    edited = edit_trace(MIXED, TraceEdits(nodes=nodes).located(tmp_path))
    texts = (edited.manifest.edits[0], " ".join(map(str, remarks(edited, "timestamp"))))
    assert ["fast (8 CPU, 32 GiB, 4 A100 GPU)" in text for text in texts] == [is_gone] * 2
