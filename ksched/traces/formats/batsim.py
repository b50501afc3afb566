"""Read Batsim's workloads: JSON with jobs and their profiles.

A job is a gang of ``res`` pods on one-CPU nodes, and is killed at its ``walltime``. Its run time comes from delay
profiles, sequences of them, or ``expected_execution_time``. Other jobs depend on a platform and are dropped.
"""

from __future__ import annotations

import json
from collections import Counter
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import pandas as pd

from ksched.common.files import opened
from ksched.errors import InputError
from ksched.traces.formats.raw_files import file_format, named_files, provenance
from ksched.traces.jobs import from_jobs
from ksched.traces.trace import Trace

DELAYS = ("delay", "DelayProfile")
SEQUENCES = ("composed", "SequentialCompositionProfile")
"""The old and new names of the profile type."""
DEEPEST = 20
"""The maximum nesting of sequences."""
VARIANTS = named_files("batsim*/*.json", "batsim*/*.json.gz")


def _read(path: Path, variant: str) -> Trace:
    workload = _workload(path)
    drops: Counter[str] = Counter()
    rows = []
    for number, job in enumerate(workload["jobs"]):
        try:
            profile = workload["profiles"].get(job["profile"])
            seconds = _seconds(profile, workload["profiles"])
            limit = float(job.get("walltime", -1))
            row = {"job": str(job["id"]), "submit": float(job["subtime"]), "pods": int(job["res"])}
        except KeyError as error:
            raise InputError(f"job {number + 1} or its profile has no {error}", where=str(path)) from None
        except (TypeError, ValueError, AttributeError) as error:
            hint = "a job has id, subtime, res and profile"
            raise InputError(f"job {number + 1} is not a Batsim job: {error}", where=str(path), hint=hint) from None
        if seconds is None:
            drops[f"profile of type {(profile or {}).get('type', 'unknown')}: its time depends on a platform"] += 1
            continue
        killed = 0 < limit < seconds
        row |= {"run": limit if killed else seconds, "state": "timeout" if killed else "finished"}
        rows.append(row | {"time_limit": limit if limit > 0 else None, "cpu": 1})
    if not rows:
        raise InputError("no job has a profile with a run time", where=str(path))
    jobs = pd.DataFrame(rows)
    hosts = int(workload.get("nb_res") or jobs["pods"].max())
    nodes = pd.DataFrame({"name": ["host"], "count": [hosts], "cpu": [1]})
    manifest = {
        "source": "Batsim workload",
        "drops": dict(drops),
        **provenance(__name__, path),
    }
    return from_jobs(jobs, nodes, name=variant, gangs=True, manifest=manifest)


def _workload(path: Path) -> dict[str, Any]:
    with opened(path) as file:
        try:
            workload = json.load(file)
        except ValueError as error:
            raise InputError(f"not JSON: {error}", where=str(path)) from None
    if not isinstance(workload, dict) or not isinstance(workload.get("jobs"), list) or "profiles" not in workload:
        raise InputError("is not a Batsim workload", where=str(path), hint="expected an object with jobs and profiles")
    return workload


def _seconds(profile: Any, profiles: Mapping[str, Any], depth: int = 0) -> float | None:
    """Return a profile's duration; None if it depends on a platform."""
    if profile is None or depth > DEEPEST:
        return None
    if profile["type"] in DELAYS:
        return float(profile["delay"])
    if profile["type"] in SEQUENCES:
        parts = [_seconds(profiles.get(name), profiles, depth + 1) for name in profile["seq"]]
        if None not in parts:
            return sum(filter(None, parts)) * int(profile.get("repeat", 1))
    expected = profile.get("expected_execution_time")
    return None if expected is None else float(expected)


FORMAT = file_format("batsim", "Batsim's workloads", VARIANTS, _read, files="batsim*/*.json")
