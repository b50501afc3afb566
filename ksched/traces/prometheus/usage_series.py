"""Read what containers used from cAdvisor's series. The server reduces them to a few values for every five minutes.

Nothing is added up but the CPUs of one container. All other series of a container are copies, from a second scrape,
replica or endpoint, or its earlier runs.
"""

from __future__ import annotations

import math
import re
import sys
from collections import defaultdict
from collections.abc import Sequence
from typing import NamedTuple

import numpy as np

from ksched.traces.kubernetes.measurements import WHOLE_POD, WINDOW_S
from ksched.traces.prometheus.queries import Labels, Queries, Span, own_label
from ksched.traces.trace import Array
from ksched.traces.usage_windows import rounded_down

CPU_SECONDS = "container_cpu_usage_seconds_total"
WORKING_SET = "container_memory_working_set_bytes"
_POD = "namespace,exported_namespace,pod,exported_pod,pod_name"
_CGROUP = f"{_POD},container,exported_container,container_name,id"
_CONTAINERS = 'container!="",container!="POD"'
_OLD_CONTAINERS = 'container="",container_name!="",container_name!="POD"'
_POD_TOTALS = 'namespace!="",container="",container_name="",image="",id=~"|.*pod[^/]*"'
_UID = re.compile(r".*pod([0-9a-f]{8}(?:[-_][0-9a-f]{4}){3}[-_][0-9a-f]{12})")
"""In the path of a cgroup. That of a static pod has a hash instead, which is not the uid of its mirror pod."""
_SHORT_RATE_S = 75
"""The interval and the step of KRR's query (core/integrations/prometheus/metrics/cpu.py)."""
RATE_COLUMNS = tuple(f"cpu_rates[{place}]" for place in range(WINDOW_S // _SHORT_RATE_S))
_RATE_STEPS_S = (60, 30, 20, 15, 10)
_TWO_SCRAPES = "11m"
"""Has two samples even if they are a whole window apart."""


class Samples(NamedTuple):
    """Some values of one cgroup for a ``column`` of the table ``usage``.

    Attributes:
        uid: That of its pod; empty if the series has only the pod's name.
        windows: Their numbers, counted from 1970.
    """

    container: str
    uid: str
    column: str
    windows: Array
    values: Array


class UsageSeries:
    """The usage of a cluster, read one piece of time after the other.

    Without ``details``, only the mean CPU and the highest memory are read.

    Attributes:
        samples: By the namespace and name of a pod.
    """

    def __init__(self, queries: Queries, *, details: bool = True) -> None:
        self._has_details = details
        self.samples: defaultdict[tuple[str, str], list[Samples]] = defaultdict(list)
        self._queries = queries

    def read(self, span: Span) -> None:
        """Add the windows that overlap a piece of time."""
        span = Span(span.begin, math.ceil(span.end / WINDOW_S) * WINDOW_S)
        with self._queries.stepping(WINDOW_S):
            self._read_shape(_CONTAINERS, span)
            self._read_shape(_OLD_CONTAINERS, span)
            of_containers = f"count_over_time({WORKING_SET}{{{_CONTAINERS},$selected}}[$window])"
            self._read_shape(_POD_TOTALS, span, f" unless on ({_POD}) {of_containers}")

    def _read_shape(self, matchers: str, span: Span, exclusion: str = "") -> None:
        memory = f"{WORKING_SET}{{{matchers},$selected}}[$window]"
        has_memory = self._add(["mem_max"], f"max by ({_CGROUP}) (max_over_time({memory})){exclusion}", span)
        if has_memory and self._has_details:
            self._add(["mem_mean"], f"avg by ({_CGROUP}) (avg_over_time({memory})){exclusion}", span)

        counter = f"{CPU_SECONDS}{{{matchers},$selected}}"
        scrapes = f"count_over_time({counter}[$window])"
        counts = self._queries.stepwise(f"max({scrapes}{exclusion})", span)
        most = max((count for _, points in counts for _, count in points), default=0)
        if not most:
            return
        # A rate over the window would miss the time between two windows, and be too low where a series begins or ends.
        step_s = next((step for step in _RATE_STEPS_S if 2 * most * step <= WINDOW_S), _RATE_STEPS_S[-1])
        cores = f"avg_over_time(irate({counter}[{_TWO_SCRAPES}])[$window:{step_s}s]) and {scrapes}"
        self._add(["cpu_mean"], f"1000 * avg by ({_CGROUP}) (sum without (cpu) ({cores})){exclusion}", span)
        if not self._has_details:
            return
        if most > len(RATE_COLUMNS):  # or no interval has the two scrapes that a rate needs
            cores = f"rate({counter}[{_SHORT_RATE_S}s])"
            with self._queries.stepping(_SHORT_RATE_S):
                self._add(RATE_COLUMNS, f"1000 * max by ({_CGROUP}) (sum without (cpu) ({cores})){exclusion}", span)

    def _add(self, columns: Sequence[str], query: str, span: Span) -> bool:
        """Keep the result of a query, with a column for each step of a window. Return whether it has a series."""
        has_series = False
        for labels, points in self._queries.stepwise(query, span):
            has_series = True
            container = own_label(labels, "container") or labels.get("container_name", WHOLE_POD)
            pod = own_label(labels, "pod") or labels.get("pod_name", "")
            ends, values = np.array(points).reshape(-1, 2).T
            is_valid = np.isfinite(values) & (values >= 0)
            steps = np.rint(ends / self._queries.step_s).astype(np.int32) - 1
            windows, places = np.divmod(steps, len(columns))
            uid = _uid(labels)
            for place, column in enumerate(columns):
                is_own = is_valid & (places == place)
                samples = Samples(sys.intern(container), uid, column, windows[is_own], rounded_down(values[is_own]))
                self.samples[own_label(labels, "namespace"), pod].append(samples)
        return has_series


def _uid(labels: Labels) -> str:
    match = _UID.match(labels.get("id", ""))
    if match is None:
        return ""
    return sys.intern(match[1].replace("_", "-"))
