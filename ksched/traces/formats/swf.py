"""Read the Standard Workload Format (SWF 2.2) of the Parallel Workloads Archive.

A log has ``; Key: value`` header lines and 18 numbers per job, with -1 for unknown. A job becomes a gang that fills as
many nodes as it needs. ``LOG@N`` puts N processors on a node, since placement is irrelevant with one.

- Headers are unreliable: cleaned logs keep the original counts, and MaxProcs may be too low. They have no node sizes.
- Some logs have negative run times. Without allocated processors, the requested ones count.
- A checkpointed job has a summary line, and one for each part with status 2, 3 or 4.
- Jobs cancelled in the queue are dropped, and job numbers repeat after a scheduler restart.
"""

from __future__ import annotations

from collections import Counter
from pathlib import Path
from typing import Any

import pandas as pd

from ksched.common.csv_files import read_numbers
from ksched.errors import InputError
from ksched.traces.formats.fields import LEFT_OUT, Fields, RawFiles, left_out
from ksched.traces.formats.raw_files import file_format, located, named_files, spread
from ksched.traces.jobs import from_jobs
from ksched.traces.replaying.nodes import DEFAULT_MAX_PODS
from ksched.traces.trace import Trace

FIELDS = Fields("the log", {
    "job": "job", "submit": "submit", "wait": "start", "run": "run", "allocated": "pods, cpu",
    **left_out("cpu_used", "memory_used"), "requested": "pods, cpu", "time_limit": "time_limit", "memory": LEFT_OUT,
    "status": "state", "user": "user", "group": "tenant", "executable": "app", "queue": "queue", "partition": LEFT_OUT,
    "preceding": "after", "think": "think_time",
})  # fmt: skip
LAYOUT = "SWF has 18 numbers for each job, with -1 for unknown; remove any other field, since it may shift these"
STATES = {0: "failed", 1: "finished", 3: "finished", 4: "failed", 5: "cancelled"}
PARTS = (2, 3, 4)
"""The statuses of a checkpointed job's parts: continued, last and completed, last and failed."""
FEW = 0.01
"""The share of oversized jobs above which the header's machine size is considered wrong."""
ARCHIVE = "Feitelson, Tsafrir, Krakov, Experience with Using the Parallel Workloads Archive, JPDC 74(10), 2014"
VARIANTS = named_files("*.swf", "*.swf.gz")


def _read(path: Path, variant: str) -> Trace:
    name, _, together = variant.partition("@")
    if together and not (together.isdecimal() and int(together)):
        raise InputError(f"{together!r} is not a number of processors", where=variant, hint=f"write {name}@8")
    frame, lines, comments = read_numbers(path, list(FIELDS.meanings), comment=";", hint=LAYOUT)
    frame["line"] = lines
    header = _header(comments)
    drops: Counter[str] = Counter()
    changes: Counter[str] = Counter()
    recorded = _count(header, "maxrecords") or _count(header, "maxjobs")
    if recorded and recorded != len(frame):
        changes[f"the header counts {recorded:,} records, the log has {len(frame):,}"] = 1
    frame = _that_ran(_whole_jobs(frame, drops, changes), drops, changes)
    if frame.empty:
        raise InputError("has no job that ran", where=str(path))
    changes["job numbers that come again: the second is called NUMBER-2"] = int(frame["job"].duplicated().sum())
    size = _processors(frame, _count(header, "maxprocs") or _count(header, "maxnodes"), changes)
    frame = _without(frame, frame["procs"] > size, "more processors than there are", drops)
    if together:
        changes[f"nodes of {together} processors, as asked for"] = 1
        nodes = _shapes(*divmod(size, int(together)), int(together))
    else:
        nodes = _nodes(size, _count(header, "maxnodes"), changes)
    if nodes["cpu"].max() > DEFAULT_MAX_PODS:  # each processor can run a job
        nodes["max_pods"] = nodes["cpu"]
    begin = _count(header, "unixstarttime")
    if frame["submit"].min() < begin / 2:
        frame = frame.assign(submit=frame["submit"] + begin)
    asking = int((frame["memory"] > 0).sum())
    changes["memory requests left out: the format does not say how much memory a node has"] = asking
    jobs = _pods(frame, nodes, header)
    lines = jobs.pop("line").to_numpy()
    manifest = {
        "source": f"{header.get('computer', 'parallel computer')}, {header.get('installation', 'unknown site')} (SWF)",
        "licence": "Parallel Workloads Archive: free to use, acknowledge the archive and "
        + header.get("acknowledge", "the donor"),
        "citation": ARCHIVE,
        "tz": header.get("timezonestring"),
        "drops": dict(drops),
        "changes": dict(changes),
        "columns": {},
        **RawFiles(__name__, FIELDS).facts(),
    }
    return from_jobs(located(jobs, path, lines), nodes, name=variant, gangs=True, manifest=manifest)


def _header(comments: list[str]) -> dict[str, str]:
    """Parse the first value of each header key, by lower-case name; queues are ``queue N``."""
    found: dict[str, str] = {}
    for line in comments:
        key, colon, value = line.lstrip("; \t").partition(":")
        key, value = key.strip().casefold(), value.strip()
        if colon and key == "queue":
            number, _, name = value.partition(" ")
            key, value = f"queue {number}", name.strip()
        if colon and value:
            found.setdefault(key, value)
    return found


