"""Find the OOM kills of containers in the series of kube-state-metrics.

cAdvisor's own counter vanishes with the killed container. So a kill is a restart after which the reason of the last
termination is OOMKilled, or the first appearance of that reason. One that precedes the history does not count.
"""

from __future__ import annotations

import json
import re
from collections import defaultdict
from collections.abc import Sequence

from ksched.traces.prometheus.coverage import Coverage
from ksched.traces.prometheus.queries import Labels, Queries, Span, own_label

RESTARTS = "kube_pod_container_status_restarts_total"
LAST_REASON = "kube_pod_container_status_last_terminated_reason"
_PREFIXES = ("kube_pod_container_status", "kube_pod_init_container_status")
_PODS_PER_QUERY = 40
"""Keeps a URL short enough for proxies."""

_Container = tuple[str, str]
"""The uid of a pod, and a name."""


class OomKills:
    """The kills in a cluster, read one piece of time after the other."""

    def __init__(self, queries: Queries, coverage: Coverage) -> None:
        self._queries = queries
        self._coverage = coverage
        self._metrics: set[str] = set()
        self._restarts: dict[_Container, float] = {}
        """The counts at the end of the last piece, unless they are 0."""
        self._restarted: defaultdict[_Container, list[float]] = defaultdict(list)
        self._first_seen: dict[_Container, float] = {}

    def read(self, span: Span) -> None:
        """Add a piece of time."""
        for metric in (RESTARTS, LAST_REASON):
            query = f"count(count_over_time({metric}{{$selected}}[$range]))"
            if metric not in self._metrics and any(self._queries.over(query, span)):
                self._metrics.add(metric)
        for prefix in _PREFIXES:
            killed = self._queries.over(_killed(prefix, "", "$range"), span)
            uids = sorted({labels["uid"] for labels, _ in killed if "uid" in labels})
            for first in range(0, len(uids), _PODS_PER_QUERY):
                self._read_pods(prefix, uids[first : first + _PODS_PER_QUERY], span)
            for labels, count in self._queries.over(_maxima(f"{prefix}_restarts_total", "", "$range") + " > 0", span):
                self._restarts[_container(labels)] = count

    def _read_pods(self, prefix: str, uids: Sequence[str], span: Span) -> None:
        only = f"uid=~{json.dumps('|'.join(map(re.escape, uids)))},"
        killed: defaultdict[_Container, set[float]] = defaultdict(set)
        for labels, points in self._queries.stepwise(_killed(prefix, only, "$window"), span):
            killed[_container(labels)].update(step for step, _ in points)
        for container, steps in killed.items():
            self._first_seen.setdefault(container, self._coverage.scrape_in(min(steps)))
        for labels, points in self._queries.stepwise(_maxima(f"{prefix}_restarts_total", only, "$window"), span):
            container = _container(labels)
            for step, count in points:
                before = self._restarts.get(container, 0)
                if count <= before:
                    continue
                self._restarts[container] = count
                if step in killed[container] and not self._coverage.is_first(step):
                    self._restarted[container] += [self._coverage.scrape_in(step)] * int(count - before)

    def by_pod(self) -> dict[str, dict[str, list[float]]]:
        """Return the scrape that first showed each kill, by the uid of a pod and the name of a container."""
        kills: defaultdict[str, dict[str, list[float]]] = defaultdict(dict)
        for (uid, name), first_seen in self._first_seen.items():
            if (uid, name) in self._restarted:
                kills[uid][name] = self._restarted[uid, name]
            elif not self._coverage.is_first(first_seen):
                kills[uid][name] = [first_seen]
        return kills

    def missing_metric(self) -> str | None:
        """Name a metric without which kills go unnoticed. There is no reason until some container has restarted."""
        if RESTARTS not in self._metrics:
            return RESTARTS
        if self._restarts and not self._first_seen and LAST_REASON not in self._metrics:
            return LAST_REASON
        return None


def _container(labels: Labels) -> _Container:
    return labels.get("uid", ""), own_label(labels, "container")


def _maxima(metric: str, only: str, duration: str) -> str:
    return f"max by (uid,container,exported_container) (max_over_time({metric}{{{only}$selected}}[{duration}]))"


def _killed(prefix: str, only: str, duration: str) -> str:
    only += 'reason="OOMKilled",'
    last = _maxima(f"{prefix}_last_terminated_reason", only, duration)
    current = _maxima(f"{prefix}_terminated_reason", only, duration)
    return f"{last} > 0 or {current} > 0"
