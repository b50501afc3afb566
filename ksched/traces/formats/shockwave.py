"""Read Shockwave's traces: Gavel's format, plus a batch size adaptation mode and the resulting duration in seconds."""

from __future__ import annotations

from pathlib import Path

import pandas as pd

from ksched.traces.formats import TraceFormat
from ksched.traces.formats.gavel import tab_separated
from ksched.traces.formats.gpu_job_lists import gpu_trace
from ksched.traces.formats.raw_files import named_files, variant_path
from ksched.traces.trace import Trace

FIELDS = {
    12: (
        "type", "command", "folder", "steps_option", "needs_data", "steps", "gpus", "mode", "weight", "slo",
        "duration", "submit",
    ),
}  # fmt: skip


def _variants(data: Path) -> dict[str, Path]:
    return named_files(data, "shockwave/*.trace", "shockwave/*.trace.gz", "*_dynamic.trace", "*_dynamic.trace.gz")


def _read(data: Path, variant: str) -> Trace:
    path = variant_path(_variants(data), variant, data)
    rows = tab_separated(path, FIELDS)
    due = (rows["submit"] + rows["slo"] * rows["duration"]).where(rows["slo"] > 0)
    jobs = pd.DataFrame(
        {
            "submit": rows["submit"],
            "run": rows["duration"],
            "gpus": rows["gpus"],
            "model": rows["type"],
            "app": rows["mode"],
            "deadline": due,
        }
    )
    manifest = {
        "source": "Shockwave",
        "licence": "MIT",
        "citation": "Zheng et al., Shockwave: Fair and Efficient Cluster Scheduling for Dynamic Adaptation, NSDI 2023",
    }
    return gpu_trace(jobs.dropna(axis="columns", how="all"), path, manifest=manifest)


FORMAT = TraceFormat("shockwave", "Shockwave's traces", _variants, _read, files="shockwave/*.trace, *_dynamic.trace")
