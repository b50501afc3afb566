"""Find the pod of a stored run that a user means by the name of a pod or of a job."""

from __future__ import annotations

import re
from math import inf

import pyarrow.compute as pc

from ksched.common.nouns import did_you_mean, first_of
from ksched.errors import InputError
from ksched.inspection.reopen import RecordedRun, equals, open_table, read_table
from ksched.traces.specs import object_name

_MOST_LISTED = 8


def find_pod(run: RecordedRun, name: str) -> tuple[str, tuple[str, ...]]:
    """Resolve a name to a pod. The name of a pod takes precedence over that of a job.

    Of a job's pods, the one that was placed last is chosen; one that never was counts as later.

    Returns:
        The pod as ``namespace/name``, and a note that lists the job's pods if it has several.

    Raises:
        InputError: The run has no such pod or job, or several jobs had this name in the trace.
    """
    key = name if "/" in name else f"default/{name}"
    if run.rows("pods", equals("pod", key), ["pod"]):
        return key, ()
    with open_table(run.folder, "pods") as file:
        column = "job" if "job" in file.schema_arrow.names else "workload"  # the first releases recorded no job
    job = _find_job(run, name, column)
    pods = run.rows("pods", equals(column, job), ["pod", column, "t_scheduled_us"])
    chosen = max(reversed(pods), key=lambda pod: inf if pod["t_scheduled_us"] is None else pod["t_scheduled_us"])["pod"]
    names = list(dict.fromkeys(pod["pod"] for pod in pods))
    if len(names) == 1:
        return chosen, ()
    return chosen, (f"The job {job} has {len(names)} pods: {first_of(names, _MOST_LISTED)}. This is {chosen}.",)


def _find_job(run: RecordedRun, name: str, column: str) -> str:
    """Match a job by its name in the tables, or by the trace's name from which that was made."""
    table = read_table(run.folder, "pods", ["pod", column])
    jobs: list[str] = pc.unique(table[column]).drop_null().to_pylist()
    for spelling in dict.fromkeys((name, name.removeprefix("default/"))):
        if spelling in jobs:
            return spelling
        if (renamed := object_name(spelling, 0)) == spelling:
            continue
        pattern = re.compile(re.escape(renamed.removesuffix("0")) + r"\d+")
        found = list(filter(pattern.fullmatch, jobs))
        if len(found) > 1:
            raise InputError(
                f"{name!r} may be any of the jobs {first_of(found, _MOST_LISTED)}",
                where=str(run.folder),
                hint="name one",
            )
        if found:
            return found[0]
    if "jobs" in run.facts["counts"] and (without_pods := run.rows("jobs", equals("job", name))):
        reason = without_pods[0]["reason"] or "it was never created"
        raise InputError(f"the job {name!r} has no pod in the run {run.label}: {reason}", where=str(run.folder))
    key = name if "/" in name else f"default/{name}"
    pods = {*table["pod"].to_pylist(), *(f"default/{job}" for job in jobs)}
    raise InputError(
        f"there is no pod {key!r} and no job of that name in the run {run.label}",
        where=str(run.folder),
        hint=did_you_mean(key, pods) or "the columns `pod` and `job` of the table `pods` list them",
    )
