"""Tell the arrivals of a workload from a stray job long before or after them."""

from __future__ import annotations

import numpy as np
import numpy.typing as npt

_NEGLIGIBLE_WORK = 0.001
"""The share of all run time that the strays at each end may have."""
_LONG_GAP = 0.01
"""The share of the other arrivals' span that has to lie between these and a stray."""


def span_of_work(arrivals_us: npt.ArrayLike, lengths_us: npt.ArrayLike) -> tuple[int, int]:
    """Return the first and the last arrival, without jobs of negligible length that stand apart at either end.

    A job whose length is NaN never ends, and so is never a stray.
    """
    order = np.argsort(arrivals_us, kind="stable")
    times_us = np.asarray(arrivals_us)[order]
    lengths = np.asarray(lengths_us, dtype=np.float64)[order]
    negligible = _NEGLIGIBLE_WORK * np.nansum(lengths)
    # After a NaN, no sum is below the threshold.
    early = int((np.cumsum(lengths) < negligible).sum())
    late = int((np.cumsum(lengths[::-1]) < negligible).sum())
    first = early
    last = len(times_us) - 1 - late
    # One very long job would make all others strays.
    if 2 * (early + late) > len(times_us):
        return int(times_us[0]), int(times_us[-1])

    is_long_gap = np.diff(times_us) > _LONG_GAP * (times_us[last] - times_us[first])
    while first > 0 and not is_long_gap[first - 1]:
        first -= 1
    while last < len(times_us) - 1 and not is_long_gap[last]:
        last += 1
    return int(times_us[first]), int(times_us[last])
