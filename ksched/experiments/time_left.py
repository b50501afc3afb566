"""Estimate the time that a sweep still needs, from the runs that it has finished.

One policy may be thirty times slower than another, and a run may slow down at any point. So the only basis for a run's
duration is a finished run of the same *variant*: one that differs from it in nothing but the seed.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Hashable
from dataclasses import dataclass
from typing import NamedTuple

from ksched.runs.run_spec import RunOutcome

_MAX_OVERRUN = 1.5
"""A run that has taken this multiple of its expected time may take any."""


class Estimate(NamedTuple):
    """The ``seconds`` needed by those unfinished ``runs`` for which there is a basis."""

    seconds: float
    runs: int


@dataclass(slots=True)
class _Variant:
    computed_size: float = 0.0
    computed_s: float = 0.0
    unfinished_size: float = 0.0
    unfinished_runs: int = 0

    def duration_s(self, size: float) -> float:
        return self.computed_s * size / self.computed_size


class TimeLeft:
    """Follows the runs of a sweep. Times are seconds on one clock."""

    def __init__(self, now: float) -> None:
        self._began = now
        self._variants: defaultdict[Hashable, _Variant] = defaultdict(_Variant)
        self._unfinished: dict[str, tuple[_Variant, float]] = {}
        self._starts: dict[str, float] = {}
        self._ended_s = 0.0
        """The sum of the durations of the runs that have ended."""

    def plan(self, run_id: str, variant_key: Hashable, size: float) -> None:
        """Expect a run, whose ``size`` is relative to others of its variant."""
        variant = self._variants[variant_key]
        variant.unfinished_size += size
        variant.unfinished_runs += 1
        self._unfinished[run_id] = (variant, size)

    def running(self, run_id: str, now: float) -> None:
        """Note that a run is under way."""
        if run_id in self._unfinished:  # on Dask, a report may arrive after the result
            self._starts.setdefault(run_id, now)

    def finished(self, outcome: RunOutcome) -> None:
        """Note that a run has ended. One that failed or was kept says nothing about the others."""
        self._starts.pop(outcome.run_id, None)
        if outcome.run_id not in self._unfinished:
            return
        variant, size = self._unfinished.pop(outcome.run_id)
        variant.unfinished_size -= size
        variant.unfinished_runs -= 1
        self._ended_s += outcome.seconds
        if outcome.status == "done" and outcome.seconds:
            variant.computed_size += size
            variant.computed_s += outcome.seconds

    def estimate(self, now: float) -> Estimate | None:
        """Return the time left, or None if no unfinished run has a basis."""
        timed = [variant for variant in self._variants.values() if variant.computed_size]
        work_s = sum(variant.duration_s(variant.unfinished_size) for variant in timed)
        runs = sum(variant.unfinished_runs for variant in timed)
        busy_s = self._ended_s
        longest_s = 0.0
        for run_id, start in self._starts.items():
            variant, size = self._unfinished[run_id]
            elapsed_s = now - start
            busy_s += elapsed_s
            if not variant.computed_size:
                continue
            expected_s = variant.duration_s(size)
            work_s -= min(elapsed_s, expected_s)
            longest_s = max(longest_s, expected_s - elapsed_s)
            if elapsed_s > _MAX_OVERRUN * expected_s:
                runs -= 1
        if not runs:
            return None
        # This ratio accounts for the number of workers, and for the time between their runs.
        wall_per_work = (now - self._began) / busy_s
        return Estimate(max(work_s * wall_per_work, longest_s), runs)
