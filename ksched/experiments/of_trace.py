"""A trace given where an experiment is expected: shipped policies are compared on it."""

from __future__ import annotations

import json
import re
from pathlib import Path

import yaml

from ksched.experiments.policy_names import QUEUE_POLICIES
from ksched.framework.kubernetes.version import version_of_nodes
from ksched.traces import available_traces, load_trace
from ksched.traces.formats import format_names
from ksched.traces.known_files import is_cluster_dump
from ksched.traces.kubernetes.recorded import is_cluster, require_nodes
from ksched.traces.nodes import cluster_nodes
from ksched.traces.replicates import suggest_replicates
from ksched.traces.trace import MANIFEST, Trace, valid

_EXPERIMENT = """\
# Shipped policies on one trace. To change them or add your own, copy this file and edit it.
name: {name}
question: How long do the pods of this trace wait, and how evenly are nodes used, under different policies?
baseline: {{policy: default}}
{primary}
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
{more}{seeds}
trace: {trace}
"""
_OF_CLUSTER = """\
# Packing policies on a Kubernetes cluster. To change them or add your own, copy this file and edit it.
name: {name}
question: {question}
baseline: {{policy: default}}
{kubernetes}
axes:
  policy:
    default: {{}}
    # The default profile, but NodeResourcesFit prefers the fuller node.
    MostAllocated: MostAllocated
    # Least left over after the pod is placed, with no other score.
    best-fit:
      score: {{BestFit: 1}}
{seeds}
trace: {trace}
"""
_DRAWS = 12
_QUESTIONS = {
    "snapshot": "How many nodes does tighter packing free, and how much does it concentrate services?",
    "timestamp": "How long do pods wait, and how are nodes used, under tighter packing?",
}
_TIE_BREAK_SEEDS = """\
  # The seed breaks ties between equally good nodes.
  seed: [1, 2, 3]
"""


def experiment_of_trace(
    path: Path, *, replicate: bool | int = False, data: Path | None = None
) -> tuple[str, Path] | None:
    """Return the text of an experiment on a trace, and the folder of its paths; None if ``path`` names no trace.

    A trace is a folder, a cluster dump, or a name that :func:`ksched.traces.load_trace` knows. With ``replicate``,
    seeds select windows or draws where the trace allows it, and batch jobs get queue policies too. A number asks for
    so many draws.
    """
    name = str(path)
    fragment: dict[str, object]
    if (path / MANIFEST).is_file():
        name, fragment, folder = path.resolve().name, {"path": "."}, path
    elif is_cluster_dump(path):
        name, fragment, folder = path.name.split(".")[0], {"path": path.name}, path.parent
    elif name.partition(":")[0] in format_names() or name in {source.name for source in available_traces()}:
        fragment, folder = {"name": name}, Path()
    else:
        return None
    seeds, trace = _TIE_BREAK_SEEDS, load_trace(path, data=data)
    if not isinstance(replicate, bool):
        fragment["replicates"], seeds = {"draws": replicate}, ""
    elif replicate and (options := suggest_replicates(trace, _DRAWS, resample=True)):
        fragment["replicates"], seeds = options, ""
    more = primary = ""
    if replicate and not is_cluster(trace) and _has_batch_jobs(trace):
        estimates = "requested" if valid(trace.workloads, "requested_runtime_us").all() else "run-time"
        fragment["replay"], more = {"estimates": estimates}, _queue_policies(estimates)
        primary = "primary: [job_wait_mean, job_wait_p99]\n"
    clean = re.sub(r"[^A-Za-z0-9._-]+", "-", name).strip("-._") or "trace"
    parts = {"name": json.dumps(clean), "seeds": seeds, "trace": json.dumps(fragment)}
    if not is_cluster(trace):
        return _EXPERIMENT.format(**parts, more=more, primary=primary), folder
    if trace.manifest.replay_mode == "snapshot":
        require_nodes(trace)
    version = version_of_nodes(cluster_nodes(trace))
    kubernetes = f'kubernetes: "{version}"\n' if version else ""
    question = _QUESTIONS.get(trace.manifest.replay_mode, _QUESTIONS["timestamp"])
    return _OF_CLUSTER.format(**parts, kubernetes=kubernetes, question=question), folder


def _queue_policies(estimates: str) -> str:
    """Write the queue policies that go with these estimates as values of the axis ``policy``."""
    lines = []
    for name, policy in QUEUE_POLICIES.items():
        if policy.estimates in (None, estimates):
            lines += [f"# {policy.description}", f"{name}:", f"  plugins: [{', '.join(policy.plugins)}, GpuShare]"]
            if policy.args:
                lines.append(f"  args: {yaml.safe_dump(policy.args, default_flow_style=True).strip()}")
    return "".join(f"    {line}\n" for line in lines)


def _has_batch_jobs(trace: Trace) -> bool:
    """Return whether a trace is one of timed jobs that nearly all have a run time."""
    is_timed = trace.manifest.replay_mode == "timestamp"
    return is_timed and trace.manifest.generator is None and bool(valid(trace.pods, "run_us").mean() > 0.9)
