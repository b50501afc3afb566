"""The values of the keys ``risk_limits`` and ``limits``."""

from __future__ import annotations

import math
from contextlib import suppress
from typing import Annotated, Any, Literal

from pydantic import AfterValidator, BeforeValidator


def _number(written: Any) -> float:
    """Return a finite number, or NaN for anything else."""
    with suppress(TypeError, ValueError):
        if not isinstance(written, bool) and math.isfinite(float(written)):
            return float(written)
    return math.nan


def _tolerance(written: Any) -> Any:
    size = written.removesuffix("%") if isinstance(written, str) else written
    if written is not None and not _number(size) >= 0:
        raise ValueError(
            f"expected a percentage such as 20%, a number from 0 in the metric's unit, or null, not {written!r}"
        )
    return written


def _bound(written: Any) -> Any:
    if written == "baseline":
        return written
    if isinstance(written, str) or math.isnan(_number(written)):
        advice = "`risk_limits` takes a percentage of the baseline, or null"
        raise ValueError(f"expected a number in the metric's unit, or `baseline`, not {written!r}; {advice}")
    return written


def _limited_metric(name: str) -> str:
    if name == "work_in_period":
        raise ValueError("this limit no longer exists, since nodes count whenever they run: delete the key")
    return name


_Tolerance = Annotated[float | str | None, BeforeValidator(_tolerance)]
Tolerances = dict[Annotated[str, AfterValidator(_limited_metric)], _Tolerance]
Bounds = dict[str, Annotated[float | Literal["baseline"], BeforeValidator(_bound)]]
