"""The power that the nodes of a run draw, and what a kilowatt-hour costs on each."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import NamedTuple

import numpy as np
import numpy.typing as npt
import pandas as pd

from ksched.common.documents import Document, validated
from ksched.common.power import EnergyOptions, NodePower, RatedPower
from ksched.common.signals import Series, constant_series, daily_series, local_date, signals_of
from ksched.errors import InputError
from ksched.report.data.job_power import split_load
from ksched.report.data.measured_time import measured_time, without_lasting_tail
from ksched.report.data.occupancy import has_served_usage, node_intervals, split_intervals, usage_intervals
from ksched.report.data.results import Run, RunTables, once_a_run

Floats = npt.NDArray[np.float64]
_MILLI = 1000
"""Tables have cores and GPUs in thousandths."""
_UNKNOWN: dict[str, float | str] = {
    "idle_watts": np.nan,
    "max_watts": np.nan,
    "pue": 1.0,
    "carbon_key": "",
    "price_key": "",
}


class Rate(NamedTuple):
    """What a kilowatt-hour counts for: a series by key, and the column of ``node_power`` that has each node's key."""

    series: Mapping[str, Series]
    column: str = ""

    def groups(self, rows: pd.DataFrame) -> Iterator[tuple[Series, npt.NDArray[np.intp]]]:
        """Yield each series with the positions of its nodes among some rows."""
        if not self.column:
            yield self.series[""], np.arange(len(rows))
            return
        for key, positions in rows.groupby(self.column).indices.items():
            yield self.series[str(key)], np.asarray(positions)


def constant_rate(value: float) -> Rate:
    """Return the rate that is the same everywhere and always."""
    return Rate({"": constant_series(value)})


def energy_options(run: RunTables) -> EnergyOptions | None:
    """Return the experiment's key ``energy``, or its defaults if the input has watts or signals; otherwise None."""
    written = run.run.experiment.get("energy")
    if written is None and "node_power" in run.run.counts:
        return EnergyOptions()
    if written is None or written is False:
        return None
    return validated(EnergyOptions, Document(written, "experiment.yaml: energy"))


def takes_time(run: Run) -> bool:
    """Return whether a run has an energy. Pods that arrive at once and never end only have a power."""
    return run.pending_time_meaningful and run.t_end_us > 0 and not run.facts.get("is_packing")


def rate_of(run: RunTables, options: EnergyOptions, name: str) -> Rate | None:
    """Return the rate ``carbon`` or ``price``: the option, or else the signal; None if there is neither."""
    written = getattr(options, name)
    if isinstance(written, tuple):
        return _hourly_rate(run, written)
    if written is not None:
        return constant_rate(written)
    return signal_rates(run.replay).get(name)


def _hourly_rate(run: RunTables, by_hour: tuple[float, ...]) -> Rate:
    """Repeat the values of the hours of a day. A trace without dates begins at midnight."""
    start = run.run.facts.get("start") or {"unix_us": 0, "tz": "UTC"}
    end_us = int(measured_time(run).planned.max(initial=run.run.t_end_us))
    return Rate({"": daily_series(by_hour, local_date(start["unix_us"], start["tz"]), 0, end_us)})


@once_a_run
def signal_rates(replay: RunTables) -> dict[str, Rate]:
    """Return the signals by name."""
    run = replay.run
    if "signals" not in run.counts:
        return {}
    return {name: Rate(signal.series, f"{name}_key") for name, signal in signals_of(run.arrow("signals")).items()}


def hardware(run: RunTables) -> pd.DataFrame:
    """Return the table ``nodes`` with the columns of ``node_power``."""
    nodes = run.nodes.reset_index(drop=True)
    rated = run.optional("node_power")
    if rated is None:
        return nodes.assign(**_UNKNOWN)
    rows = rated.set_index("node").reindex(pd.Index(nodes["node"]))
    return nodes.assign(**{name: rows[name].fillna(unknown).to_numpy() for name, unknown in _UNKNOWN.items()})


@once_a_run
def load_intervals(replay: RunTables) -> pd.DataFrame:
    """Return the intervals of constant load, each with its node's hardware. The load of GPUs is their allocation."""
    steps = modelled_watts(replay)
    intervals = usage_intervals(replay) if steps is None and has_served_usage(replay) else node_intervals(replay)
    if steps is not None:
        intervals, rows = split_intervals(replay, intervals, steps)
        intervals |= {"watts": steps["watts"].to_numpy()[rows], "watts_if_idle": steps["idle_watts"].to_numpy()[rows]}
    intervals = without_lasting_tail(replay, intervals)
    nodes = hardware(replay)[["node", "cpu_milli", "gpu_count", "gpu_model", *_UNKNOWN]]
    return nodes.take(intervals["row"]).reset_index(drop=True).join(pd.DataFrame(intervals))


def modelled_watts(run: RunTables) -> pd.DataFrame | None:
    """Return the table ``node_watts``; None if the power follows from the built-in curves."""
    if "node_watts" in run.run.counts:
        return run.run.table("node_watts")
    options = energy_options(run)
    if options is not None and options.model is not None:
        raise InputError("the runs were made without this model", where="energy.model", hint="run the experiment again")
    return None


def drawn_watts(held: pd.DataFrame, options: EnergyOptions, *, above_idle: bool = False) -> Floats:
    """Compute the power of each row's node at its load, with its PUE. ``above_idle`` leaves only that of its pods."""
    if "watts" in held:
        watts = held["watts"].to_numpy()
        if above_idle:
            watts = watts - held["watts_if_idle"].to_numpy()
    else:
        watts = _by_curves(held, options, above_idle=above_idle)
    if options.switch_off_empty:
        watts = np.where(held["workload_pods"].to_numpy() > 0, watts, 0.0)
    if "down" in held:
        watts = np.where(held["down"], 0.0, watts)
    return np.asarray(watts * (options.overhead or held["pue"].to_numpy(dtype=np.float64)))


def _by_curves(held: pd.DataFrame, options: EnergyOptions, *, above_idle: bool) -> Floats:
    power = NodePower(options)
    names = held["node"].to_numpy(dtype="object")
    threads = held["cpu_milli"].to_numpy() / _MILLI
    models = held["gpu_model"].astype("object").fillna("").to_numpy(dtype="object")
    devices = held["gpu_count"].to_numpy()
    rated = RatedPower(*(held[name].to_numpy(dtype=np.float64) for name in RatedPower._fields))
    cpu_milli, gpu_milli, job_watts = split_load(held)
    used = cpu_milli / _MILLI
    busy = gpu_milli / _MILLI

    watts = job_watts + power.watts(names, used, threads, models, busy, devices, rated)
    if above_idle:
        watts = watts - power.watts(names, 0 * used, threads, models, 0 * busy, devices, rated)
    return np.asarray(watts)
