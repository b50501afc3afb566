"""The windows of a continuous replay: several cells of the grid that measure parts of one stored run."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING

from ksched.common.times import replay_horizon_us

if TYPE_CHECKING:
    from ksched.report.data.results import Results, Run, RunTables

ALL_WINDOWS = "all"
"""The seed of the windows of a replay taken together, and of a trace beside its draws or separate periods."""
PERIOD = "period"
"""The kind of the windows that have equal lengths, and can give a verdict."""
SEPARATE_WINDOWS = (
    "Each window was replayed separately, without the backlog, time of day and run-time history of the simulated "
    "cluster, and nothing arrived while it drained. Waits can be far too short, and a policy that favours new jobs can "
    "win here although it is worse on the whole trace."
)


def select_window(run: Run) -> Run:
    """Narrow a stored run to the window that its cell's seed selects; return any other run unchanged."""
    windows, seed = run.replicate.get("windows"), run.axes.get("seed", "")
    if not windows:
        return run
    if not seed.isdecimal():  # without plan.json there is one cell
        return pool_windows([select_window(replace(run, axes={"seed": str(n + 1)})) for n in range(len(windows))], run)
    window = {"kind": run.replicate["kind"], "index": int(seed), "continuous": True, **windows[int(seed) - 1]}
    if window.get("includes_drain"):
        window["measure_to_us"] = max(window["measure_to_us"], run.t_end_us + 1)
    return replace(run, seed=int(seed), config={**run.config, "replicate": window})


def pool_windows(windows: Sequence[Run], like: Run | None = None) -> Run:
    """Return the run that measures some windows of one replay together, with the axes of ``like`` or of the first."""
    run = like or replace(windows[0], axes={**windows[0].axes, "seed": ALL_WINDOWS})
    periods: list[tuple[int, int]] = []
    for begin, end in sorted((one.replicate["measure_from_us"], one.replicate["measure_to_us"]) for one in windows):
        periods.append((periods.pop()[0] if periods and periods[-1][1] == begin else begin, end))
    drains = any(one.replicate.get("includes_drain") for one in windows)
    if drains and len(periods) == 1 and periods[0][0] == 0:
        return whole_replay(run)
    kind = windows[0].replicate["kind"]
    pooled = {"kind": kind, "label": "whole replay", "continuous": True, "includes_drain": drains}
    pooled |= {"measure_from_us": periods[0][0], "measure_to_us": periods[-1][1], "periods": periods}
    return replace(run, config={**run.config, "replicate": pooled})


def window_of(run: Run, begin_us: int, end_us: int) -> Run:
    """Return the run that measures the jobs of a replay that arrive between two times."""
    window = {"kind": "window", "continuous": True, "measure_from_us": begin_us, "measure_to_us": end_us}
    return replace(run, config={**run.config, "replicate": window})


def whole_replay(run: Run) -> Run:
    """Return the run that measures all of a window's replay."""
    return replace(run, config={**run.config, "replicate": {}})


def has_horizon(run: RunTables) -> bool:
    """Return whether the experiment ends the run at a set time."""
    return horizon_us(run.run) is not None


def horizon_us(run: Run) -> int | None:
    """Return the time at which the experiment ends the run, if it sets one."""
    return replay_horizon_us(run.config.get("replay") or {})


def method_warnings(results: Results) -> list[str]:
    """Warn if windows were replayed separately, on request or by an earlier release."""
    if not any(run.replicate.get("kind") == "window" and not run.is_window_of_replay for run in results.finished):
        return []
    if _asks_for_separate(results.experiment):
        return [f"{SEPARATE_WINDOWS} Run the experiment again without `separate` to measure that trace."]
    return [f"{SEPARATE_WINDOWS} These results are of an earlier release; run the experiment again."]


def _asks_for_separate(fragment: object) -> bool:
    if not isinstance(fragment, Mapping):
        return False
    replicates = fragment.get("replicates")
    if isinstance(replicates, Mapping) and replicates.get("separate"):
        return True
    return any(map(_asks_for_separate, fragment.values()))
