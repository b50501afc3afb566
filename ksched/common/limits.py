"""Upper bounds on input sizes. They lie far above real use, and catch typing errors before memory runs out."""

from __future__ import annotations

from collections.abc import Iterator
from typing import IO, NamedTuple

from ksched.common.times import parse_duration
from ksched.errors import InputError
from ksched.units import SECOND

_MAX_TIME_LIMIT_S = 7 * 86_400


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
SAMPLES = Limit(200_000_000, "samples of usage")
NODES = Limit(1_000_000, "nodes")
GPUS = Limit(32_767, "GPUs")
AXIS_VALUES = Limit(100_000, "seeds or axis values")
MIN_MTBF_NS = SECOND
STREAM_BYTES = 1 << 30
"""The most JSON or YAML that is read from a gzipped file or a pipe, whose size the user cannot see."""


def bounded_blocks(stream: IO[bytes], where: str) -> Iterator[bytes]:
    """Yield the blocks of a pipe or a decompressed file. Raise InputError past :data:`STREAM_BYTES`."""
    size = 0
    while block := stream.read(1 << 20):
        size += len(block)
        if size > STREAM_BYTES:
            text = f"exceeds the limit of {STREAM_BYTES / 2**30:g} GiB for decompressed or piped text"
            raise InputError(text, where=where, hint="if that size is right, give it as an uncompressed file")
        yield block


def parse_time_limit(limit: str | float, where: str | None = None) -> float:
    """Convert the wall-clock limit of a policy's run to seconds; raise InputError if it is out of range."""
    hint = 'write the time limit as "10s" or "5m"'
    try:
        seconds = parse_duration(str(limit), bare_seconds=True) / SECOND
    except ValueError as error:
        raise InputError(str(error), where=where, hint=hint) from None
    if not 0 < seconds <= _MAX_TIME_LIMIT_S:
        raise InputError("expected a time limit above 0 and up to 7d", where=where, hint=hint)
    return seconds
