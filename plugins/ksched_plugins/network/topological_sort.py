"""TopologicalSort: a queue in which each service comes after those that it calls.

After the plugin of that name in kubernetes-sigs/scheduler-plugins (pkg/networkaware/topologicalsort). All calls of a
run stand for one AppGroup. Upstream offers orders in both directions. This is the direction of ReverseKahn, since
NetworkOverhead sees only the callees that are already placed.

Unlike upstream, priority also counts within the group, and the services of a cycle share one rank. A pod without calls
ranks with the services that call no other.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence
from graphlib import TopologicalSorter

import numpy as np
from pydantic import Field

from ksched.tables import PodView
from ksched.tables.network import Dependency, JobKey, shown_network
from ksched_plugins.plugin_args import PluginArgs


class AppGroupArgs(PluginArgs):
    """Where upstream looks for its custom resources."""

    namespaces: tuple[str, ...] = Field((), exclude=True, description="ignored: the calls replace the AppGroups")


class TopologicalSort:
    """Orders the queue by priority, and then puts callees before their callers.

    Source: Diktyo, kubernetes-sigs/scheduler-plugins
    Claimed: with NetworkOverhead, 22% more database throughput and 45% shorter response times
    """

    name = "TopologicalSort"
    Args = AppGroupArgs

    def __init__(self, args: AppGroupArgs | None = None) -> None:
        self._graph: Sequence[Dependency] = ()
        self._ranks: dict[JobKey, int] = {}

    def queue_sort_key(self, pod: PodView, queued_at: int) -> tuple[int, int, int]:
        """Return the sort key, smallest first; ``queued_at`` is in nanoseconds."""
        graph = shown_network().call_graph()
        if graph is not self._graph:  # in a real cluster, it changes with each rollout
            self._graph = graph
            self._ranks = _rank_jobs(graph)
        return -pod.priority, self._ranks.get((pod.namespace, pod.job), 0), queued_at


def _rank_jobs(dependencies: Sequence[Dependency]) -> dict[JobKey, int]:
    """Rank each job by the longest chain of calls that starts at it."""
    # Each dependency is a vertex between its jobs, since an app may have thousands of them.
    vertices: defaultdict[JobKey, int] = defaultdict(lambda: len(dependencies) + len(vertices))
    edges: list[tuple[int, int]] = []
    for number, (callers, callees) in enumerate(dependencies):
        edges += [(vertices[job], number) for job in callers]
        edges += [(number, vertices[job]) for job in callees]
    if not edges:
        return {}
    lengths = _longest_paths(edges, len(dependencies) + len(vertices))
    return {job: lengths[vertex] for job, vertex in vertices.items()}


def _longest_paths(edges: Sequence[tuple[int, int]], size: int) -> list[int]:
    """Return the length of the longest path from each vertex. A cycle counts as one vertex."""
    from scipy.sparse import csr_array
    from scipy.sparse.csgraph import connected_components

    sources, targets = np.array(edges, np.int32).T
    graph = csr_array((np.ones(len(edges)), (sources, targets)), shape=(size, size))
    _, labels = connected_components(graph, connection="strong")
    components: list[int] = labels.tolist()
    successors: dict[int, list[int]] = {component: [] for component in components}
    for source, target in edges:
        if components[source] != components[target]:
            successors[components[source]].append(components[target])

    lengths: dict[int, int] = {}
    for component in TopologicalSorter(successors).static_order():
        lengths[component] = max((lengths[successor] + 1 for successor in successors[component]), default=0)
    return [lengths[component] for component in components]
