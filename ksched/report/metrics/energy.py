"""Energy, its price and its carbon, from the load of nodes over time."""

from __future__ import annotations

import math

import numpy as np

from ksched.common.power import EnergyOptions
from ksched.common.signals import CARBON, PRICE
from ksched.report.data import power
from ksched.report.data.occupancy import has_served_usage
from ksched.report.data.power import Rate, energy_options, takes_time
from ksched.report.data.results import RunTables
from ksched.report.metrics.needs import TIMED, Need, Setting, energy_need
from ksched.report.metrics.registry import metric
from ksched.units import US_PER_HOUR


def _is_packing(setting: Setting) -> bool:
    return setting.config["replay"].get("horizon") is None and setting.trace_has("packing")


_MODEL = Need(
    "a power model",
    "give the nodes idle_watts and max_watts, or write `energy: true` in the experiment",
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
    """Integrate the power of all nodes over the run or its window, weighted by a ``rate``."""
    periods = power.energy_periods(run.run)
    intervals = power.load_intervals(run.replay)
    intervals = intervals[(intervals["end"] > periods[0][0]) & (intervals["begin"] < periods[-1][1])]
    watts = power.drawn_watts(intervals, options, above_idle=above_idle)
    begins_us = intervals["begin"].to_numpy()
    ends_us = intervals["end"].to_numpy()
    total = 0.0
    for series, rows in (rate or power.constant_rate(1)).groups(intervals):
        for period in periods:
            weights = series.integral(begins_us[rows].clip(*period), ends_us[rows].clip(*period))
            total += float((watts[rows] * weights).sum())
    return total / US_PER_HOUR / 1000


def final_watts(run: RunTables, options: EnergyOptions) -> float:
    """Return the power of all nodes at the end of the run."""
    nodes = power.hardware(run)
    nodes = nodes[nodes["t_remove_us"].isna()]
    held = nodes.assign(cpu=nodes["final_cpu_milli"], gpu=nodes["final_gpu_milli"], pods=nodes["final_pods"])
    if (steps := power.modelled_watts(run)) is not None:
        last = steps[steps["t_us"] <= run.run.t_end_us].groupby("node", observed=True)["watts"].last()
        held = held.assign(watts=last.reindex(held["node"].tolist()).to_numpy())
    elif has_served_usage(run):
        used = run.run.table("node_load").groupby("node")["cpu_milli"].last()
        held = held.assign(cpu=used.reindex(held["node"].tolist(), fill_value=0).to_numpy(dtype=np.int64))
    return float(power.drawn_watts(held, options).sum())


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
    """Energy of all nodes until the run's last job has ended, from their watts, published curves or `energy.model`.
    CPU load is the served usage where `usage` is replayed, and otherwise the requests."""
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
SUMS_OF_POWER = tuple(one.name for one in _TOTALS)
