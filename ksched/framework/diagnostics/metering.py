"""Plugin profiling: seconds, calls, rows and cache reuse per plugin and extension point.

A :class:`Meter` gives each plugin a subclass whose methods read the clock. Runs without a meter pay nothing. Times are
wall clock, so they belong beside results and never into them.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from functools import wraps
from time import perf_counter_ns
from typing import Any

from ksched.framework.cycle import NodeLocalCycle
from ksched.framework.decide.selection import nodes_to_find
from ksched.framework.decisions import Decision
from ksched.framework.framework import Framework
from ksched.framework.plugin_record import PluginRecord
from ksched.framework.protocols import POINTS
from ksched.tables import NodeView

METHODS = {method: point for point, method in POINTS.items()} | {
    "normalize_score": "normalizeScore",
    "add_pod": "preFilterExtensions",
    "remove_pod": "preFilterExtensions",
    "unreserve": "reserve",
    "signature": "signature",
    "skips": "skips",
}
"""Method -> the point it is reported under; ``unreserve`` counts with ``reserve``."""


def override_methods(plugin: Any, methods: Mapping[str, Callable[..., Any]]) -> None:
    """Give a plugin instance a subclass with these methods."""
    cls = type(plugin)
    # A subclass without attributes of its own has the same layout, so a living instance can be given it.
    plugin.__class__ = type(cls.__name__, (cls,), {"__slots__": (), "__module__": cls.__module__, **methods})


@dataclass(slots=True)
class PluginMeter:
    """One plugin at one point. ``needed`` and ``computed`` count rows where results are cached, else 0."""

    plugin: str
    point: str
    calls: int = 0
    ns: int = 0
    rows: int = 0
    needed: int = 0
    computed: int = 0


class Meter:
    """Measures the plugins of one framework, starting at construction.

    Time spent in another plugin on the way (preemption trying filters) counts for that one, not twice.
    """

    def __init__(self, framework: Framework) -> None:
        self._framework = framework
        self._cells: dict[tuple[str, str], PluginMeter] = {}
        self._inner_ns: list[int] = []
        """For each call in progress, outermost first, the time of the plugin calls inside it."""
        for plugin in framework.records.values():
            self._measure(plugin)

    def _measure(self, plugin: PluginRecord) -> None:
        cls = plugin.cls
        methods = {
            method: self._timed(getattr(cls, method), self._cell(plugin.name, point))
            for method, point in METHODS.items()
            if method in plugin.hooks and hasattr(cls, method)
        }
        override_methods(plugin.instance, methods)

    def _cell(self, plugin: str, point: str) -> PluginMeter:
        return self._cells.setdefault((plugin, point), PluginMeter(plugin, point))

    def _timed(self, method: Callable[..., Any], cell: PluginMeter) -> Callable[..., Any]:
        inner = self._inner_ns

        @wraps(method)  # some hooks are recognized by their parameter names
        def timed(plugin: Any, *args: Any) -> Any:
            start = perf_counter_ns()
            inner.append(0)
            try:
                return method(plugin, *args)
            finally:
                elapsed = perf_counter_ns() - start
                cell.calls += 1
                cell.ns += elapsed - inner.pop()
                if inner:
                    inner[-1] += elapsed
                if args and isinstance(args[-1], NodeView):
                    cell.rows += len(args[-1])
                    # A cached column calls with a node-local cycle; what-ifs do too, from inside another plugin.
                    if isinstance(args[0], NodeLocalCycle) and not inner:
                        cell.computed += len(args[-1])

        return timed

    def decided(self, decision: Decision) -> None:
        """Count the cached rows that a decision needed."""
        framework, n = self._framework, decision.nodes
        if decision.pod.scheduler_name != framework.profile.scheduler_name or not decision.evaluated:
            return
        sampled = nodes_to_find(n, framework.profile.percentage_of_nodes_to_score) < n
        rows = n if sampled else decision.evaluated
        kept = framework.evaluation(decision.pod, framework.new_cycle(decision.pod)).kept
        for column in kept.columns:
            self._cell(column.plugin.name, "filter").needed += rows
        if decision.node is not None:
            for part in kept.parts:
                self._cell(part.name, "score").needed += rows

    def rows(self) -> list[dict[str, Any]]:
        """Return a record per plugin and point; ``reused`` is the cache hit rate by rows, None if uncached."""
        return [
            {
                "profile": self._framework.profile.scheduler_name,
                "plugin": cell.plugin,
                "point": cell.point,
                "calls": cell.calls,
                "seconds": round(cell.ns / 1e9, 6),
                "rows": cell.rows,
                "rows_needed": cell.needed,
                "rows_computed": cell.computed if cell.needed else 0,
                "reused": round(max(0.0, 1 - cell.computed / cell.needed), 6) if cell.needed else None,
            }
            for cell in self._cells.values()
            if cell.calls or cell.needed
        ]
