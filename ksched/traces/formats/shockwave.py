"""Read Shockwave's traces: Gavel's format, plus a batch size adaptation mode and the resulting duration in seconds."""

from __future__ import annotations

from pathlib import Path

import pandas as pd

from ksched.traces.formats.fields import LEFT_OUT, Fields, RawFiles, left_out
from ksched.traces.formats.gavel import tab_separated
from ksched.traces.formats.gpu_job_lists import IMPORTER, gpu_trace
from ksched.traces.formats.raw_files import file_format, named_files
from ksched.traces.trace import Trace

FIELDS = Fields("the trace", {
    "type": "model", **left_out("command", "folder", "steps_option", "needs_data", "steps"), "gpus": "pods, gpu",
    "mode": "app", "weight": LEFT_OUT, "slo": "deadline", "duration": "run", "submit": "submit",
})  # fmt: skip
VARIANTS = named_files("shockwave/*.trace", "shockwave/*.trace.gz", "*_dynamic.trace", "*_dynamic.trace.gz")


def _read(path: Path, variant: str) -> Trace:
    files = RawFiles(IMPORTER)
    rows = tab_separated(files, path, FIELDS)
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
        **files.facts(),
    }
    return gpu_trace(jobs.dropna(axis="columns", how="all"), path, manifest=manifest)


FORMAT = file_format("shockwave", "Shockwave's traces", VARIANTS, _read, files="shockwave/*.trace, *_dynamic.trace")
