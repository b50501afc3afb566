"""Reader of the files that ``ksched record`` writes: a header, then one JSON object per line.

Each line has a ``type`` and a Unix ``time``. ADDED, MODIFIED and DELETED come from a watch and LISTED from a list, all
with an ``object``. A pod is whole only in its first line, and when its labels or protections change.
A MARK says that the recorder was up to date, and a GAP that it was not, from ``since`` on.
``versions`` are the resource versions from which a recorder continues.
"""

from __future__ import annotations

import json
import math
from collections.abc import Iterator, Mapping
from datetime import UTC, datetime
from functools import partial
from pathlib import Path
from typing import Any

from ksched.common.shell import quoted
from ksched.errors import InputError
from ksched.traces.formats.raw_files import file_format, named_files, provenance
from ksched.traces.kubernetes.cluster_record import ClusterRecord, seconds
from ksched.traces.kubernetes.history import History, gap_warning
from ksched.traces.kubernetes.log_lines import TORN, is_torn, numbered_lines, reading
from ksched.traces.kubernetes.queueing_kinds import SUBMISSIONS, GroupKind
from ksched.traces.kubernetes.reduction import Json
from ksched.traces.kubernetes.states import dated
from ksched.traces.schema import RECORDING_SOURCE
from ksched.traces.trace import Trace

VERSION = "ksched.dev/recording/v1"
"""The value of ``format`` in the header."""
_HINT = "expected a file that `ksched record` wrote"
_NO_SUBMISSIONS = (
    "ksched 0.5.0 began this recording, so it lacks Kueue's objects, PodGroups, the sizes of Jobs and the causes of "
    "evictions: waits in queues, gangs and jobs that were never admitted may be missing; record a new file"
)
_LATEST_S = datetime(9999, 1, 1, tzinfo=UTC).timestamp()
reading_line = partial(reading, what="a line of a recording", hint=_HINT)


def recorded_lines(path: Path) -> Iterator[tuple[int, Json | None]]:
    """Yield each line with its number, starting with the header. A last line that is cut off is None."""
    for position, (number, text) in enumerate(numbered_lines(path)):
        with reading_line(path, number):
            line = None if is_torn(number, text) else dict(json.loads(text))
        if position == 0 and (found := (line or {}).get("format")) != VERSION:
            is_newer = str(found).startswith(VERSION.rpartition("/")[0])
            problem = f"has the unknown format {found}" if is_newer else "is not a recording"
            raise InputError(problem, where=f"{path}:{number}", hint="upgrade ksched" if is_newer else _HINT)
        yield number, line


def _read(path: Path, variant: str) -> Trace:
    history: History | None = None
    gaps: dict[float, float] = {}
    caught_up = -math.inf
    for number, line in recorded_lines(path):
        with reading_line(path, number):
            if line is None:
                assert history is not None
                history.drops[TORN] += 1
                continue
            time = _unix_time(line, "time")
            history = history or History(time, ClusterRecord())
            history.end = max(history.end, time)
            if line["type"] == "GAP":
                gaps[_unix_time(line, "since")] = caught_up = time
            elif line["type"] == "HEADER" and not line.get("jobs"):
                history.record.warn("no-submissions", _NO_SUBMISSIONS)
            elif line["type"] not in ("HEADER", "MARK"):
                _take(history, time, line, caught_up)
    if history is None or not history.record.pods:
        raise InputError("holds no Pods", where=str(path), hint=f"record for longer: ksched record -o {quoted(path)}")
    if gaps:
        history.record.warn("recording-gaps", gap_warning("the recording has", gaps.items()), count=len(gaps))
    return history.trace(variant, {"source": RECORDING_SOURCE, **provenance(__name__, path)})


def _unix_time(line: Mapping[str, Any], key: str) -> float:
    try:
        time = float(line[key])
    except (TypeError, ValueError, OverflowError):
        time = math.nan
    if not 0 <= time <= _LATEST_S:
        hint = "write Unix seconds such as 1769846400.5"
        raise InputError(f"{key}: {line[key]!r:.60} is not a valid timestamp", hint=hint)
    return time


def _take(history: History, time: float, line: Mapping[str, Any], caught_up: float) -> None:
    """Apply a change. If it was in a gap, the last of which ended at ``caught_up``, the object's timestamps date it."""
    change, found = line["type"], line["object"]
    if change not in ("ADDED", "MODIFIED", "DELETED", "LISTED"):
        raise ValueError(change)
    meta = found["metadata"]
    created = dated(time, seconds(meta.get("creationTimestamp")))
    if found["kind"] == "Node" and change == "DELETED":
        history.nodes.delete(time, meta["name"])
    elif found["kind"] == "Node":
        joined = {"ADDED": created, "LISTED": seconds(meta.get("creationTimestamp"))}.get(change)
        history.nodes.update(time, found, joined=joined)
    elif found["kind"] == "Pod":
        if change == "ADDED":
            history.create_pod(created, found)
        elif "apiVersion" in found:
            history.find_pod(time, found)
        deleted = seconds(meta.get("deletionTimestamp")) - meta.get("deletionGracePeriodSeconds", 0)
        if deleted < (time if change == "LISTED" else caught_up):
            time = dated(time, deleted)
        history.update_pod(time, found, is_deletion=change == "DELETED")
    elif GroupKind.of(found) in SUBMISSIONS and change != "DELETED":
        history.submissions.update(time, found, is_creation=change == "ADDED")
    elif GroupKind.of(found) in SUBMISSIONS:
        history.submissions.delete(time, found)
    elif change != "DELETED":
        history.update_object(time, found, is_creation=change == "ADDED")
    else:
        history.delete_object(time, found)


FORMAT = file_format(
    "recording",
    "A Kubernetes cluster as ksched record wrote it",
    named_files("*recording*.jsonl", "*recording*.jsonl.gz"),
    _read,
    files="*recording*.jsonl",
)
