"""Energy, its price and its carbon, where the experiment has the key ``energy``."""

from __future__ import annotations

import math

from ksched.report.data.energy import energy_options, final_watts, kilowatt_hours
from ksched.report.data.results import RunTables
from ksched.report.metrics.registry import metric


@metric("energy", title="Energy", unit="kWh", better="lower")
def energy(run: RunTables) -> float:
    """What the nodes draw over the run, by published power curves and what pods request on them; defined where the
    experiment has the key `energy` and the replay has times."""
    options = energy_options(run)
    return kilowatt_hours(run, options) if options and run.run.pending_time_meaningful else math.nan


@metric("energy_price", title="Price of energy", unit="money", better="lower")
def energy_price(run: RunTables) -> float:
    """What that energy costs, at the price per kWh that the experiment names."""
    options = energy_options(run)
    if options is None or options.price is None or not run.run.pending_time_meaningful:
        return math.nan
    return kilowatt_hours(run, options, options.price)


@metric("carbon", title="Carbon", unit="kg", better="lower")
def carbon(run: RunTables) -> float:
    """CO2 emitted for that energy, at the grams per kWh that the experiment names."""
    options = energy_options(run)
    if options is None or options.carbon is None or not run.run.pending_time_meaningful:
        return math.nan
    return kilowatt_hours(run, options, options.carbon) / 1000


@metric("power_final", title="Power at the end", unit="W", better="lower")
def power_final(run: RunTables) -> float:
    """What the nodes draw when the run ends: for replays without times."""
    options = energy_options(run)
    return final_watts(run, options) if options and not run.run.pending_time_meaningful else math.nan


ENERGY = (energy, energy_price, carbon, power_final)
