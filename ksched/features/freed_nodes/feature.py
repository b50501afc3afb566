"""Record where the replicas of a cluster snapshot end up, beside where they were."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence

import pyarrow as pa

from ksched.cluster.cluster import Cluster
from ksched.objects.daemons import belongs_to_node
from ksched.runs.feature import Feature
from ksched.runs.recording.recorder import Recorder
from ksched.runs.source import scheduled_trace
from ksched.traces.kubernetes.recorded import is_cluster, workload_titles
from ksched.traces.pools import NodePools
from ksched.traces.replaying.nodes import cluster_nodes, node_names
from ksched.traces.replaying.replay import snapshot_pods
from ksched.traces.replaying.specs import object_names
from ksched.traces.times import daemon_rows, services
from ksched.traces.trace import workload_rows


class FreedNodesFeature(Feature[None]):
    """Observes only, and needs no key."""

    @property
    def is_enabled(self) -> bool:
        replay = self.setup.replay
        return replay is not None and replay["mode"] == "snapshot" and is_cluster(self.setup.trace())

    def needs_full_model(self) -> str | None:
        return None

    def record(self, cluster: Cluster, recorder: Recorder) -> None:
        self._table = cluster.scheduler.cache.table

    def tables(self, end_ns: int) -> dict[str, pa.Table]:
        trace = scheduled_trace(self.setup)
        pools = NodePools(trace.tables())
        rows = {name: row for row, node in enumerate(pools.rows) for name in node_names(node)}
        zones = {name: pools.zones[row] for name, row in rows.items()}
        names = object_names(trace).to_pylist()
        placed: dict[str, list[str]] = {name: [] for name in names}
        for node, pod in self._table.pods():
            if not belongs_to_node(pod.pod.pod):
                placed[pod.pod.workload].append(node)
        node_of = {node["node_id"]: node["name"] for node in pools.rows}
        recorded: list[list[str | None]] = [[] for _ in names]
        for workload, node, is_daemon in zip(
            workload_rows(trace), trace.pods["node_id"].to_pylist(), daemon_rows(trace), strict=True
        ):
            recorded[workload] += [] if is_daemon else [node_of.get(node)]
        now, before = (Counter(node for nodes in side for node in nodes) for side in (placed.values(), recorded))
        present = [name for name in rows if name in self._table.index]
        pool_of = {name: pools.names[pools.pool[row]] for name, row in rows.items()}
        from ksched.features.freed_nodes.staying import StayRules

        rules = StayRules(trace, cluster_nodes(trace), pool_of, snapshot_pods(trace))
        staying = rules.reasons([name for name in present if not now[name]])
        nodes = {
            "node": present,
            "pool": [pool_of[name] for name in present],
            "zone": [zones[name] for name in present],
            "removable": [name not in staying for name in present],
            "replicas": [now[name] for name in present],
            "recorded_replicas": [before[name] for name in present],
            "rule": [staying[name].rule if name in staying else "" for name in present],
            "reason": [staying[name].text if name in staying else "" for name in present],
        }
        spread = [
            (title, len(was), *_concentration(placed[name], zones), *_concentration(filter(None, was), zones))
            for title, name, was, is_service in zip(
                workload_titles(trace), names, recorded, services(trace), strict=True
            )
            if is_service and was
        ]
        return {
            "node_replicas": pa.table(nodes),
            "service_spread": pa.Table.from_pylist(
                [dict(zip(_SPREAD.names, row, strict=True)) for row in spread], _SPREAD
            ),
        }


_COUNTS = ("placed", "most_on_node", "most_in_zone")
_SPREAD = pa.schema(
    {"service": pa.string()}
    | dict.fromkeys(("replicas", *_COUNTS, *(f"recorded_{name}" for name in _COUNTS)), pa.int64())
)


def _concentration(nodes: Iterable[str], zones: Mapping[str, str]) -> Sequence[int]:
    """Count the replicas, and the most of them on one node and in one zone."""
    on_node = Counter(nodes)
    in_zone = Counter(zones.get(node, "") for node in on_node.elements())
    return on_node.total(), max(on_node.values(), default=0), max(in_zone.values(), default=0)


FEATURE = FreedNodesFeature
