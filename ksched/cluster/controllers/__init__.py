"""Controllers: each reconciles the cluster towards its desired state, through the api-server only.

Where to change what:

- To add a controller: this package, started in ``manager.py``.
"""

from ksched.cluster.controllers.config import ControllersConfig
from ksched.cluster.controllers.manager import ControllerManager

__all__ = ["ControllerManager", "ControllersConfig"]
