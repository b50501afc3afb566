"""Draw power over time, against the carbon intensity or the price of electricity if that changes."""

from __future__ import annotations

import math

import numpy as np
import pandas as pd

from ksched.common.power import EnergyOptions
from ksched.common.signals import CARBON, PRICE
from ksched.report.analysis.comparison import Comparison
from ksched.report.charts.figure import Figure, Spec
from ksched.report.charts.spec import Quantity, chart, mark, number, policy_styles, time_axis, tooltip
from ksched.report.data import power
from ksched.report.data.occupancy import integral
from ksched.report.data.power import Floats, Rate
from ksched.report.data.results import RunTables
from ksched.units import US_PER_HOUR

_TITLES = {CARBON: ("carbon intensity", "g/kWh"), PRICE: ("price", "per kWh")}
_MAX_SPAN_US = 14 * 24 * US_PER_HOUR
"""In a longer chart, the hours of a day cannot be told apart."""
_MAX_POINTS = 340
_STEPS_S = (1, 5, 15, 60, 300, 900, 1800, 3600)
_SHADE = "#b8a07e"


def power_over_time(comparison: Comparison, workload: str, options: EnergyOptions) -> list[Figure]:
    """Draw the trace itself, or else its first replicate: as ``intensity`` with a signal, and else as ``power``."""
    runs = {policy: own[0] for policy, own in comparison.runs[workload].items() if own}
    replays = {policy: comparison.tables(run).replay for policy, run in runs.items()}
    first = next(iter(replays.values()))
    if not power.takes_time(first.run):
        return []
    metric = comparison.answer.column.metric
    signal = _changing_signal(first, options, metric)
    # Idle power is a part of the energy, but no policy can shift it in time.
    above_idle = metric in ("job_energy", "job_carbon") or (signal is not None and metric != "energy")
    end_us = max(run.t_end_us for run in runs.values())
    edges_us = _edges_us(end_us)
    loads = {policy: _kilowatts(replay, options, edges_us, above_idle) for policy, replay in replays.items()}
    caption = "Lines: power above idle." if above_idle else "Lines: power of all nodes."
    if edges_us[-1] < end_us:
        caption += f" Only the first {_MAX_SPAN_US // (24 * US_PER_HOUR)} days are shown."
    load = Quantity("load", "Power of the jobs" if above_idle else "Power", "kW")
    if signal is None:
        return [Figure("power", "Power over time", caption, _spec(comparison, edges_us, loads, load))]

    name, rate = signal
    noun, unit = _TITLES[name]
    shaded = (f"{noun.capitalize()} ({unit})", _mean_rate(first, rate, edges_us))
    caption += f" Shaded: {noun}"
    caption += ", as the mean over the nodes." if len(rate.series) > 1 else "."
    spec = _spec(comparison, edges_us, loads, load, shaded)
    return [Figure("intensity", f"Load and {noun} over time", caption, spec)]


def _changing_signal(replay: RunTables, options: EnergyOptions, metric: str) -> tuple[str, Rate] | None:
    """Find a signal that changes with time, preferring that of the primary ``metric``."""
    for name in (PRICE, CARBON) if metric == "energy_price" else (CARBON, PRICE):
        rate = power.rate_of(replay, options, name)
        if rate is not None and any(len(series.values) > 1 for series in rate.series.values()):
            return name, rate
    return None


def _edges_us(end_us: int) -> Floats:
    span_us = min(end_us, _MAX_SPAN_US)
    step_us = next(step_s * 1e6 for step_s in _STEPS_S if span_us <= _MAX_POINTS * step_s * 1e6)
    return np.asarray(np.minimum(np.arange(math.ceil(span_us / step_us) + 1) * step_us, span_us))


def _kilowatts(replay: RunTables, options: EnergyOptions, edges_us: Floats, above_idle: bool) -> Floats:
    intervals = power.load_intervals(replay)
    intervals = intervals[intervals["begin"] < edges_us[-1]]
    watts = power.drawn_watts(intervals, options, above_idle=above_idle)
    begins_us, ends_us = (intervals[name].to_numpy(dtype=np.float64) for name in ("begin", "end"))
    return np.asarray(np.diff(integral(begins_us, ends_us, watts, edges_us)) / np.diff(edges_us) / 1000).clip(min=0)


def _mean_rate(replay: RunTables, rate: Rate, edges_us: Floats) -> Floats:
    nodes = power.hardware(replay)
    total = np.zeros(len(edges_us) - 1)
    for series, rows in rate.groups(nodes):
        total += len(rows) * series.integral(edges_us[:-1], edges_us[1:])
    return np.asarray(total / np.diff(edges_us) / len(nodes))


def _spec(
    comparison: Comparison,
    edges_us: Floats,
    loads: dict[str, Floats],
    load: Quantity,
    shaded: tuple[str, Floats] | None = None,
) -> Spec:
    """Draw each policy's kilowatts, in front of a signal with its title."""
    time = time_axis(float(edges_us[-1]) / 1e6)

    def steps(policy: str, column: str, values: Floats) -> pd.DataFrame:
        times = edges_us / 1e6 / time.factor
        return pd.DataFrame({"policy": policy, "x": times, column: np.append(values, values[-1])})

    lines = pd.concat([steps(policy, "load", kilowatts) for policy, kilowatts in loads.items()])
    x = time.channel(scale={"nice": False}, axis={"grid": False, "tickCount": 7})
    load_axis = load.channel(axis={"orient": "left", "tickCount": 5})
    line = {"interpolate": "step-after", "strokeWidth": 1.6}
    details = tooltip("policy", time, load)
    styles = policy_styles(comparison, lines)
    curves = mark("line", line, where="datum.policy", x=x, y=load_axis, tooltip=details, **styles)
    if shaded is None:
        return chart(lines, [curves], 200)

    title, rates = shaded
    frame = pd.concat([lines, steps("", "rate", rates)], ignore_index=True).fillna(0)
    rate_axis = number("rate", title, axis={"orient": "right", "grid": False, "tickCount": 5})
    shade = {"interpolate": "step-after", "color": _SHADE, "opacity": 0.3}
    area = mark("area", shade, where="!datum.policy", x=x, y=rate_axis)
    return chart(frame, [area, curves], 200) | {"width": 750, "resolve": {"scale": {"y": "independent"}}}
