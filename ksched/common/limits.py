"""Upper bounds on input sizes. They lie far above real use, and catch typing errors before memory runs out."""

from __future__ import annotations

from typing import NamedTuple

from ksched.errors import InputError
from ksched.units import SECOND


class Limit(NamedTuple):
    """The largest accepted number of something."""

    maximum: int
    noun: str

    def check(self, count: float, where: str | None = None) -> None:
        """Raise InputError if ``count`` exceeds the limit."""
        if count > self.maximum:
            text = f"{int(count):,} {self.noun} exceed the limit of {self.maximum:,}"
            raise InputError(text, where=where, hint="check the number for a typing error, or split the input")


PODS = Limit(100_000_000, "pods")
REPLICAS = Limit(1_000_000, "replicas")
NODES = Limit(1_000_000, "nodes")
GPUS = Limit(32_767, "GPUs")
AXIS_VALUES = Limit(100_000, "seeds or axis values")
MIN_MTBF_NS = SECOND
