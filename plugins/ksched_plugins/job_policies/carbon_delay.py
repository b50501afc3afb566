"""CarbonDelay: shift jobs to the hours with the cleanest electricity."""

from __future__ import annotations

from typing import NamedTuple

import numpy as np
from pydantic import Field, NonNegativeFloat

from ksched.common.shell import quoted
from ksched.common.signals import CARBON, PRICE, daily_series
from ksched.errors import PluginError
from ksched.framework import JobPlan, JobTable
from ksched.tables import NodeView
from ksched.tables.arrays import FloatArray
from ksched.tables.signals import shown_signals
from ksched_plugins.plugin_args import PluginArgs

_HOUR_S = 3600
_US_PER_S = 1e6
_HOURS_PER_DAY = 24
_USUAL_DELAY_S = 8 * _HOUR_S
_PRECISION_S = 1e-3


class CarbonDelayArgs(PluginArgs):
    """The forecast, and how flexible jobs are."""

    signal: str | None = Field(None, description="the signal to keep low; default: `carbon`, or else `price`")
    intensity: tuple[NonNegativeFloat, ...] | None = Field(
        None,
        min_length=1,
        description="g CO2 per kWh in each step from time 0, repeated, in place of the signal; 24 hourly values begin "
        "at midnight if the trace has dates",
    )
    step_seconds: float = Field(3600, ge=1, description="the length of a step of `intensity`")
    max_delay_seconds: float | None = Field(
        None,
        ge=0,
        le=366 * 86400,
        description="the longest that a job is held; default: 8 hours, or under a signal until its deadline",
    )
    interrupts: bool = Field(False, description="suspend a job between the cleanest steps, instead of only delaying it")


class _Curve(NamedTuple):
    """A step function: ``values[i]`` holds from ``times_s[i]`` to ``times_s[i + 1]``. It begins now."""

    times_s: FloatArray
    values: FloatArray


class _Turn(NamedTuple):
    """A job runs from ``start_s`` until ``stop_s``, when it is planned again."""

    start_s: float
    stop_s: float = np.inf


