"""The invented calls that a plugin sees while it is checked."""

from __future__ import annotations

import zlib
from collections.abc import Sequence

from ksched.tables import NodeTable, PodView
from ksched.tables.network import Distances, JobKey, Link, Network

_WANTED_REPLICAS = 3


class InventedNetwork(Network):
    """A pod calls some of the jobs that are placed, and is called by others. About one in four has no peers."""

    def __init__(self) -> None:
        super().__init__(lambda pod: ([(pod.namespace, pod.job)], ()), lambda jobs: _WANTED_REPLICAS, Distances())

    def links(self, table: NodeTable, pod: PodView) -> tuple[Sequence[JobKey], Sequence[Link]]:
        own, _ = super().links(table, pod)
        if zlib.crc32(pod.job.encode()) % 4 == 0:
            return own, ()
        links = [Link("unplaced", (), 1.0, 1.0, 0.0)]
        for job in table._replica_counts().jobs():
            draw = zlib.crc32(f"{pod.job} {job}".encode())
            outgoing = 10.0 * (draw % 2)
            incoming = 25.0 * (draw % 3 == 0)
            if outgoing or incoming:
                links.append(Link(job[1], [job], outgoing + incoming, outgoing, incoming))
        return own, links
