"""RequireLabel: only nodes with a given label, for instance SSD nodes."""

from __future__ import annotations

import numpy as np

from ksched.framework import Cycle
from ksched.tables import NodeView, PodView
from ksched.tables.arrays import BoolArray
from ksched_plugins.plugin_args import PluginArgs


class RequireLabelArgs(PluginArgs):
    """``key``: the required node label. ``value``: the label's required value, if any."""

    key: str = "disktype"
    value: str | None = "ssd"


class RequireLabel:
    """Restricts all pods to nodes with a given label, such as SSD nodes.

    Source: an example, a filter with arguments
    Claimed: no gain; it shows the cost of a constraint
    Use: filter: [RequireLabel], args: {RequireLabel: {key: disktype, value: ssd}}
    """

    name = "RequireLabel"
    node_local = True
    Args = RequireLabelArgs

    def __init__(self, args: RequireLabelArgs) -> None:
        self._key, self._value = args.key, args.value

    def signature(self, pod: PodView) -> None:
        """Return a constant, so that each node is evaluated once for all pods."""

    def filter(self, cycle: Cycle, pod: PodView, nodes: NodeView) -> dict[str, BoolArray]:
        """Test each distinct label value once; None means the label is absent."""
        wanted = self._value
        if wanted is None:
            reason = f"node has no label {self._key}"
            return {reason: nodes.per_label(self._key, lambda value: value is None, np.bool_)}
        reason = f"node has no label {self._key}={wanted}"
        return {reason: nodes.per_label(self._key, lambda value: value != wanted, np.bool_)}
