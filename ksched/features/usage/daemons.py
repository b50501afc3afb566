"""The usage of a DaemonSet's pods: the recorded series of each node, and a typical amount on any other node."""

from __future__ import annotations

import json
from collections import defaultdict
from collections.abc import Mapping
from statistics import median_low

from ksched.features.usage.recorded import Recorded
from ksched.objects.resources import container_requests
from ksched.traces.kubernetes.measurements import NODE_MEMORY, WHOLE_POD
from ksched.traces.kubernetes.recorded import Daemon
from ksched.traces.trace import Trace, workload_rows

_SAME_SIZE = 0.9
"""Machines of one type differ a little in their memory."""


class DaemonUsage:
    """What was measured of one template of a DaemonSet. The size of a node is its allocatable memory."""

    def __init__(self, trace: Trace, daemon: Daemon, series: Mapping[str, Recorded]) -> None:
        self.row = daemon.row
        self._requests = container_requests(daemon.daemon_set.spec.template.spec)
        facts = trace.workloads["source_meta"][workload_rows(trace)[daemon.row]].as_py()
        self._sizes: dict[str, int] = json.loads(facts or "{}").get(NODE_MEMORY, {})
        self._means: defaultdict[tuple[str, str], list[tuple[int, float]]] = defaultdict(list)
        """By resource and container, the size of each node and the mean usage there."""
        for resource, recorded in series.items():
            for container, node, span in recorded.of_row(daemon.row):
                if node in self._sizes:
                    mean = float(recorded.values[span.first : span.last + 1].mean())
                    self._means[resource, container].append((self._sizes[node], mean))

    def was_measured_on(self, node: str, size: int) -> bool:
        """Return whether a node has series of its own. An edit may have given its name to a smaller machine."""
        return node in self._sizes and size >= _SAME_SIZE * self._sizes[node]

    def typical(self, resource: str, container: str, size: int) -> int | None:
        """Return a container's demand on a node without a series; None if no node has one."""
        requests = {name: amounts.get(resource, 0) for name, amounts in self._requests.items()}
        if container not in requests:  # an init container
            return None
        if means := self._means.get((resource, container)):
            return _typical(means, size, requests[container])
        if means := self._means.get((resource, WHOLE_POD)):
            return _typical(means, size, sum(requests.values())) // len(requests)
        return None


def _typical(means: list[tuple[int, float]], size: int, request: int) -> int:
    """Take the median among the largest nodes that are no larger than ``size``, or else among the smallest."""
    smallest = min(own for own, _ in means)
    nearest = max((own for own, _ in means if _SAME_SIZE * own <= size), default=smallest)
    used = median_low(mean for own, mean in means if _SAME_SIZE * nearest <= own <= nearest / _SAME_SIZE)
    if size < _SAME_SIZE * nearest:
        # Nothing shows that it would take a larger share of a smaller node, beyond what it has reserved.
        used = min(used, max(request, used * size / nearest))
    return round(used)
