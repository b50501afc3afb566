"""How the view of nodes reaches the signals of the run that is being simulated, or of a real scheduler."""

from __future__ import annotations

from collections.abc import Collection
from datetime import datetime
from typing import TYPE_CHECKING, NoReturn

import numpy as np

from ksched.common.nouns import did_you_mean
from ksched.common.power import EnergyOptions
from ksched.common.signals import Signal, local_date
from ksched.errors import PluginError
from ksched.objects import Node
from ksched.tables.arrays import FloatArray, IntArray
from ksched.tables.shown import Shown
from ksched.tables.unknown_names import present_remedies

if TYPE_CHECKING:
    from ksched.tables.node_table import NodeTable


class Forecast:
    """The coming values of a signal on n nodes, in k steps.

    Attributes:
        times_s: The bounds of the steps, in seconds on the clock of ``plan.now_s``, float64[k + 1]. The first is now.
    """

    def __init__(self, times_s: FloatArray, series: FloatArray, of_nodes: IntArray) -> None:
        self.times_s = times_s
        self._series = series
        self._of_nodes = of_nodes

    @property
    def values(self) -> FloatArray:
        """Each node's value in each step, float64[n, k]. The first step has the present values."""
        return self._series[self._of_nodes]

    @property
    def mean(self) -> FloatArray:
        """The mean of :attr:`values` over the nodes, float64[k]; much faster for a large cluster."""
        counts = np.bincount(self._of_nodes)
        used = counts.nonzero()[0]
        weighted = self._series[used] * counts[used, np.newaxis]
        return np.asarray(weighted.sum(axis=0) / len(self._of_nodes))


class Signals:
    """The signals that plugins can read. This base class has none."""

    names: Collection[str] = ()
    start: datetime = local_date(0, None)
    """The local date at time 0. A workload without dates begins at midnight."""
    energy = EnergyOptions()
    """The experiment's power model, which judges the policy."""

    def present(self, name: str, table: NodeTable) -> FloatArray:
        """Return the value on each node of a table."""
        self.refuse(name)

    def forecast(self, name: str, table: NodeTable, rows: IntArray | slice, seconds: float) -> Forecast:
        """Return the values on some rows of a table for the next ``seconds``, or until the signal ends."""
        self.refuse(name)

    def on_node(self, name: str, node: Node) -> tuple[float, int | None]:
        """Return the value on one node for a run-time model, and when it next changes (ns), if ever."""
        raise self._unknown(name, "the run-time model")

    def report_at(self, change_ns: int) -> None:
        """Tell the schedulers at some time that the nodes have changed."""

    def whole(self, name: str) -> Signal:
        """Return all values of a signal, on the run's clock. Plugins must not see these."""
        self.refuse(name)

    def refuse(self, name: str) -> NoReturn:
        """Raise the error for an unknown signal."""
        raise self._unknown(name, "a plugin")

    def _unknown(self, name: str, reader: str) -> PluginError:
        hint = present_remedies().signals
        if self.names:
            hint = did_you_mean(name, self.names) or f"there are: {', '.join(self.names)}"
        problem = f'{reader} reads the signal "{name}", which the input does not have'
        return PluginError.for_missing("signal", name, problem, hint)


_shown = Shown(Signals())
showing_signals = _shown.showing


def shown_signals() -> Signals:
    """Return the signals of the present run."""
    return _shown.value
