"""Signals: facts about nodes that change with time, such as the carbon intensity of their electricity.

Policies and metrics read the same series. Times are microseconds on the clock of whoever holds them: the trace's,
a replay's, or Unix time in a real cluster.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from functools import cached_property
from typing import Final
from zoneinfo import ZoneInfo

import numpy as np
import numpy.typing as npt
import pyarrow as pa

from ksched.units import US_PER_HOUR

CARBON: Final = "carbon"
"""The name of the signal with grams of CO2 per kWh."""
PRICE: Final = "price"
"""The name of the signal with the price per kWh."""
SPEED: Final = "speed"
"""The name of the signal with a factor on a node's speed. It is 1 until its first value, and its last one holds."""
BY_NODE: Final = "node"
"""The ``column`` of a signal that has a series for each node, by its name."""
ENDLESS_US: Final = 2**61
"""The end of a series whose last value holds for ever."""

Floats = npt.NDArray[np.float64]


def value_without_series(name: str) -> float:
    """Return the value of a signal on a node for which it has no series."""
    return 1.0 if name == SPEED else np.nan


@dataclass(frozen=True, eq=False)
class Series:
    """A step function. Each value holds from its time until the next one, and the last until ``end_us``.

    Outside that range, the methods continue the first or the last value.
    """

    times_us: npt.NDArray[np.int64]
    values: Floats
    end_us: int

    def at(self, times_us: npt.ArrayLike) -> Floats:
        """Return the value that holds at each time."""
        return np.asarray(self.values[self._steps(times_us)])

    def integral(self, begin_us: npt.ArrayLike, end_us: npt.ArrayLike) -> Floats:
        """Integrate over each interval, in value times microseconds."""
        return np.asarray(self._area_until(end_us) - self._area_until(begin_us))

    def shifted(self, by_us: int) -> Series:
        """Return the series on a clock that is ``by_us`` ahead."""
        return Series(self.times_us + by_us, self.values, self.end_us + by_us)

    def preceded_by(self, value: float, from_us: int) -> Series:
        """Return the series with a value for the time before its first."""
        if self.times_us[0] <= from_us:
            return self
        return Series(np.append(from_us, self.times_us), np.append(value, self.values), self.end_us)

    def cut(self, begin_us: int, end_us: int) -> Series:
        """Return the values that hold at some time from ``begin_us`` to ``end_us``."""
        first, last = self._steps([begin_us, end_us]).tolist()
        is_last = last + 1 == len(self.values)
        until_us = self.end_us if is_last else int(self.times_us[last + 1])
        return Series(self.times_us[first : last + 1], self.values[first : last + 1], until_us)

    def _steps(self, times_us: npt.ArrayLike) -> npt.NDArray[np.intp]:
        return np.asarray(np.maximum(np.searchsorted(self.times_us, times_us, side="right") - 1, 0))

    def _area_until(self, times_us: npt.ArrayLike) -> Floats:
        steps = self._steps(times_us)
        return np.asarray(self._areas[steps] + self.values[steps] * (np.asarray(times_us) - self.times_us[steps]))

    @cached_property
    def _areas(self) -> Floats:
        """The integral from the first time to each time."""
        return np.concatenate([[0.0], np.cumsum(self.values[:-1] * np.diff(self.times_us))])


def constant_series(value: float) -> Series:
    """Return the series that has one value from time 0 on."""
    return Series(np.zeros(1, dtype=np.int64), np.array([value], dtype=np.float64), ENDLESS_US)


def local_date(unix_us: int, zone: str | None) -> datetime:
    """Convert a Unix time to the date and time in a zone, by default UTC."""
    instant = datetime.fromtimestamp(0, UTC) + timedelta(microseconds=unix_us)
    return instant.astimezone(ZoneInfo(zone)) if zone else instant


def daily_series(by_hour: Sequence[float], zero: datetime, begin_us: int, end_us: int) -> Series:
    """Repeat the values of the 24 hours of a local day, with daylight saving. ``zero`` is the local date at time 0."""
    zero_past_hour_us = (zero.minute * 60 + zero.second) * 1_000_000 + zero.microsecond
    past_hour_us = (begin_us + zero_past_hour_us) % US_PER_HOUR
    times_us = np.arange(begin_us - past_hour_us, end_us + 1, US_PER_HOUR, dtype=np.int64)
    zero_utc = zero.astimezone(UTC)
    hours = [(zero_utc + timedelta(microseconds=time_us)).astimezone(zero.tzinfo).hour for time_us in times_us.tolist()]
    return Series(times_us, np.asarray(by_hour, dtype=np.float64)[hours], int(times_us[-1]) + US_PER_HOUR)


@dataclass(frozen=True, eq=False)
class Signal:
    """One quantity for all nodes.

    Attributes:
        column: The column of the nodes whose value selects a series, or :data:`BY_NODE`. Empty if all share one.
        series: By the value of that column, as text. The key of a shared series is empty.
    """

    column: str
    series: Mapping[str, Series]

    @property
    def is_node_column(self) -> bool:
        """Whether it never changes, and its ``column`` has each node's value."""
        is_constant = all(len(one.values) == 1 and one.end_us > ENDLESS_US // 2 for one in self.series.values())
        return is_constant and all(key.lstrip("-")[:1].isdigit() for key in self.series) and self.column != BY_NODE


def signals_of(table: pa.Table | None) -> dict[str, Signal]:
    """Read a table ``signals``, which has a row for each series."""
    if table is None:
        return {}
    columns: dict[str, str] = {}
    series: dict[str, dict[str, Series]] = {}
    for row, facts in enumerate(table.select(["name", "column", "key", "t_end"]).to_pylist()):
        times_us = table["times"][row].values.to_numpy()
        values = table["values"][row].values.to_numpy()
        columns[facts["name"]] = facts["column"] or ""
        series.setdefault(facts["name"], {})[facts["key"] or ""] = Series(times_us, values, facts["t_end"])
    return {name: Signal(columns[name], series[name]) for name in series}


def signal_table(signals: Mapping[str, Signal]) -> pa.Table:
    """Build the table that :func:`signals_of` reads."""
    rows = [(name, signal.column, key) for name, signal in signals.items() for key in signal.series]
    series = [signals[name].series[key] for name, _, key in rows]
    offsets = pa.array(np.cumsum([0, *(len(one.values) for one in series)]), pa.int32())
    texts = [pa.array(column, pa.utf8()) for column in zip(*rows, strict=True)]
    times = pa.ListArray.from_arrays(offsets, np.concatenate([one.times_us for one in series]))
    values = pa.ListArray.from_arrays(offsets, np.concatenate([one.values for one in series]))
    ends = pa.array([one.end_us for one in series], pa.int64())
    return pa.table([*texts, times, values, ends], ["name", "column", "key", "times", "values", "t_end"])
