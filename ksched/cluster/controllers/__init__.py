"""Controllers: each reconciles the cluster towards its desired state, through the api-server only."""

from ksched.cluster.controllers.config import ControllersConfig
from ksched.cluster.controllers.manager import ControllerManager

__all__ = ["ControllerManager", "ControllersConfig"]
