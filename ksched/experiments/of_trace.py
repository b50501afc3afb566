"""A trace given where an experiment is expected: shipped policies are compared on it."""

from __future__ import annotations

import json
import re
from pathlib import Path

from ksched.traces import available_traces, load_trace
from ksched.traces.formats import format_names
from ksched.traces.replicates import suggest_replicates
from ksched.traces.trace import MANIFEST

_EXPERIMENT = """\
# Shipped policies on one trace. To change them or add your own, copy this file and edit it.
name: {name}
question: How long do the pods of this trace wait, and how evenly are nodes used, under different policies?
baseline: {{policy: default}}

axes:
  policy:
    # kube-scheduler's default profile. GpuShare places GPU pods device by device.
    default:
      plugins: [GpuShare]
    # Most free memory first.
    free-memory:
      score: {{FreeMemory: 1}}
      plugins: [GpuShare]
    # Least left over after the pod is placed.
    best-fit:
      score: {{BestFit: 1}}
      plugins: [GpuShare]
{seeds}
trace: {trace}
"""
_TIE_BREAK_SEEDS = """\
  # The seed breaks ties between equally good nodes.
  seed: [1, 2, 3]
"""


def experiment_of_trace(path: Path, *, replicate: bool = False, data: Path | None = None) -> tuple[str, Path] | None:
    """Return the text of an experiment on a trace, and the folder of its paths; None if ``path`` names no trace.

    A trace is a folder, or a name that :func:`ksched.traces.load_trace` knows. With ``replicate``, seeds select windows
    or draws where the trace allows it.
    """
    name = str(path)
    fragment: dict[str, object]
    if (path / MANIFEST).is_file():
        name, fragment, folder = path.resolve().name, {"path": "."}, path
    elif name.partition(":")[0] in format_names() or name in {source.name for source in available_traces()}:
        fragment, folder = {"name": name}, Path()
    else:
        return None
    seeds = _TIE_BREAK_SEEDS
    if replicate and (options := suggest_replicates(load_trace(path, data=data))):
        fragment["replicates"], seeds = options, ""
    clean = re.sub(r"[^A-Za-z0-9._-]+", "-", name).strip("-.") or "trace"
    return _EXPERIMENT.format(name=json.dumps(clean), seeds=seeds, trace=json.dumps(fragment)), folder
