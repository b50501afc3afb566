"""Overcommit: divide all requests by a fixed ratio."""

from __future__ import annotations

from pydantic import Field

from ksched.objects import CPU, MEMORY
from ksched.tables import PodView
from ksched_plugins.plugin_args import PluginArgs


class OvercommitArgs(PluginArgs):
    """The arguments of Overcommit."""

    ratio: float = Field(2, gt=0, allow_inf_nan=False, description="2 lets a node hold twice the given requests")
    memory_ratio: float | None = Field(
        None, gt=0, allow_inf_nan=False, description="the overcommit ratio of memory; default: `ratio`"
    )


class Overcommit:
    """Request a fixed share of the given CPU and memory, whatever a pod uses.

    Source: the static allocation ratios of OpenStack Nova and of OpenShift's ClusterResourceOverride
    Measured: experiments/usage
    """

    name = "Overcommit"
    Args = OvercommitArgs

    def __init__(self, args: OvercommitArgs) -> None:
        self._ratios = {CPU: args.ratio, MEMORY: args.memory_ratio or args.ratio}

    def set_requests(self, pod: PodView) -> dict[str, dict[str, float]]:
        """Divide the requests of each container."""
        sizes = {}
        for container, given in pod.container_requests.items():
            sizes[container] = {resource: given.get(resource, 0) / ratio for resource, ratio in self._ratios.items()}
        return sizes
