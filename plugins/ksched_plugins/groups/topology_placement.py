"""TopologyPlacementGenerator: a PodGroup with a topology constraint runs within one rack, zone or other domain.

Upstream: pkg/scheduler/framework/plugins/topologyaware. Off by default there (feature gate
TopologyAwareWorkloadScheduling).
"""

from __future__ import annotations

import numpy as np

from ksched.framework import Cycle, Status
from ksched.framework.pod_groups import PodGroupInfo
from ksched.objects import PodGroup
from ksched.objects.node_labels import resolve_label
from ksched.tables import NodeView
from ksched.tables.arrays import BoolArray
from ksched_plugins.plugin_args import PluginArgs


class TopologyPlacementArgs(PluginArgs):
    """``topologyKey``: the node label for groups that name none, as those of a trace, or a column of the trace's nodes
    such as ``rack`` or ``zone``; upstream has no such argument."""

    topology_key: str | None = None


class TopologyPlacementGenerator:
    """Keeps a PodGroup in one rack, zone or other topology domain if it requests that.

    Source: topologyaware of kube-scheduler (KEP-5732)
    Claimed: pods of a distributed job reach each other over the fastest links
    Use: filter: [GangScheduling, TopologyPlacementGenerator]
    """

    name = "TopologyPlacementGenerator"
    needs_plugins = ("GangScheduling",)
    Args = TopologyPlacementArgs

    def __init__(self, args: TopologyPlacementArgs) -> None:
        self._default_key = args.topology_key

    @property
    def required_node_labels(self) -> tuple[str, ...]:
        """The ``topologyKey``: no group could start without it."""
        return () if self._default_key is None else (self._default_key,)

    def generate_placements(self, cycle: Cycle, group: PodGroupInfo, nodes: NodeView) -> dict[str, BoolArray] | Status:
        """Return one placement per topology domain, or only the domain that already has members."""
        found = cycle.objects.get(PodGroup, group.name.namespace, group.name.name)
        key = None if found is None else found.topology_key
        if not key and self._default_key is not None:
            key = resolve_label(self._default_key, nodes.label_keys)
        if not key:
            return {"": np.ones(len(nodes), dtype=np.bool_)}
        values = nodes.label(key)
        labelled: BoolArray = nodes.per_label(key, lambda value: value is not None, np.bool_)
        domains = set(values[labelled].tolist())
        if group.nodes:
            taken = np.isin(nodes.names, list(group.nodes.values()))
            homes = set(values[taken & labelled].tolist())
            if len(homes) > 1:
                return Status.error(f"more than 1 domain found for pod group: {', '.join(sorted(homes))}")
            if not (labelled[taken].all() and taken.sum() == len(set(group.nodes.values()))):
                return Status.error(f"cannot determine domain for already scheduled pods: no label {key}")
            domains &= homes
        return {domain: labelled & (values == domain) for domain in sorted(domains)}