def _count(header: dict[str, str], key: str) -> int:
    """Read the leading number of a header value; 0 if it is missing or unknown."""
    digits = header.get(key, "").split(" ")[0].replace(",", "")
    return int(digits) if digits.isdigit() else 0


def _whole_jobs(frame: pd.DataFrame, drops: Counter[str], changes: Counter[str]) -> pd.DataFrame:
    """Keep one line per job, merging the parts of a checkpointed job that has no summary line."""
    part = frame["status"].isin(PARTS)
    loose = frame[part & ~frame["job"].isin(frame.loc[~part, "job"])]
    drops["part of a checkpointed job, which has a line of its own"] = int(part.sum()) - len(loose)
    if loose.empty:
        return frame[~part]
    changes["parts of checkpointed jobs put together"] = len(loose)
    groups = loose.groupby("job", sort=False)
    whole = groups.first().assign(run=groups["run"].sum(), status=groups["status"].last()).reset_index()
    return pd.concat([frame[~part], whole]).sort_values("line")


def _that_ran(frame: pd.DataFrame, drops: Counter[str], changes: Counter[str]) -> pd.DataFrame:
    """Keep the jobs that ran, with their processors in ``procs``."""
    frame = _without(frame, (frame["status"] == 5) & (frame["run"] <= 0), "cancelled before it ran", drops)
    frame = _without(frame, frame["run"] < 0, "no run time", drops)
    frame = _without(frame, frame["submit"] < 0, "no submission time", drops)
    unknown = frame["allocated"] <= 0
    frame = frame.assign(procs=frame["allocated"].where(~unknown, frame["requested"]))
    frame = _without(frame, frame["procs"] <= 0, "no number of processors", drops)
    changes["processors as requested: those allocated are unknown"] = int(unknown.reindex(frame.index).sum())
    return frame


def _without(frame: pd.DataFrame, wrong: pd.Series[bool], reason: str, drops: Counter[str]) -> pd.DataFrame:
    drops[reason] = int(wrong.sum())
    return frame[~wrong]


def _processors(frame: pd.DataFrame, named: int, changes: Counter[str]) -> int:
    """Return the machine's processors: the header's, unless more than a few jobs exceed them."""
    largest = int(frame["procs"].max())
    if named and (frame["procs"] > named).mean() <= FEW:
        return named
    header_size = f"says {named:,}" if named else "names none"
    changes[f"processors of the machine: {largest:,}, as many as the largest job has; the header {header_size}"] = 1
    return largest


def _nodes(size: int, count: int, changes: Counter[str]) -> pd.DataFrame:
    """Divide ``size`` processors over ``count`` nodes as evenly as possible."""
    if not 0 < count <= size:
        changes["nodes of one processor: the header names no number of nodes"] = 1
        count = size
    each, over = divmod(size, count)
    shapes = pd.DataFrame({"name": ["node", "large"], "count": [count - over, over], "cpu": [each, each + 1]})
    return shapes[shapes["count"] > 0]


def _shapes(count: int, rest: int, each: int) -> pd.DataFrame:
    """List ``count`` nodes of ``each`` processors, and one with the ``rest``."""
    shapes = pd.DataFrame({"name": ["node", "small"], "count": [count, 1], "cpu": [each, rest]})
    return shapes[(shapes["count"] > 0) & (shapes["cpu"] > 0)]


def _pods(frame: pd.DataFrame, nodes: pd.DataFrame, header: dict[str, str]) -> pd.DataFrame:
    """Split the jobs into pods that fill nodes."""
    again = frame.groupby("job").cumcount()
    number = frame["job"].astype("int64").astype("string")
    started = frame["wait"] >= 0
    queue = _known(frame["queue"]).astype("string")
    jobs = pd.DataFrame(
        {
            "line": frame["line"],
            "job": number.where(again == 0, number + "-" + (again + 1).astype("string")),
            "submit": frame["submit"],
            "start": (frame["submit"] + frame["wait"]).where(started),
            "run": frame["run"],
            "time_limit": frame["time_limit"].where(frame["time_limit"] > 0),
            "state": frame["status"].map(STATES),
            "user": _known(frame["user"]),
            "tenant": _known(frame["group"]),
            "app": _known(frame["executable"]),
            "queue": queue.map(lambda name: header.get(f"queue {name}", name), na_action="ignore"),
            "after": _known(frame["preceding"].where(frame["preceding"] > 0)),
            "think_time": frame["think"].where((frame["preceding"] > 0) & (frame["think"] > 0)),
        }
    )
    each = int(nodes["cpu"].iloc[0])
    # A job with more processors than `each` on every node also needs the spare ones of the larger nodes.
    on_large = (frame["procs"] - each * nodes["count"].sum()).clip(lower=0) * (each + 1)
    pods = spread(jobs, frame["procs"] - on_large, "cpu", each)
    if on_large.any():
        pods = pd.concat([spread(jobs, on_large, "cpu", each + 1), pods]).sort_values("line", kind="stable")
    return pods.dropna(axis="columns", how="all")


def _known(numbers: pd.Series[Any]) -> pd.Series[Any]:
    return numbers.where(numbers >= 0).round().astype("Int64")


FORMAT = file_format(
    "swf", "Parallel Workloads Archive, Standard Workload Format", VARIANTS, _read, files="*.swf", has_options=True
)
