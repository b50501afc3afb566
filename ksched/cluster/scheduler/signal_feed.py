"""Show signals to a scheduler's plugins, and tell it when a value that they have read changes.

A timer is set only by a read, so the samples that nobody reads cost nothing.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Mapping, Sequence
from typing import NamedTuple

import numpy as np

from ksched.cluster.priorities import DELIVERY
from ksched.cluster.scheduler.scheduler import Scheduler
from ksched.common import randomness
from ksched.common.signals import BY_NODE, ENDLESS_US, Series, Signal, value_without_series
from ksched.errors import PluginError
from ksched.framework.events import NODE_OTHER_UPDATE
from ksched.objects import Node
from ksched.objects.own_cells import series_key
from ksched.sim.kernel import Kernel, Timer
from ksched.tables import NODE, NodeTable
from ksched.tables.arrays import FloatArray, Int64Array, IntArray, readonly
from ksched.tables.own_columns import column_text
from ksched.tables.signals import Forecast, Signals

_US_PER_S = 1e6


class _Reading(NamedTuple):
    """A signal on the nodes of a table, as of a ``position`` of its change log.

    ``series`` has the keys that its nodes use, and ``numbers`` the position of each node's key. That of a node without
    a series is one past the last.
    """

    position: int
    series: dict[str, Series]
    numbers: IntArray
    values: FloatArray


class SignalFeed(Signals):
    """The signals of one cluster.

    Args:
        kernel: The schedulers' clock.
        schedulers: Those whose plugins read the signals.
        error: The standard deviation of a forecast's errors, as a share of its series' mean size.
        seed: It keys these errors.
        describe: Writes a time of the signals (us) in a message.
    """

    def __init__(
        self,
        kernel: Kernel,
        schedulers: Sequence[Scheduler],
        *,
        error: float = 0,
        seed: int = 0,
        describe: Callable[[int], str] = lambda time_us: f"{time_us / _US_PER_S:,.0f} s",
    ) -> None:
        self.offset_us = 0
        """The time of the signals when the kernel's is 0."""
        self._kernel = kernel
        self._schedulers = schedulers
        self._error = error
        self._seed = seed
        self._describe = describe
        self._signals: Mapping[str, Signal] = {}
        self._readings: dict[tuple[str, NodeTable], _Reading] = {}
        self._noise: dict[tuple[str, str], FloatArray] = {}
        self._timer: Timer | None = None

    @property
    def next_change(self) -> int | None:
        """When a value that a plugin has read next changes (ns)."""
        return None if self._timer is None else self._timer.time

    def show(self, signals: Mapping[str, Signal]) -> None:
        """Replace the signals."""
        self._signals = signals
        self.names = tuple(signals)
        self._noise.clear()
        if self._readings:
            self._changed()

    def present(self, name: str, table: NodeTable) -> FloatArray:
        return self._read(name, table).values

    def forecast(self, name: str, table: NodeTable, rows: IntArray | slice, seconds: float) -> Forecast:
        if not seconds >= 0:
            raise ValueError(f"a forecast covers 0 seconds or more, not {seconds}")
        reading = self._read(name, table)
        now_us = self._now_us()
        end_us = min((series.end_us for series in reading.series.values()), default=now_us)
        if seconds < math.inf:
            end_us = min(end_us, now_us + round(seconds * _US_PER_S))
        changes = [series.times_us[_between(series, now_us, end_us)] for series in reading.series.values()]
        starts_us = np.unique(np.concatenate([[now_us], *changes]))
        values = np.full((len(reading.series) + 1, len(starts_us)), value_without_series(name))
        for number, (key, series) in enumerate(reading.series.items()):
            values[number] = self._expected(name, key, series, starts_us)
        return Forecast((np.append(starts_us, end_us) - self.offset_us) / _US_PER_S, values, reading.numbers[rows])

    def on_node(self, name: str, node: Node) -> tuple[float, int | None]:
        if name not in self._signals:
            return super().on_node(name, node)
        signal = self._signals[name]
        series = signal.series.get(series_key(node, signal.column))
        return (value_without_series(name), None) if series is None else self._look_up(name, series)

    def report_at(self, change_ns: int) -> None:
        if self._timer is None or change_ns < self._timer.time:
            self._cancel_timer()
            self._timer = self._kernel.call_at(change_ns, self._changed, priority=DELIVERY)

    def whole(self, name: str) -> Signal:
        if name not in self._signals:
            self.refuse(name)
        signal = self._signals[name]
        return Signal(signal.column, {key: one.shifted(-self.offset_us) for key, one in signal.series.items()})

    def _expected(self, name: str, key: str, series: Series, times_us: Int64Array) -> FloatArray:
        """Return the forecast of a series. Each sample has one error, so that asking again reveals nothing."""
        values = series.at(times_us)
        if not self._error:
            return values
        if (name, key) not in self._noise:
            draws = np.random.Generator(np.random.PCG64(randomness.key(self._seed, "forecast", name, key)))
            deviation = self._error * np.abs(series.values).mean()
            noisy = series.values + deviation * draws.standard_normal(len(series.values))
            self._noise[name, key] = noisy if series.values.min() < 0 else np.maximum(noisy, 0)
        samples = np.searchsorted(series.times_us, times_us, side="right") - 1
        return np.where(samples == samples[0], values, self._noise[name, key][samples])

    def _now_us(self) -> int:
        return self._kernel.now // 1000 + self.offset_us

    def _read(self, name: str, table: NodeTable) -> _Reading:
        reading = self._readings.get((name, table))
        if reading is not None and reading.position == table.logs[NODE].position:
            return reading
        if name not in self._signals:
            self.refuse(name)
        signal = self._signals[name]
        keys = _keys_of_nodes(signal, table)
        used = {key: signal.series[key] for key in dict.fromkeys(keys) if key in signal.series}
        positions = {key: number for number, key in enumerate(used)}
        numbers = np.array([positions.get(key, len(used)) for key in keys], dtype=np.intp)
        present = [*(self._follow(name, series) for series in used.values()), value_without_series(name)]
        reading = _Reading(table.logs[NODE].position, used, numbers, readonly(np.array(present)[numbers]))
        self._readings[name, table] = reading
        return reading

    def _follow(self, name: str, series: Series) -> float:
        """Return the present value of a series, and make sure that its next change is reported."""
        value, change_ns = self._look_up(name, series)
        if change_ns is not None:
            self.report_at(change_ns)
        return value

    def _look_up(self, name: str, series: Series) -> tuple[float, int | None]:
        now_us = self._now_us()
        if not series.times_us[0] <= now_us <= series.end_us:
            covered = f"{self._describe(int(series.times_us[0]))} to {self._describe(series.end_us)}"
            text = f'the signal "{name}" covers {covered}, but is read at {self._describe(now_us)}'
            raise PluginError(text, hint="give it further rows")
        following = int(series.times_us.searchsorted(now_us, side="right"))
        change_us = series.times_us.item(following) if following < len(series.values) else series.end_us + 1
        change_ns = None if change_us > ENDLESS_US // 2 else (change_us - self.offset_us) * 1000
        return series.values.item(following - 1), change_ns

    def _cancel_timer(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None

    def _changed(self) -> None:
        """Treat a new value as a change of every node: drop cached results, retry waiting pods and plan again."""
        self._cancel_timer()
        tables = [*(table for _, table in self._readings), *(scheduler.cache.table for scheduler in self._schedulers)]
        for table in dict.fromkeys(tables):
            table.logs[NODE].touch_many(list(range(table.n)))
        self._readings.clear()
        for scheduler in self._schedulers:
            for node in scheduler.cache.table.nodes[:1]:
                scheduler.events.moved(NODE_OTHER_UPDATE, node, node)
            if scheduler.jobs is not None and scheduler.jobs.planner.store.rows:
                scheduler.jobs.trigger.replan()


def _between(series: Series, begin_us: int, end_us: int) -> slice:
    """Select the samples that begin after one time and before another."""
    return slice(series.times_us.searchsorted(begin_us, side="right"), series.times_us.searchsorted(end_us))


def _keys_of_nodes(signal: Signal, table: NodeTable) -> list[str]:
    if not signal.column:
        return [""] * table.n
    if signal.column == BY_NODE:
        return table.node_names
    return [column_text(cell) for cell in table.own_column(signal.column).tolist()]
