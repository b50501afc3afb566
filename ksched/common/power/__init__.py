"""Power models: published power curves and their assignment to nodes."""

from ksched.common.power.draw import NodePower, RatedPower
from ksched.common.power.options import EnergyOptions

__all__ = ["EnergyOptions", "NodePower", "RatedPower"]
