"""Read Batsim's workloads: JSON with jobs and their profiles.

A job is a gang of ``res`` pods on one-CPU nodes, and is killed at its ``walltime``. Its run time comes from delay
profiles, sequences of them, or ``expected_execution_time``. Other jobs depend on a platform and are dropped.
A profile whose ``ret`` is not 0 fails, which ends its sequence.
"""

from __future__ import annotations

import json
import re
from collections import Counter
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import pandas as pd

from ksched.common.files import opened
from ksched.errors import InputError
from ksched.traces.formats.fields import KEY, LEFT_OUT, Fields, RawFiles, left_out
from ksched.traces.formats.raw_files import file_format, named_files
from ksched.traces.jobs import from_jobs
from ksched.traces.trace import Trace

WORKLOAD = Fields("the workload", {"nb_res": "nodes.count", "jobs": KEY, "profiles": KEY})
JOBS = Fields("jobs", {
    "id": "job", "subtime": "submit", "res": "pods", "profile": "run, state", "walltime": "time_limit",
    "extra_data": LEFT_OUT,
})  # fmt: skip
PROFILES = Fields("profiles", {
    **dict.fromkeys(("type", "delay", "seq", "repeat", "nb", "expected_execution_time", "ret"), KEY),
    **left_out("cpu", "com", "extra_data"),
})  # fmt: skip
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
            if profile is None:
                problem = f"job {number + 1} has the profile {job['profile']!r}, which is not defined"
                raise InputError(problem, where=str(path), hint="add it to profiles, or remove the job")
            outcome = _outcome(profile, workload["profiles"])
            limit = float(job.get("walltime", -1))
            row = {"job": str(job["id"]), "submit": float(job["subtime"]), "pods": int(job["res"])}
        except KeyError as error:
            raise InputError(f"job {number + 1} or its profile has no {error}", where=str(path)) from None
        except (TypeError, ValueError, AttributeError, OverflowError) as error:
            hint = "a job has id, subtime, res and profile"
            raise InputError(f"job {number + 1} is not a Batsim job: {error}", where=str(path), hint=hint) from None
        if outcome is None:
            drops[f"profile of type {profile['type']}: its time depends on a platform"] += 1
            continue
        seconds, state = outcome
        row |= {"run": limit, "state": "timeout"} if 0 < limit < seconds else {"run": seconds, "state": state}
        rows.append(row | {"time_limit": limit if limit > 0 else None, "cpu": 1})
    if not rows:
        raise InputError("no job has a profile with a run time", where=str(path))
    jobs = pd.DataFrame(rows)
    hosts = workload.get("nb_res") or int(jobs["pods"].max())
    if not re.fullmatch(r"\d+(\.0)?", str(hosts)):
        raise InputError(f"nb_res: expected a number of hosts, found {hosts!r:.40}", where=str(path))
    nodes = pd.DataFrame({"name": ["host"], "count": [hosts], "cpu": [1]})
    files = RawFiles(__name__)
    files.add(path, JOBS, dict.fromkeys(key for job in workload["jobs"] for key in job))
    profiles = [profile for profile in workload["profiles"].values() if isinstance(profile, dict)]
    files.add(path, PROFILES, dict.fromkeys(key for profile in profiles for key in profile))
    files.add(path, WORKLOAD, workload)
    manifest = {
        "source": "Batsim workload",
        "drops": dict(drops),
        **files.facts(),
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


def _outcome(profile: Any, profiles: Mapping[str, Any], depth: int = 0) -> tuple[float, str] | None:
    """Return a profile's duration and final state; None if it depends on a platform."""
    if profile is None or depth > DEEPEST:
        return None
    state = "failed" if profile.get("ret") else "finished"
    if profile["type"] in DELAYS:
        return float(profile["delay"]), state
    parts: list[tuple[float, str] | None] = [None]
    if profile["type"] in SEQUENCES:
        parts = [_outcome(profiles.get(name), profiles, depth + 1) for name in profile["seq"]]
    if None in parts:
        expected = profile.get("expected_execution_time")
        return None if expected is None else (float(expected), state)
    total = 0.0
    for seconds, part_state in filter(None, parts):
        total += seconds
        if part_state == "failed":
            return total, part_state
    return total * int(profile.get("repeat", profile.get("nb", 1))), state


FORMAT = file_format("batsim", "Batsim's workloads", VARIANTS, _read, files="batsim*/*.json")
