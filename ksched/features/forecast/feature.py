"""Connect a trace's signals to the schedulers, and disclose that a policy read a forecast."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from contextlib import AbstractContextManager
from datetime import datetime
from typing import Any

import numpy as np
from pydantic import Field

from ksched.cluster.cluster import Cluster
from ksched.cluster.scheduler.signal_feed import SignalFeed
from ksched.common.options import Options
from ksched.common.signals import CARBON, PRICE, Signal, constant_series, daily_series, local_date, signals_of
from ksched.errors import InputError
from ksched.runs.feature import Feature, Setup
from ksched.tables import NodeView, SpecInfo
from ksched.tables.signals import showing_signals
from ksched.tables.unknown_names import UnknownNames
from ksched.traces import Trace
from ksched.traces.signals.coverage import earliest_end
from ksched.traces.times import first_submission
from ksched.units import US_PER_HOUR

_YEAR_US = 366 * 24 * US_PER_HOUR


class ForecastOptions(Options):
    """How well policies know the coming values of signals. Without this key, they know them exactly."""

    error: float = Field(
        ge=0,
        le=10,
        description="standard deviation of each value's normal error, as a share of the mean of its series: 0.05 is 5%",
    )


class ForecastFeature(Feature[ForecastOptions | None]):
    """Takes part in every replay, and costs nothing until a plugin reads a signal."""

    key, options_type = "forecast", ForecastOptions | None
    description = "the error of the forecasts of signals that policies read"

    @property
    def is_enabled(self) -> bool:
        return self.setup.replay is not None or self.options is not None

    def check(self, replay: Mapping[str, Any]) -> None:
        if self.options is not None and not self._rates() and "signals" not in self.setup.trace().manifest.rows:
            where = self.setup.where((self.key,))
            raise InputError("there is no signal to forecast", where=where, hint="give --signals FILE")

    def needs_full_model(self) -> str | None:
        return None

    def leaves_table_loop(self) -> str | None:
        return None

    def attach(self, cluster: Cluster) -> None:
        if self.setup.replay is None:
            raise InputError("signals belong to a trace", where=self.setup.where((self.key,)), hint="remove this key")
        trace = self.setup.trace()
        origin_us = first_submission(trace)
        error = 0 if self.options is None else self.options.error
        self._cluster = cluster
        self._feed = SignalFeed(
            cluster.kernel, cluster.schedulers, error=error, seed=self.setup.seed, describe=lambda us: _time(trace, us)
        )
        self._feed.offset_us = origin_us
        self._feed.energy = self.setup.energy
        self._feed.start = _date(trace, origin_us) or self._feed.start
        written = {name: self._repeated(rate, origin_us) for name, rate in self._rates().items()}
        self._feed.show(signals_of(trace.table("signals")) | written)

    def _rates(self) -> dict[str, float | tuple[float, ...]]:
        """Return the options of ``energy`` that replace a signal."""
        rates = {CARBON: self.setup.energy.carbon, PRICE: self.setup.energy.price}
        return {name: rate for name, rate in rates.items() if rate is not None}

    def _repeated(self, rate: float | tuple[float, ...], origin_us: int) -> Signal:
        """Turn a number, or the values of a day, into a signal that outlasts the replay."""
        if isinstance(rate, tuple):
            span_us = earliest_end(self.setup.trace()) - origin_us
            series = daily_series(rate, self._feed.start, 0, 2 * span_us + _YEAR_US)
        else:
            series = constant_series(rate)
        return Signal("", {"": series.shifted(origin_us)})

    def shown_to_plugins(self) -> AbstractContextManager[None]:
        return showing_signals(self._feed)

    def busy_until(self, now: int, idle_since: int, waiting: Sequence[SpecInfo]) -> int:
        """Keep an idle cluster going while a policy may be waiting for another value."""
        change = self._feed.next_change
        if change is None:
            return 0
        nodes = NodeView(self._cluster.scheduler.cache.table)
        for info in waiting:
            enough = [nodes.room_for((name,), empty=True)[0] >= amount for name, amount in info.requests.items()]
            if np.logical_and.reduce(enough).any():
                return change
        return 0

    @classmethod
    def run_facts(cls, setup: Setup, cluster: Cluster, missing: UnknownNames) -> dict[str, Any]:
        if "forecast" not in missing.inputs_read:
            return {}
        options = cls(setup).options
        return {"forecast": {"error": 0 if options is None else options.error}}


FEATURE = ForecastFeature


def _date(trace: Trace, time_us: int) -> datetime | None:
    """Convert a time of the trace to its local date; None if it has no dates."""
    manifest = trace.manifest
    if manifest.epoch_unix_us is None:
        return None
    return local_date(manifest.epoch_unix_us + time_us, manifest.tz)


def _time(trace: Trace, time_us: int) -> str:
    date = _date(trace, time_us)
    return f"{time_us / 1e6:,.0f} s" if date is None else f"{date:%Y-%m-%d %H:%M}"
