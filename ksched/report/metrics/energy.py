"""Energy, its price and its carbon, where the experiment has the key ``energy``."""

from __future__ import annotations

import math

from ksched.report.data.energy import energy_options, final_watts, kilowatt_hours
from ksched.report.data.results import RunTables
from ksched.report.metrics.registry import metric


@metric("energy", title="Energy", unit="kWh", better="lower")
def energy(run: RunTables) -> float:
    """Energy of all nodes over the run, from published power curves and pod requests. Requires the key `energy` and a
    timed replay."""
    options = energy_options(run)
    return kilowatt_hours(run, options) if options and run.run.pending_time_meaningful else math.nan


@metric("energy_price", title="Price of energy", unit="money", better="lower")
def energy_price(run: RunTables) -> float:
    """Energy cost at the experiment's price per kWh."""
    options = energy_options(run)
    if options is None or options.price is None or not run.run.pending_time_meaningful:
        return math.nan
    return kilowatt_hours(run, options, options.price)


@metric("carbon", title="Carbon", unit="kg", better="lower")
def carbon(run: RunTables) -> float:
    """CO2 emissions at the experiment's carbon intensity."""
    options = energy_options(run)
    if options is None or options.carbon is None or not run.run.pending_time_meaningful:
        return math.nan
    return kilowatt_hours(run, options, options.carbon) / 1000


@metric("power_final", title="Power at the end", unit="W", better="lower")
def power_final(run: RunTables) -> float:
    """Power draw of all nodes at the end of a replay without times."""
    options = energy_options(run)
    return final_watts(run, options) if options and not run.run.pending_time_meaningful else math.nan


ENERGY = (energy, energy_price, carbon, power_final)
