"""Power models: published power curves and their assignment to nodes."""

from ksched.power.draw import GpuPower, MachinePower, NodePower
from ksched.power.options import EnergyOptions

__all__ = ["EnergyOptions", "GpuPower", "MachinePower", "NodePower"]
