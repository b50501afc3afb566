"""Virtual time and randomness: the event kernel, random streams, delays and channels. Independent of Kubernetes."""

from ksched.sim.delays import Constant, Delay, Duration, Exponential, LogNormal, Uniform
from ksched.sim.kernel import HOUR, MILLISECOND, MINUTE, SECOND, Kernel, Timer
from ksched.sim.streams import Streams

__all__ = [
    "HOUR",
    "MILLISECOND",
    "MINUTE",
    "SECOND",
    "Constant",
    "Delay",
    "Duration",
    "Exponential",
    "Kernel",
    "LogNormal",
    "Streams",
    "Timer",
    "Uniform",
]
