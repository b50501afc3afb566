"""The annotations of elastic jobs."""

from __future__ import annotations

from collections.abc import Mapping
from functools import lru_cache
from typing import Final, NamedTuple

import numpy as np

SCALING: Final = "ksched.dev/scaling"
"""Annotation: a job's speed at multiples of its submitted size, such as ``2:1.8,4:3``."""
SUBMITTED_SIZE: Final = "ksched.dev/submitted-size"
"""Annotation: the number of pods of an elastic job that may also run with fewer, down to its gang's minimum."""
WORKER_SUFFIX: Final = ".worker"
"""Follows the workload's name in that of an additional pod."""
WORKER_OF: Final = "ksched.dev/worker-of"
"""Annotation of a pod that was added to grow an elastic job: the job's id in the job table."""


class ScalingCurve(NamedTuple):
    """A job's speed at ascending multiples of its submitted size."""

    multiples: tuple[float, ...]
    speeds: tuple[float, ...]

    @staticmethod
    def of(annotations: Mapping[str, str]) -> ScalingCurve | None:
        """Read a pod's curve, if it has one."""
        return _parse(annotations[SCALING]) if SCALING in annotations else None

    def at(self, multiple: float) -> float:
        """Interpolate the speed linearly."""
        return float(np.interp(multiple, self.multiples, self.speeds))


def scaling_annotation(speeds: Mapping[float, float]) -> str:
    """Format speeds by multiple."""
    return ",".join(f"{multiple}:{speed}" for multiple, speed in speeds.items())


@lru_cache(maxsize=256)
def _parse(text: str) -> ScalingCurve:
    points = {0.0: 0.0, 1.0: 1.0} | {float(x): float(y) for x, y in (point.split(":") for point in text.split(","))}
    return ScalingCurve(*zip(*sorted(points.items()), strict=True))
