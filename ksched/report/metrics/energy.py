"""Energy, its price and its carbon, from the load of nodes over time, where the experiment has the key ``energy``."""

from __future__ import annotations

import math
from collections.abc import Sequence
from typing import Any

import numpy as np
import numpy.typing as npt
import pandas as pd

from ksched.common.documents import Document, validated
from ksched.common.power import EnergyOptions, NodePower
from ksched.common.power.options import HOURS
from ksched.report.data.occupancy import has_served_usage, node_intervals, usage_intervals
from ksched.report.data.results import RunTables, once_a_run
from ksched.report.metrics.needs import TIMED, UNTIMED, Need, energy_need
from ksched.report.metrics.registry import metric
from ksched.units import US_PER_HOUR

Floats = npt.NDArray[np.floating[Any]]
_MILLI = 1000
"""Tables have cores and GPUs in thousandths."""
_MODEL = Need(
    "a power model",
    "write `energy: true` in the experiment",
    lambda setting: setting.experiment.get("energy") not in (None, False),
)


def energy_options(run: RunTables) -> EnergyOptions | None:
    """Return the experiment's key ``energy``; None where it has none."""
    written = run.run.experiment.get("energy")
    if written is None or written is False:
        return None
    return validated(EnergyOptions, Document(written, "experiment.yaml: energy"))


def kilowatt_hours(run: RunTables, options: EnergyOptions, rate: float | Sequence[float] = 1.0) -> float:
    """Integrate the power of all nodes over the run or its window, weighting each hour by its ``rate``."""
    edges, paid = _paid_hours(run.run.t_end_us, rate)
    found = _intervals(run.replay)
    if run.run.is_window_of_replay:
        found = found[(found["end"] > run.interval_us[0]) & (found["begin"] < run.interval_us[1])]
    watts = np.where(found["down"], 0.0, _watts(found, options))
    hours = sum(
        np.interp(found["end"].clip(*period), edges, paid) - np.interp(found["begin"].clip(*period), edges, paid)
        for period in (run.periods_us if run.run.is_window_of_replay else [(0, run.run.t_end_us)])
    )
    return float((watts * hours).sum()) * options.overhead / 1000


def final_watts(run: RunTables, options: EnergyOptions) -> float:
    """Return the power of all nodes at the end of the run."""
    nodes = run.nodes[run.nodes["t_remove_us"].isna()]
    held = nodes.rename(columns={"final_cpu_milli": "cpu", "final_gpu_milli": "gpu", "final_pods": "pods"})
    if has_served_usage(run):
        used = run.run.table("node_load").groupby("node")["cpu_milli"].last()
        held = held.assign(cpu=used.reindex(pd.Index(held["node"]), fill_value=0).to_numpy(dtype=np.int64))
    return float(_watts(held, options).sum()) * options.overhead


def _paid_hours(end_us: int, rate: float | Sequence[float]) -> tuple[Floats, Floats]:
    """Return times and the rate-weighted hours up to each, for linear interpolation."""
    hours = max(1, -(-end_us // US_PER_HOUR))
    by_hour = np.broadcast_to(np.asarray(rate, dtype=np.float64), (HOURS,) if np.ndim(rate) else ())
    each = np.resize(by_hour, hours)
    return np.arange(hours + 1) * float(US_PER_HOUR), np.concatenate([[0.0], np.cumsum(each)])


@once_a_run
def _intervals(run: RunTables) -> pd.DataFrame:
    """Return the intervals of constant load, each with its node's hardware. The load of GPUs is their allocation."""
    intervals = pd.DataFrame(usage_intervals(run) if has_served_usage(run) else node_intervals(run))
    hardware = run.nodes[["node", "cpu_milli", "gpu_count", "gpu_model"]].take(intervals["row"].to_numpy())
    return hardware.reset_index(drop=True).join(intervals.assign(end=intervals["end"].clip(upper=run.run.t_end_us)))


def _watts(held: pd.DataFrame, options: EnergyOptions) -> Floats:
    """Compute the power of each row's node at its load."""
    watts = NodePower(options).watts(
        held["node"].to_numpy(dtype="object"),
        held["cpu"].to_numpy() / _MILLI,
        held["cpu_milli"].to_numpy() / _MILLI,
        held["gpu_model"].astype("object").fillna("").to_numpy(dtype="object"),
        held["gpu"].to_numpy() / _MILLI,
        held["gpu_count"].to_numpy(),
    )
    return np.where(held["pods"].to_numpy() > 0, watts, 0.0) if options.switch_off_empty else watts


@metric("energy", title="Energy", unit="kWh", better="lower", covers="total", needs=(_MODEL, TIMED))
def energy(run: RunTables) -> float:
    """Energy of all nodes over the run, from published power curves. CPU load is the served usage where `usage` is
    replayed, and otherwise the requests. Requires the key `energy` and a timed replay."""
    options = energy_options(run)
    return kilowatt_hours(run, options) if options and run.run.pending_time_meaningful else math.nan


@metric(
    "energy_price",
    title="Price of energy",
    unit="money",
    better="lower",
    covers="total",
    term="energy cost",
    needs=(_MODEL, TIMED, energy_need("price", "0.2")),
)
def energy_price(run: RunTables) -> float:
    """Energy cost at the experiment's price per kWh."""
    options = energy_options(run)
    if options is None or options.price is None or not run.run.pending_time_meaningful:
        return math.nan
    return kilowatt_hours(run, options, options.price)


@metric(
    "carbon",
    title="Carbon",
    unit="kg",
    better="lower",
    covers="total",
    term="carbon emissions",
    needs=(_MODEL, TIMED, energy_need("carbon", "300")),
)
def carbon(run: RunTables) -> float:
    """CO2 emissions at the experiment's carbon intensity."""
    options = energy_options(run)
    if options is None or options.carbon is None or not run.run.pending_time_meaningful:
        return math.nan
    return kilowatt_hours(run, options, options.carbon) / 1000


@metric(
    "power_final", title="Power at the end", unit="W", better="lower", term="final power draw", needs=(_MODEL, UNTIMED)
)
def power_final(run: RunTables) -> float:
    """Power draw of all nodes at the end of a replay without times, with the same load as `energy`."""
    options = energy_options(run)
    return final_watts(run, options) if options and not run.run.pending_time_meaningful else math.nan


ENERGY = (energy, energy_price, carbon, power_final)
