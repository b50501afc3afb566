"""Record the table ``node_domains``: the block, rack or other domain of every node."""

from __future__ import annotations

from collections.abc import Mapping
from functools import cached_property
from typing import Any

import pyarrow as pa
from pydantic import Field

from ksched.cluster.apiserver.cacher import WatchEvent
from ksched.cluster.cluster import Cluster
from ksched.common.options import Options
from ksched.framework.diagnostics.requirements import check_node_label
from ksched.objects import Node
from ksched.objects.node_labels import topology_label
from ksched.runs.feature import Feature
from ksched.runs.recording.recorder import Recorder


class TopologyOptions(Options):
    """The hierarchy that the report measures, for policies with and without a topology plugin."""

    levels: tuple[str, ...] = Field(
        min_length=1,
        max_length=16,
        description="node labels, or columns such as `zone` and `rack`, largest domain first; `node` is the host",
    )


class TopologyFeature(Feature[TopologyOptions | None]):
    """Observes only. Without the key, it takes the levels of the policy's topology plugin."""

    key, options_type, default = "topology", TopologyOptions | None, None
    description = "the levels at which the report counts spanned and empty domains"

    @cached_property
    def _levels(self) -> tuple[str, ...]:
        if self.options is not None:
            return tuple(dict.fromkeys(self.options.levels))
        if self.setup.scheduler and self.setup.is_timed:
            for plugin in self.setup.scheduler.declarations:
                if plugin.job_stage == "topology":
                    return plugin.topology_levels
        return ()

    @property
    def is_enabled(self) -> bool:
        return bool(self._levels)

    def check(self, replay: Mapping[str, Any]) -> None:
        self.require_timed_replay(replay)
        known = {key for node in self.setup.possible_nodes() for key in node.metadata.labels}
        for level in self.options.levels if self.options else ():
            if level != "node":
                check_node_label(self.key, level, known, where=self.setup.where((self.key,)))

    def needs_full_model(self) -> str | None:
        return None

    def record(self, cluster: Cluster, recorder: Recorder) -> None:
        self._labels: dict[str, Mapping[str, str]] = {}
        cluster.api.observe(Node, self._node_changed)

    def _node_changed(self, event: WatchEvent) -> None:
        self._labels[event.object.name] = event.object.metadata.labels

    def tables(self, end_ns: int) -> dict[str, pa.Table]:
        columns: dict[str, list[str]] = {"node": [], "level": [], "domain": []}
        for node, labels in self._labels.items():
            path = []
            for level in self._levels:
                path.append(node if level == "node" else labels.get(topology_label(level, labels), ""))
                if all(path):
                    for column, value in zip(columns.values(), (node, level, "/".join(path)), strict=True):
                        column.append(value)
        return {"node_domains": pa.table({name: pa.array(values, pa.string()) for name, values in columns.items()})}


FEATURE = TopologyFeature
