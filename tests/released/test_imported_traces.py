"""Traces that 0.4.0 imported from Kubernetes keep their content and replay as they did then."""

from __future__ import annotations

from pathlib import Path

import pytest

import ksched
from tests.released.imported_traces import placements

FOLDER = Path(__file__).parent / "0.4.0" / "imported"
HASHES = {
    "kubectl": "6fb5d8014e5fb1ce540d95f69a29746b3eb1b033bffd5dbe3a975e458beb4279",
    "audit-log": "07332d77e8a07a5b1835e23be5a5e08aa776091c8180af579924daa2342cb749",
}

pytestmark = pytest.mark.parametrize("name", HASHES)


def test_an_imported_trace_keeps_its_content_hash(name: str, tmp_path: Path) -> None:
    trace = ksched.load_trace(FOLDER / name)
    assert trace.content_hash == HASHES[name]
    ksched.traces.write_trace(trace, tmp_path / name)
    assert ksched.load_trace(tmp_path / name).manifest.content_hash == HASHES[name]


@pytest.mark.slow
def test_an_imported_trace_replays_with_the_same_placements_and_times(name: str, tmp_path: Path) -> None:
    assert placements(FOLDER / name, tmp_path).splitlines() == (FOLDER / f"{name}.csv").read_text().splitlines()
