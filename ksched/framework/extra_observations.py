"""The keys of what a learner may see besides its usual state, and the parts that only the nodes determine."""

from __future__ import annotations

from collections.abc import Iterable
from typing import NamedTuple

import numpy as np
import numpy.typing as npt

from ksched.errors import InputError
from ksched.tables import NodeView
from ksched.tables.arrays import AnyArray, FloatArray

LONGEST_S = 30 * 86_400
"""The longest time that a state tells from an unknown one."""
LARGEST = float(np.finfo(np.float32).max)
_NAMED = ("job", "node", "signal")
_FIXED = ("usage:cpu", "usage:memory", "run_times", "busy_s")
_FORMS = '"job:COLUMN", "node:COLUMN", "signal:NAME", "usage:cpu", "usage:memory", "run_times" or "busy_s"'


class Extra(NamedTuple):
    """One extra observation. For the ``key`` "node:site=edge", the other fields are its three words."""

    key: str
    kind: str
    name: str
    value: str | None

    def shape(self, window: int, node_slots: int) -> tuple[int, ...]:
        """Return the shape of its array for an agent that chooses jobs."""
        if self.kind == "job":
            return (window,)
        if self.kind == "run_times":
            return window, node_slots
        return (node_slots,)

    def of_nodes(self, nodes: NodeView) -> AnyArray:
        """Read a column, a signal or the usage of some nodes."""
        if self.kind == "node":
            return nodes.column(self.name)
        if self.kind == "signal":
            return nodes.signal(self.name)
        return nodes.usage(self.name) / np.maximum(nodes.allocatable(self.name), 1)

    def encode(self, cells: AnyArray) -> npt.NDArray[np.float32]:
        """Turn what was read into finite numbers. An unknown value becomes 0."""
        values = self._as_numbers(cells)
        return np.where(np.isfinite(values), values, 0).clip(-LARGEST, LARGEST).astype(np.float32)

    def _as_numbers(self, cells: AnyArray) -> FloatArray:
        """Return the cells, or 1 where they equal the value that the key names."""
        is_text = cells.dtype.kind not in "fiub"
        if self.value is None and is_text:
            hint = f'observe one of its values as 1 or 0, as in "{self.key}={cells[0]}"'
            raise InputError(f"the column {self.name!r} has text", where="extra_observations", hint=hint)
        if is_text:
            return np.asarray(cells == self.value, np.float64)
        if self.value is None or np.isnan(cells).all():
            return cells.astype(np.float64)
        try:
            return np.asarray(cells == float(self.value), np.float64)
        except ValueError:
            problem = f"the column {self.name!r} has numbers, but {self.value!r} is none"
            raise InputError(problem, where="extra_observations") from None


def parse_extras(keys: Iterable[str]) -> list[Extra]:
    """Parse the keys of extra observations. They have no dot, which Stable-Baselines3 would refuse.

    Raises:
        InputError: A key has none of the known forms.
    """
    extras = []
    for key in [keys] if isinstance(keys, str) else keys:
        kind, _, rest = str(key).partition(":")
        name, equals, value = rest.partition("=")
        if key not in _FIXED and not (kind in _NAMED and name):
            raise InputError(f"unknown observation {key!r}", where="extra_observations", hint=f"expected {_FORMS}")
        extras.append(Extra(key, kind, name, value if equals else None))
    return extras