class CarbonDelay:
    """Holds each job until the start that gives its estimated run the lowest carbon intensity, within its deadline.

    It needs a signal, `energy.carbon` or the argument `intensity`. Of a forecast, it reads the mean over the nodes that
    the job fits. It combines with any queue policy and any score.

    Source: Wiesner et al., Let's Wait Awhile, Middleware 2021
    Claimed: lower emissions from jobs that can wait for some hours
    """

    name = "CarbonDelay"
    Args = CarbonDelayArgs
    job_stage = "admit"
    cluster_wide_state = False
    _energy_options = (CARBON, PRICE)

    def __init__(self, args: CarbonDelayArgs) -> None:
        self._args = args

    def plan_jobs(self, plan: JobPlan, jobs: JobTable, nodes: NodeView) -> None:
        signal = self._choose_signal(plan, nodes.signals)
        start_s = plan.memory("start", np.nan)
        stop_s = plan.memory("stop", -np.inf)
        for row in np.flatnonzero(stop_s <= plan.now_s).tolist():
            start_s[row], stop_s[row] = self._next_turn(plan, jobs, row, nodes, signal)
        held = start_s > plan.now_s
        reason = "waiting for a lower carbon intensity"
        if self._args.interrupts:
            plan.suspend(held & jobs.running, reason)
        plan.hold(held, reason)
        plan.wake_at(np.where(held, start_s, stop_s).min(initial=np.inf))

    def _choose_signal(self, plan: JobPlan, signals: frozenset[str]) -> str | None:
        """Return the signal to plan by, or None for a repeated curve. Warn if other data will judge the plan."""
        args = self._args
        signal = args.signal or CARBON
        if args.signal is None and CARBON not in signals and PRICE in signals:
            signal = PRICE
        if args.intensity is not None:
            written = getattr(shown_signals().energy, signal) if signal in (CARBON, PRICE) else None
            if signal in signals and (args.intensity, args.step_seconds) != (written, _HOUR_S):
                plan.warn(f"it plans by its argument intensity; remove that to plan by the input's {signal}")
            return None
        if not signals:
            shown_signals().refuse(signal)
        if args.signal is None and signal not in signals:
            hint = f"to plan by another signal, give --arg signal={quoted(min(signals))}"
            raise PluginError("the input has neither a carbon intensity nor a price", hint=hint)
        return signal

    def _next_turn(self, plan: JobPlan, jobs: JobTable, row: int, nodes: NodeView, signal: str | None) -> _Turn:
        now_s = plan.now_s
        args = self._args
        is_known = np.isfinite(jobs.estimate_s[row])
        run_s = _on_slowest_node(plan, row, jobs.estimate_s[row]) if is_known else args.step_seconds
        deadline_s = jobs.gather("deadline_s")[row]  # optional: jobs.deadline_s would warn of a trace without any
        delay_s = args.max_delay_seconds
        if delay_s is None:
            delay_s = np.inf if signal and np.isfinite(deadline_s) else _USUAL_DELAY_S
        end_s = min(jobs.submit_s[row] + delay_s + run_s, deadline_s)
        if args.interrupts and is_known:
            left_s = jobs.left_s[row]
            if jobs.running[row]:  # it must still end in time if it is suspended now
                left_s += plan.jobs.suspend_overhead_s
            run_s = _on_slowest_node(plan, row, left_s)
        if end_s - run_s <= now_s or not len(nodes):
            return _Turn(now_s)

        if signal:
            fits = plan.room(row, empty=True) > 0
            usable = nodes.subset(fits) if fits.any() else nodes  # an autoscaler may yet add a larger one
            forecast = usable.forecast(signal, end_s - now_s)
            curve = _Curve(forecast.times_s, forecast.mean)
        else:
            curve = self._repeated_curve(now_s, end_s)
        if curve.times_s[-1] - run_s <= now_s:  # the signal ends too soon to compare starts
            return _Turn(now_s)
        return _cleanest_steps(curve, run_s) if args.interrupts and is_known else _Turn(_cleanest_start(curve, run_s))

    def _repeated_curve(self, now_s: float, end_s: float) -> _Curve:
        step_s = self._args.step_seconds
        by_step = self._args.intensity
        assert by_step is not None
        if len(by_step) == _HOURS_PER_DAY and step_s == _HOUR_S:
            days = daily_series(by_step, shown_signals().start, round(now_s * _US_PER_S), round(end_s * _US_PER_S))
            return _Curve(np.concatenate([[now_s], days.times_us[1:] / _US_PER_S, [end_s]]), days.values)
        values = np.array(by_step, dtype=np.float64)
        steps = np.arange(now_s // step_s, np.ceil(end_s / step_s) + 1)
        return _Curve(np.clip(steps * step_s, now_s, end_s), values[steps[:-1].astype(int) % len(values)])


def _on_slowest_node(plan: JobPlan, row: int, work_s: float) -> float:
    """Return how long a job's work may take. Its deadline has to hold whichever node the scores choose."""
    if not plan.jobs.has_speeds:
        return work_s
    times_s = plan.jobs.time_for(row, work_s)
    times_s = times_s[np.isfinite(times_s) & (plan.room(row, empty=True) > 0)]
    return float(times_s.max()) if len(times_s) else work_s


def _cleanest_start(curve: _Curve, run_s: float) -> float:
    """Compare the starts at which the run begins or ends with a step: the optimum is among them."""
    times_s = curve.times_s
    starts = np.sort(np.concatenate([times_s, times_s - run_s])).clip(times_s[0], times_s[-1] - run_s)
    integral = np.append(0, np.cumsum(curve.values * np.diff(times_s))) / _HOUR_S
    totals = np.interp(starts + run_s, times_s, integral) - np.interp(starts, times_s, integral)
    return float(starts[totals.round(6).argmin()])


def _cleanest_steps(curve: _Curve, run_s: float) -> _Turn:
    """Fill the cleanest steps with the run, and return the first stretch of them."""
    lengths_s = np.diff(curve.times_s)
    order = np.argsort(curve.values, kind="stable")
    used_s = np.empty(len(order))
    used_s[order] = np.clip(run_s - (np.cumsum(lengths_s[order]) - lengths_s[order]), 0, lengths_s[order])
    is_used = np.append(used_s > _PRECISION_S, False)
    if not is_used.any():
        return _Turn(curve.times_s[0])

    first = last = int(is_used.argmax())
    start_s = curve.times_s[first]
    if is_used[first + 1]:  # a step that is used only in part joins the next one
        start_s = curve.times_s[first + 1] - used_s[first]
    while is_used[last + 1]:
        last += 1
    if not is_used[last + 1 :].any():  # a job that takes longer than expected is not interrupted again
        return _Turn(start_s)
    return _Turn(start_s, start_s + used_s[first : last + 1].sum())
