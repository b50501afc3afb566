"""Reader of the Standard Workload Format (SWF 2.2), in which the Parallel Workloads Archive keeps its forty logs.

A log is a header of ``; Key: value`` lines and 18 numbers a job, -1 for unknown. A job of n processors becomes the pods
that fill the nodes it needs, started together. Facts about the logs:

- headers lie: cleaned logs keep the counts of the full one, and MaxProcs may be less than what ran;
- some have further fields behind the eighteenth, run times below zero, or no number of allocated processors: then the
  requested one counts;
- a job that was checkpointed has a line for the whole of it and one for each part, with status 2, 3 or 4;
- jobs cancelled in the queue have no run time; they never took a processor, so a replay has no use for them;
- job numbers start again where the source's scheduler did;
- the header tells how many nodes there are and how many processors, not which node has how many.

Many of these machines had one processor a node, on which no policy can pack well or badly. ``LOG@N`` runs the log on as
many processors, N to a node.
"""

from __future__ import annotations

from collections import Counter
from pathlib import Path
from typing import Any

import pandas as pd

from ksched.common.csv_files import read_numbers
from ksched.errors import InputError
from ksched.traces.formats import TraceFormat
from ksched.traces.formats.gangs import spread
from ksched.traces.formats.raw_files import located, named_files, variant_path
from ksched.traces.jobs import from_jobs
from ksched.traces.trace import Trace

FIELDS = (
    "job", "submit", "wait", "run", "allocated", "cpu_used", "memory_used", "requested", "time_limit", "memory",
    "status", "user", "group", "executable", "queue", "partition", "preceding", "think",
)  # fmt: skip
STATES = {0: "failed", 1: "finished", 3: "finished", 4: "failed", 5: "cancelled"}
PARTS = (2, 3, 4)
"""Status of a part of a checkpointed job: to be continued, the last that ended well, the last that failed."""
FEW = 0.01
"""Up to this share of jobs may be larger than the machine before the machine's size is taken for wrong."""
ARCHIVE = "Feitelson, Tsafrir, Krakov, Experience with Using the Parallel Workloads Archive, JPDC 74(10), 2014"


def _variants(data: Path) -> dict[str, Path]:
    return named_files(data, "*.swf", "*.swf.gz")


def _read(data: Path, variant: str) -> Trace:
    name, _, together = variant.partition("@")
    if together and not (together.isdecimal() and int(together)):
        raise InputError(f"{together!r} is no number of processors", where=variant, hint=f"write {name}@8")
    path = variant_path(_variants(data), name, data)
    frame, lines, comments = read_numbers(path, FIELDS, comment=";", separator=r"\s+")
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
    again = int(frame["job"].duplicated().sum())
    if again:
        changes["job numbers that come again: the second is called NUMBER-2"] = again
    size = _processors(frame, _count(header, "maxprocs") or _count(header, "maxnodes"), changes)
    frame = _without(frame, frame["procs"] > size, "more processors than there are", drops)
    if together:
        changes[f"nodes of {together} processors, as asked for"] = 1
        nodes = _shapes(*divmod(size, int(together)), int(together))
    else:
        nodes = _nodes(size, _count(header, "maxnodes"), changes)
    begin = _count(header, "unixstarttime")
    if frame["submit"].min() < begin / 2:
        frame = frame.assign(submit=frame["submit"] + begin)
    if asking := int((frame["memory"] > 0).sum()):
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
        "importer": __name__,
    }
    return from_jobs(located(jobs, path, lines), nodes, name=variant, gangs=True, manifest=manifest)


def _header(comments: list[str]) -> dict[str, str]:
    """The header's first value of each key, by lower-case name; queues are ``queue N``."""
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
    """A number of the header, 0 where it is missing or unknown; text behind it is a remark."""
    digits = header.get(key, "").split(" ")[0].replace(",", "")
    return int(digits) if digits.isdigit() else 0


def _whole_jobs(frame: pd.DataFrame, drops: Counter[str], changes: Counter[str]) -> pd.DataFrame:
    """One line a job: the parts of a checkpointed one go, or are put together where no line stands for the whole."""
    part = frame["status"].isin(PARTS)
    loose = frame[part & ~frame["job"].isin(frame.loc[~part, "job"])]
    if part.sum() > len(loose):
        drops["part of a checkpointed job, which has a line of its own"] = int(part.sum()) - len(loose)
    if loose.empty:
        return frame[~part]
    changes["parts of checkpointed jobs put together"] = len(loose)
    groups = loose.groupby("job", sort=False)
    whole = groups.first().assign(run=groups["run"].sum(), status=groups["status"].last()).reset_index()
    return pd.concat([frame[~part], whole]).sort_values("line")


def _that_ran(frame: pd.DataFrame, drops: Counter[str], changes: Counter[str]) -> pd.DataFrame:
    """The jobs that ran, with their processors as ``procs``."""
    frame = _without(frame, (frame["status"] == 5) & (frame["run"] <= 0), "cancelled before it ran", drops)
    frame = _without(frame, frame["run"] < 0, "no run time", drops)
    frame = _without(frame, frame["submit"] < 0, "no submission time", drops)
    unknown = frame["allocated"] <= 0
    frame = frame.assign(procs=frame["allocated"].where(~unknown, frame["requested"]))
    frame = _without(frame, frame["procs"] <= 0, "no number of processors", drops)
    if unknown.reindex(frame.index).any():
        changes["processors as requested: those allocated are unknown"] = int(unknown.reindex(frame.index).sum())
    return frame


def _without(frame: pd.DataFrame, wrong: pd.Series[bool], reason: str, drops: Counter[str]) -> pd.DataFrame:
    if wrong.any():
        drops[reason] = int(wrong.sum())
    return frame[~wrong]


def _processors(frame: pd.DataFrame, named: int, changes: Counter[str]) -> int:
    """Processors of the machine: as the header says, unless more than a few jobs had more."""
    largest = int(frame["procs"].max())
    if named and (frame["procs"] > named).mean() <= FEW:
        return named
    said = f"says {named:,}" if named else "names none"
    changes[f"processors of the machine: {largest:,}, as many as the largest job has; the header {said}"] = 1
    return largest


def _nodes(size: int, count: int, changes: Counter[str]) -> pd.DataFrame:
    """``count`` nodes that share ``size`` processors as evenly as whole ones allow."""
    if not 0 < count <= size:
        changes["nodes of one processor: the header names no number of nodes"] = 1
        count = size
    each, over = divmod(size, count)
    shapes = pd.DataFrame({"name": ["node", "large"], "count": [count - over, over], "cpu": [each, each + 1]})
    return shapes[shapes["count"] > 0]


def _shapes(count: int, rest: int, each: int) -> pd.DataFrame:
    """``count`` nodes of ``each`` processors, and one with the ``rest``."""
    shapes = pd.DataFrame({"name": ["node", "small"], "count": [count, 1], "cpu": [each, rest]})
    return shapes[(shapes["count"] > 0) & (shapes["cpu"] > 0)]


def _pods(frame: pd.DataFrame, nodes: pd.DataFrame, header: dict[str, str]) -> pd.DataFrame:
    """The jobs as pods that fill nodes."""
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


FORMAT = TraceFormat("swf", "Parallel Workloads Archive, Standard Workload Format", _variants, _read, files="*.swf")
