"""The change between two policies on one recorded trace, with a bootstrap standard error.

Draws resampled from a trace all share its luck, so they are not replicates. The estimate is the trace's own change, and
its error is the root mean square distance of the draws' changes from it. Their standard deviation would be too small
where they fail to reproduce that change, as on short traces. More draws make the error more exact, not smaller.

References: Efron and Tibshirani, "An Introduction to the Bootstrap" (1993), chapters 6 and 10, sections 8.6 and 12.4.
Lahiri, "Resampling Methods for Dependent Data" (2003), chapters 2 and 3.
"""

from __future__ import annotations

import math
from dataclasses import dataclass

import numpy as np
import numpy.typing as npt

from ksched.report.statistics.intervals import CONFIDENCE
from ksched.report.statistics.samples import differences, pairs
from ksched.report.statistics.signed_ranks import TypicalChange

METHOD = "trace bootstrap"
"""The ``method`` of a comparison's rows on a resampled trace."""
PARTS = 7
"""The independent parts that a trace is taken to have. With fewer blocks, the test exceeds its error rate."""
MIN_DRAWS = 6


@dataclass(frozen=True)
class TraceChange(TypicalChange):
    """A trace's own change. ``standard_error`` is that of the log ratio if ``is_relative``, else of the difference."""

    standard_error: float = math.nan
    degrees_of_freedom: int = 0


def trace_change(
    on_trace: tuple[float, float], values: npt.ArrayLike, baseline: npt.ArrayLike, *, relative: bool = True
) -> TraceChange:
    """Estimate the change on a trace, with Student's t interval and test. Draws with a NaN are dropped.

    Args:
        on_trace: The policy's value on the trace itself, and the baseline's.
        values: The policy's value in each draw.
        baseline: The baseline's values.
        relative: Whether to use log ratios. Differences are used anyway unless all values are positive.

    Returns:
        The change. It is undefined with too few draws, or if they miss a difference that the trace has.
    """
    from scipy import special

    x, y = pairs(values, baseline)
    if len(x) < MIN_DRAWS or np.isnan(on_trace).any():
        return TraceChange()
    x = np.append(on_trace[0], x)
    y = np.append(on_trace[1], y)
    changes = differences(x, y)
    relative = relative and bool(min(x.min(), y.min()) > 0)
    if relative:
        changes = np.where(changes == 0, 0.0, np.log(x / y))
    own = float(changes[0])
    drawn = changes[1:]
    if not drawn.any():
        return TraceChange()
    mean_square = float(np.mean((drawn - own) ** 2))
    # Like any plug-in variance, that of the draws is too small by (n - 1) / n.
    error = math.sqrt(mean_square * PARTS / (PARTS - 1))
    freedom = min(PARTS, len(drawn)) - 1
    margin = _critical_t(freedom, 1 - CONFIDENCE) * error
    p = 2 * float(special.stdtr(freedom, -abs(own) / error)) if error else 0.0
    return TraceChange(
        estimate=_displayed(own, relative),
        low=_displayed(own - margin, relative),
        high=_displayed(own + margin, relative),
        is_relative=relative,
        p=p,
        smallest_p=0.0,
        standard_error=error,
        degrees_of_freedom=freedom,
    )


def _critical_t(degrees_of_freedom: int, alpha: float) -> float:
    from scipy import special

    return float(special.stdtrit(degrees_of_freedom, 1 - alpha / 2))


def _displayed(change: float, is_log_ratio: bool) -> float:
    return 100 * math.expm1(change) if is_log_ratio else change
