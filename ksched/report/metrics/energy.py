"""Energy, its price and its carbon, from the load of nodes over time."""

from __future__ import annotations

import math
from collections.abc import Callable

import numpy as np
import pandas as pd

from ksched.common.power import EnergyOptions
from ksched.common.signals import CARBON, PRICE, Series
from ksched.report.data import power
from ksched.report.data.measured_time import measured_time
from ksched.report.data.power import Floats, Rate, energy_options, takes_time
from ksched.report.data.results import RunTables
from ksched.report.data.weighed_nodes import kept_from_us, leaving_machines
from ksched.report.metrics.needs import TIMED, Need, Setting, energy_need
from ksched.report.metrics.registry import metric
from ksched.units import US_PER_HOUR


def _is_packing(setting: Setting) -> bool:
    return setting.config["replay"].get("horizon") is None and setting.trace_has("packing")


_MODEL = Need(
    "a power model",
    "give the nodes idle_watts and max_watts, or the jobs power_w, or write `energy: true` in the experiment",
    lambda setting: setting.experiment.get("energy") not in (None, False) or setting.trace_has("power"),
)
_DURATION = Need(
    "pods that run for some time",
    "a packing problem has a power and no energy, so use --metric power_final",
    lambda setting: not _is_packing(setting),
)
_NO_DURATION = Need(
    "a replay without times", "ask for `energy`", lambda setting: setting.mode != "timestamp" or _is_packing(setting)
)
_OF_ENERGY = (_MODEL, _DURATION, TIMED)
_OF_CARBON = (*_OF_ENERGY, energy_need(CARBON, "300"))


def kilowatt_hours(
    run: RunTables, options: EnergyOptions, rate: Rate | None = None, *, above_idle: bool = False
) -> float:
    """Integrate the power of all nodes over the measured time, weighted by a ``rate``."""
    time = measured_time(run)
    if time.is_instant:  # pods that never end have drawn power since they started
        time = time._replace(periods=[(0, run.run.t_end_us)], planned=np.array([[0.0, run.run.t_end_us]]))
    rate = rate or power.constant_rate(1)
    intervals = _lasting(run, power.load_intervals(run.replay))
    intervals = intervals[intervals["end"] > time.periods[0][0]]
    watts = power.drawn_watts(intervals, options, above_idle=above_idle)
    total = _integral(time.within, intervals, watts, rate)

    if time.is_open and not (above_idle or options.switch_off_empty):
        # No policy can save this power, so it counts for the planned time instead.
        kept = _of_kept_nodes(run, intervals)
        idle_watts = power.drawn_watts(kept, options) - power.drawn_watts(kept, options, above_idle=True)
        total += _integral(time.within_plan, kept, idle_watts, rate) - _integral(time.within, kept, idle_watts, rate)
    return total / US_PER_HOUR / 1000


def _lasting(run: RunTables, intervals: pd.DataFrame) -> pd.DataFrame:
    """Let the final state of each node hold for the rest of the measured time."""
    stays = (intervals["end"] > run.run.t_end_us) & ~intervals["node"].isin(leaving_machines(run.replay))
    return intervals.assign(end=np.where(stays, np.inf, intervals["end"]))


def _of_kept_nodes(run: RunTables, intervals: pd.DataFrame) -> pd.DataFrame:
    """Select the intervals of the fixed nodes, and those in which a machine is a part of its group's minimum."""
    costs = run.replay.optional("node_costs")
    if costs is None:
        return intervals
    by_machine = dict(zip(costs["node"], kept_from_us(run.replay, costs), strict=True))
    since_us = intervals["node"].map(by_machine).astype("float64").fillna(0)
    kept = intervals.assign(begin=np.maximum(intervals["begin"], since_us))
    return kept[kept["begin"] < kept["end"]]


def _integral(
    within: Callable[[Floats, Floats, Series], Floats], intervals: pd.DataFrame, watts: Floats, rate: Rate
) -> float:
    begins_us = intervals["begin"].to_numpy()
    ends_us = intervals["end"].to_numpy()
    total = 0.0
    for series, rows in rate.groups(intervals):
        total += float(watts[rows] @ within(begins_us[rows], ends_us[rows], series))
    return total


def final_watts(run: RunTables, options: EnergyOptions) -> float:
    """Return the power of all nodes at the end of the run."""
    intervals = power.load_intervals(run.replay)
    return float(power.drawn_watts(intervals[intervals["end"] > run.run.t_end_us], options).sum())


def _total(run: RunTables, signal: str = "", *, above_idle: bool = False) -> float:
    """Return the kilowatt-hours, weighted by a ``signal`` if one is named; NaN if the run has none."""
    options = energy_options(run)
    if options is None or not takes_time(run.run):
        return math.nan
    rate = power.rate_of(run, options, signal) if signal else None
    if signal and rate is None:
        return math.nan
    return kilowatt_hours(run, options, rate, above_idle=above_idle)


@metric("energy", title="Energy", unit="kWh", better="lower", covers="total", needs=_OF_ENERGY)
def energy(run: RunTables) -> float:
    """Energy of the nodes while they have pods, from their watts, published curves or `energy.model`. Under
    `switch_off_empty: false`, idle power counts for the stated or planned time.
    CPU load is the served usage where `usage` is replayed, and otherwise the requests. A job with its own `power` adds
    that to the idle power instead."""
    return _total(run)


@metric(
    "job_energy",
    title="Energy of jobs",
    unit="kWh",
    better="lower",
    covers="total",
    term="job energy",
    needs=_OF_ENERGY,
)
def job_energy(run: RunTables) -> float:
    """The part of `energy` that the nodes draw above their idle power."""
    return _total(run, above_idle=True)


@metric(
    "energy_price",
    title="Price of energy",
    unit="money",
    better="lower",
    covers="total",
    term="energy cost",
    needs=(*_OF_ENERGY, energy_need(PRICE, "0.2")),
)
def energy_price(run: RunTables) -> float:
    """Cost of `energy`, at the price per kWh of each node and time."""
    return _total(run, PRICE)


@metric("carbon", title="Carbon", unit="kg", better="lower", covers="total", term="carbon emissions", needs=_OF_CARBON)
def carbon(run: RunTables) -> float:
    """CO2 emissions of `energy`, at the carbon intensity of each node and time."""
    return _total(run, CARBON) / 1000


@metric(
    "job_carbon",
    title="Carbon of jobs",
    unit="kg",
    better="lower",
    covers="total",
    term="job emissions",
    needs=_OF_CARBON,
)
def job_carbon(run: RunTables) -> float:
    """CO2 emissions of `job_energy`. Idle power does not dilute a saving in them."""
    return _total(run, CARBON, above_idle=True) / 1000


@metric(
    "power_final",
    title="Power at the end",
    unit="W",
    better="lower",
    term="final power draw",
    needs=(_MODEL, _NO_DURATION),
)
def power_final(run: RunTables) -> float:
    """Power draw of all nodes at the end of a packing problem or another replay without times."""
    options = energy_options(run)
    return final_watts(run, options) if options and not takes_time(run.run) else math.nan


_TOTALS = (energy, job_energy, energy_price, carbon, job_carbon)
ENERGY = (*_TOTALS, power_final)
WITH_IDLE_POWER = tuple(one.name for one in (energy, energy_price, carbon, power_final))
