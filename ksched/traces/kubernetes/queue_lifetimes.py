"""When the queues and Cohorts of a history existed. A trace has that in :data:`QUEUE_ABSENCES`."""

from __future__ import annotations

import json
import math
from collections import defaultdict
from collections.abc import Callable, Iterable, Mapping
from typing import Any

import pyarrow as pa

from ksched.objects.kueue_labels import ALWAYS_ADMITS, QUEUE_ABSENCES, absences_of
from ksched.traces.kubernetes.reduction import Json, at, canonical, namespace_of
from ksched.traces.trace import with_column

TIMED_KINDS = ("ClusterQueue", "Cohort", "LocalQueue")


def queue_name(manifest: Mapping[str, Any]) -> str:
    """Return the name of one of Kueue's objects. That of a LocalQueue includes its namespace."""
    name = at(manifest, "metadata.name") or ""
    return f"{namespace_of(manifest)}/{name}" if manifest["kind"] == "LocalQueue" else name


class QueueLifetimes:
    """Collects creations and deletions, in Unix seconds. An object without any has always existed."""

    def __init__(self) -> None:
        self._events: defaultdict[tuple[str, str], dict[float, bool]] = defaultdict(dict)
        """By kind and name, whether the object exists from each time on."""

    def _events_of(self, manifest: Mapping[str, Any]) -> dict[float, bool]:
        return self._events[manifest["kind"], queue_name(manifest)]

    def create(self, time: float, manifest: Mapping[str, Any]) -> None:
        """Note an object's creation, unless its time is NaN."""
        if not math.isnan(time):
            self._events_of(manifest).setdefault(time, True)

    def see(self, time: float, manifest: Mapping[str, Any]) -> None:
        """Note that an object exists. If it was deleted, it has been created again."""
        events = self._events_of(manifest)
        if events and not events[max(events)]:
            events[time] = True

    def delete(self, time: float, manifest: Mapping[str, Any]) -> None:
        """Note that an object is gone."""
        self._events_of(manifest)[time] = False

    def absences(self, kind: str, name: str, since: float) -> list[float]:
        """List in turn when an object vanished and appeared, without the absences that had ended by ``since``."""
        events = sorted(self._events.get((kind, name), {}).items())
        times = []
        if events and events[0][1]:
            times.append(-math.inf)
        for time, exists in events:
            is_absent = len(times) % 2 == 1
            if exists == is_absent:
                times.append(time)
        while len(times) > 1 and times[1] <= since:
            del times[:2]
        return times


def set_absences(manifest: Json, times_s: Iterable[float]) -> None:
    """Write an object's absences, to the microsecond."""
    annotations = manifest["metadata"].setdefault("annotations", {})
    annotations[QUEUE_ABSENCES] = ",".join(f"{time:.6f}" for time in times_s)


def move_absences(manifest: Json, new_time_us: Callable[[float], float]) -> None:
    """Put an object's absences on another clock."""
    if times_s := absences_of(at(manifest, "metadata.annotations") or {}):
        set_absences(manifest, (new_time_us(time * 1e6) / 1e6 for time in times_s))


def with_moved_absences(tables: dict[str, pa.Table], new_time_us: Callable[[float], float]) -> dict[str, pa.Table]:
    """Apply :func:`move_absences` to the objects among a trace's tables."""
    return _edited(tables, lambda manifest: move_absences(manifest, new_time_us))


def always_admitting(tables: dict[str, pa.Table]) -> dict[str, pa.Table]:
    """Let the queues among a trace's tables admit their jobs at any time. They still lend only while they exist."""
    return _edited(tables, lambda manifest: manifest["metadata"]["annotations"].update({ALWAYS_ADMITS: "true"}))


def _edited(tables: dict[str, pa.Table], edit: Callable[[Json], None]) -> dict[str, pa.Table]:
    if "objects" not in tables:
        return tables
    texts = tables["objects"]["manifest"].to_pylist()
    for row, text in enumerate(texts):
        if QUEUE_ABSENCES in text:
            manifest = json.loads(text)
            edit(manifest)
            texts[row] = canonical(manifest)
    return tables | {"objects": with_column(tables["objects"], "manifest", texts)}
