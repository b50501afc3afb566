"""Find cycles among dependencies. A graph maps each job to those that it waits for."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from graphlib import CycleError, TopologicalSorter

Graph = Mapping[int, Iterable[int]]


def find_cycle(graph: Graph) -> list[int] | None:
    """Find jobs of which each precedes the next, and the last is the first."""
    try:
        TopologicalSorter(graph).prepare()
    except CycleError as error:
        return list(error.args[1])
    return None


def cycle_groups(graph: Graph, count: int) -> list[int]:
    """Label ``count`` jobs, which are numbered from 0. Two share a label if they are on a common cycle."""
    if find_cycle(graph) is None:  # most traces have none, and SciPy is slow to import
        return list(range(count))
    from scipy.sparse import coo_array
    from scipy.sparse.csgraph import connected_components

    edges = [(job, source) for job, sources in graph.items() for source in sources]
    matrix = coo_array(([1] * len(edges), tuple(zip(*edges, strict=True))), shape=(count, count))
    labels: list[int] = connected_components(matrix, connection="strong")[1].tolist()
    return labels
