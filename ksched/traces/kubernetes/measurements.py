"""What a history knows about the sizes of its pods, and how that goes into a trace.

Usage becomes the table ``usage``. The rest goes into ``workloads.source_meta``, where every edit keeps it, and where
:mod:`ksched.traces.recorded_sizing` reads it.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import NamedTuple

import numpy as np
import pyarrow as pa

from ksched.objects import CPU, MEMORY
from ksched.traces.kubernetes.reduction import Json, picked
from ksched.traces.trace import Array
from ksched.traces.usage_windows import pod_windows

WINDOW_S = 300
WHOLE_POD = ""
"""In the place of a container's name."""
SIZED = frozenset({CPU, MEMORY})
AUTOSCALED = "autoscaled"
CRON_JOB = "cron_job"
OOM_KILLS = "oom_kills"
RESIZED_PODS = "resized_pods"
"""Keys in ``workloads.source_meta``."""


class Windows(NamedTuple):
    """The usage of one container. Times are Unix seconds, and amounts float32 millicores or bytes; NaN is unknown."""

    container: str
    begins: Array
    ends: Array
    cpu_mean: Array
    mem_mean: Array
    mem_max: Array
    cpu_max: Array | None = None


class Measured(NamedTuple):
    """What was observed of the pod ``name``. ``oom_kills`` has the name of a container for each kill."""

    name: str
    usage: Sequence[Windows] = ()
    oom_kills: Sequence[str] = ()
    is_resized: bool = False

    def moved(self, by_s: float) -> Measured:
        """Return a copy whose usage is later by this time."""
        usage = [own._replace(begins=own.begins + by_s, ends=own.ends + by_s) for own in self.usage]
        return self._replace(usage=usage)


class Autoscaled:
    """The resources that HorizontalPodAutoscalers target.

    Attributes:
        unknown_namespaces: Those with an autoscaler whose workload is unknown.
    """

    def __init__(self) -> None:
        self.unknown_namespaces: set[str] = set()
        self._resources: defaultdict[tuple[str, str, str], frozenset[str]] = defaultdict(frozenset)

    def add(self, namespace: str, kind: str, name: str, metrics: Iterable[str]) -> None:
        """Note the metrics by which a workload is scaled."""
        self._resources[namespace, kind.lower(), name] |= SIZED.intersection(metrics)

    def of(self, namespace: str, kind: str, name: str) -> frozenset[str] | None:
        """Return the resources of a workload, or None if they are unknown."""
        key = namespace, kind.lower(), name
        if key in self._resources:
            return self._resources[key]
        # A source without any autoscaler looks like one that leaves them out.
        if not self._resources or namespace in self.unknown_namespaces:
            return None
        return frozenset()


def incidents(pods: Sequence[Measured]) -> Json:
    """Return the entries of ``source_meta`` for the OOM kills and resizes of a workload's pods."""
    entries = {
        OOM_KILLS: dict(Counter(container for pod in pods for container in pod.oom_kills)),
        RESIZED_PODS: sorted({pod.name for pod in pods if pod.is_resized}),
    }
    return picked(entries, entries)


def averaged(usage: Iterable[Windows]) -> Iterator[Windows]:
    """Reduce the pods of a DaemonSet to one, which has their mean usage, and the peaks of the busiest."""
    by_container: defaultdict[str, list[Windows]] = defaultdict(list)
    for windows in usage:
        by_container[windows.container].append(windows)
    if len(by_container) > 1:  # the totals of some pods would count the containers of the others twice
        by_container.pop(WHOLE_POD, None)
    return map(_averaged_container, by_container.values())


def _averaged_container(parts: Sequence[Windows]) -> Windows:
    begins = _joined(parts, "begins")
    order = np.argsort(begins, kind="stable")
    begins = begins[order]
    ends = _joined(parts, "ends")[order]
    _, firsts = np.unique(begins // WINDOW_S, return_index=True)
    amounts = {}
    for name in ("cpu_mean", "mem_mean"):
        values = _joined(parts, name)[order]
        weights = (ends - begins) * ~np.isnan(values)
        with np.errstate(invalid="ignore"):
            means = np.add.reduceat(np.nan_to_num(values) * weights, firsts) / np.add.reduceat(weights, firsts)
        amounts[name] = means.astype(np.float32)
    for name, source in (("cpu_max", "cpu_mean"), ("mem_max", "mem_max")):
        amounts[name] = np.fmax.reduceat(_joined(parts, source)[order], firsts)
    return Windows(parts[0].container, begins[firsts], np.maximum.reduceat(ends, firsts), **amounts)


def usage_table(by_pod_id: Mapping[int, Sequence[Windows]], epoch_us: int) -> pa.Table:
    """Build the table ``usage`` of a trace whose zero is at this Unix time."""
    parts = [windows for usage in by_pod_id.values() for windows in usage]
    pod_ids = np.repeat(list(by_pod_id), list(map(len, by_pod_id.values())))
    order = np.argsort(_joined(parts, "begins"), kind="stable")
    sizes = [len(windows.begins) for windows in parts]
    part = np.repeat(np.arange(len(parts), dtype=np.int32), sizes)[order]
    times = [np.rint(_joined(parts, name)[order] * 1e6).astype(np.int64) - epoch_us for name in ("begins", "ends")]
    names = pa.array([windows.container or None for windows in parts], pa.utf8())
    columns = {"container": names.dictionary_encode().take(part)}
    for name in ("cpu_mean", "cpu_max", "mem_mean", "mem_max"):
        columns[name] = pa.array(_joined(parts, name)[order], from_pandas=True)
    return pod_windows(pod_ids[part], *times, **columns)


def _joined(parts: Sequence[Windows], field: str) -> Array:
    arrays = []
    for windows in parts:
        values = getattr(windows, field)
        if values is None:
            values = np.full(len(windows.begins), np.nan, dtype=np.float32)
        arrays.append(values)
    return np.concatenate(arrays)
