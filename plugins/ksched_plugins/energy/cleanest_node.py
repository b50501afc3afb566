"""CleanestNode: the node whose electricity is the cleanest, or the cheapest, at the moment."""

from __future__ import annotations

from pydantic import Field

from ksched.common.signals import CARBON, PRICE
from ksched.framework import Cycle, MinMaxNormalizer
from ksched.tables import NodeView, PodView
from ksched.tables.arrays import FloatArray
from ksched.tables.signals import shown_signals
from ksched_plugins.plugin_args import PluginArgs


class CleanestNodeArgs(PluginArgs):
    """What to keep low."""

    signal: str = Field(CARBON, description="the signal, such as `price`")


class CleanestNode:
    """Prefers the node with the lowest present carbon intensity times PUE. It needs `--signals`.

    Source: after James and Schien, A Low Carbon Kubernetes Scheduler, ICT4S 2019
    Claimed: lower emissions from jobs that can run in several regions
    """

    name = "CleanestNode"
    node_local = True
    Args = CleanestNodeArgs
    normalizer = MinMaxNormalizer()
    _energy_options = (CARBON, PRICE, "overhead")

    def __init__(self, args: CleanestNodeArgs) -> None:
        self._signal = args.signal

    def score(self, cycle: Cycle, pod: PodView, nodes: NodeView) -> FloatArray:
        """Return the negated value for each kWh that the node itself draws, float64[n]."""
        return -nodes.signal(self._signal) * (shown_signals().energy.overhead or nodes.pue)
