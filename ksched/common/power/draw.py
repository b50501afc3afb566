"""From load to watts."""

from __future__ import annotations

import re
from dataclasses import dataclass
from fnmatch import fnmatchcase
from functools import lru_cache
from typing import Any, NamedTuple

import numpy as np
import numpy.typing as npt

from ksched.common.power.options import Curve, EnergyOptions, published

Floats = npt.NDArray[np.floating[Any]]
Names = npt.NDArray[Any]
DEFAULT_POWER = "default power"
"""Among the inputs that a policy read, the curve of a node whose power nothing states."""
DEFAULT_ARCHITECTURE = "Cascade Lake"
UNKNOWN_GPU = "G1"
"""Stands for a GPU model without a published figure."""
_AROUND_GPU_MODEL = re.compile(r"\b(nvidia|tesla|sxm\d?|\d+ ?gi?b)\b")
"""The words of a product name, such as ``Tesla-V100-SXM2-16GB``, that the published figures do not depend on."""


@dataclass(frozen=True)
class MachinePower:
    """Machine power without GPUs: ``curve`` from idle to full load, of one thread if ``per_thread``."""

    curve: Curve
    per_thread: bool = False

    def watts(self, used: Floats, threads: Floats) -> Floats:
        """Of machines with so many ``threads``, of which ``used`` are busy."""
        load = np.clip(used / np.maximum(threads, 1e-9), 0, 1)
        drawn = np.interp(load, np.linspace(0, 1, len(self.curve)), self.curve)
        return drawn * threads if self.per_thread else drawn


@dataclass(frozen=True)
class GpuPower:
    """GPU power, interpolated between idle and busy by the share in use."""

    curve: Curve

    def watts(self, used: Floats, devices: Floats) -> Floats:
        """Of so many ``devices``, of which ``used`` (a sum of shares) are busy."""
        return MachinePower(self.curve, per_thread=True).watts(used, devices)


class RatedPower(NamedTuple):
    """What nodes state of themselves, float64[n] each. Watts include the GPUs, and are NaN where unknown."""

    idle_watts: Floats
    max_watts: Floats
    pue: Floats


class NodePower:
    """Node power: by the first pattern that matches its name, else by its own watts, else by the default curve."""

    def __init__(self, options: EnergyOptions) -> None:
        self.options = options
        self._patterns = (*options.machines, "*")
        self._machines = [_machine(found) for found in (*options.machines.values(), DEFAULT_ARCHITECTURE)]
        """By pattern."""
        self._gpu_curves = {model.lower(): curve for model, curve in (published()["gpus"] | options.gpus).items()}

    def watts(
        self,
        nodes: Names,
        used: Floats,
        threads: Floats,
        models: Names,
        busy: Floats,
        devices: Floats,
        rated: RatedPower | None = None,
    ) -> Floats:
        """Compute each node's power before its PUE.

        ``used`` of its ``threads`` are busy, and ``busy`` (a sum of shares) of its GPU ``devices``.
        """
        kinds = np.zeros(len(nodes), dtype=np.intp)
        if self.options.machines:
            kinds = np.array([_first_fitting(self._patterns, name) for name in nodes.tolist()], dtype=np.intp)
        watts = self._by_curves(kinds, used, threads, models, busy, devices)
        if rated is None:
            return watts
        is_rated = ~np.isnan(rated.max_watts) & (kinds == len(self.options.machines))
        if not is_rated.any():
            return watts
        # The published curves only divide the range from idle to full load between the CPUs and the GPUs.
        idle = self._by_curves(kinds, 0 * used, threads, models, 0 * busy, devices)
        full = self._by_curves(kinds, threads, threads, models, devices, devices)
        load = (watts - idle) / np.maximum(full - idle, 1e-9)
        return np.where(is_rated, rated.idle_watts + load * (rated.max_watts - rated.idle_watts), watts)

    def has_pattern(self, node: str) -> bool:
        """Return whether the option ``machines`` gives a node its curve."""
        return _first_fitting(self._patterns, node) < len(self.options.machines)

    def has_default_curve(self, nodes: Names, max_watts: Floats) -> bool:
        """Return whether some node has neither watts of its own nor a pattern."""
        without_watts = nodes[np.isnan(max_watts)]
        if not self.options.machines:
            return len(without_watts) > 0
        return not all(map(self.has_pattern, without_watts.tolist()))

    def _by_curves(
        self, kinds: Names, used: Floats, threads: Floats, models: Names, busy: Floats, devices: Floats
    ) -> Floats:
        watts = np.zeros(len(kinds))
        for kind in np.unique(kinds).tolist():
            these = kinds == kind
            watts[these] = self._machines[kind].watts(used[these], threads[these])
        for model in np.unique(models[devices > 0]).tolist():
            these = (models == model) & (devices > 0)
            watts[these] += self.gpu(model).watts(busy[these], devices[these])
        return watts

    def gpu(self, model: str) -> GpuPower:
        """The curve of a GPU model; of :data:`UNKNOWN_GPU` where there is none."""
        return GpuPower(self._gpu_curve(model) or published()["gpus"][UNKNOWN_GPU])

    def knows_gpu(self, model: str) -> bool:
        """Whether there is a figure for this model."""
        return self._gpu_curve(model) is not None

    def _gpu_curve(self, model: str) -> Curve | None:
        return self._gpu_curves.get(model.lower()) or self._gpu_curves.get(_short_gpu_name(model))


@lru_cache(maxsize=1 << 10)
def _short_gpu_name(model: str) -> str:
    return _AROUND_GPU_MODEL.sub("", re.sub(r"[-_]", " ", model.lower())).strip()


@lru_cache(maxsize=1 << 16)
def _first_fitting(patterns: tuple[str, ...], node: str) -> int:
    """Find the first pattern that matches a node; cached because PowerAware calls it per node and pod."""
    return next(number for number, pattern in enumerate(patterns) if fnmatchcase(node, pattern))


def _machine(found: str | Curve) -> MachinePower:
    if not isinstance(found, str):
        return MachinePower(found)
    whole = published()["machines"].get(found)
    return MachinePower(whole) if whole else MachinePower(published()["per_thread"][found], per_thread=True)
