"""Power models: published power curves and their assignment to nodes."""

from ksched.common.power.draw import DEFAULT_POWER, NodePower, RatedPower
from ksched.common.power.options import EnergyOptions

__all__ = ["DEFAULT_POWER", "EnergyOptions", "NodePower", "RatedPower"]
