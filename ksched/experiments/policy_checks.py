"""Checks before the first run that a policy can work with the cluster and trace it is combined with."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any

from ksched.errors import InputError
from ksched.features.autoscaling.cloud import GROUP_LABEL
from ksched.features.autoscaling.feature import shape_of
from ksched.features.autoscaling.options import AutoscalingOptions
from ksched.framework.configure.profile import Profile
from ksched.framework.protocols import has_method
from ksched.objects import Node
from ksched.objects.wellknown import HOSTNAME_LABEL


def declaring_plugins(profiles: Sequence[Profile]) -> list[Any]:
    """Instantiate the plugins that declare requirements, which may depend on their arguments."""
    return [
        plugin.make(profile.args.get(plugin.name), features=profile.features)
        for profile in profiles
        for plugin in profile.plugins()
        if hasattr(plugin.cls, "cluster_wide_state") or hasattr(plugin.cls, "required_node_labels")
    ]


def node_label_keys(trace_nodes: Callable[[], list[Node]], scaling: AutoscalingOptions) -> set[str]:
    """Return the label keys of all nodes that a run may have, from the trace and from node groups."""
    known = {node.name: node for node in trace_nodes()}
    nodes = [shape_of(name, group, known) for name, group in scaling.groups.items()]
    keys = {HOSTNAME_LABEL, GROUP_LABEL} if nodes else set()
    if not nodes or scaling.has_trace_nodes:
        nodes += known.values()
    return keys.union(*(node.metadata.labels for node in nodes))


def check_autoscaler(plugins: Sequence[Any], scaling: AutoscalingOptions, where: str) -> None:
    """Raise InputError if gangs are confined to a topology domain while an autoscaler chooses the nodes."""
    for plugin in plugins if scaling.scaler is not None else ():
        keys: Sequence[str] = getattr(plugin, "required_node_labels", ())
        if keys and has_method(plugin, "generate_placements"):
            raise InputError(
                f"plugin {plugin.name} keeps each gang in one {keys[0]}, but autoscalers add "
                "nodes for single pods, so a gang might never start",
                where=where,
                hint="remove the scaler and give the node groups a 'start', or remove the plugin",
            )


def check_group_placement(profile: Profile, where: str) -> None:
    """Raise InputError if the profile has a placement generator that would never be called for a trace's gangs."""
    has_group_cycles = profile.features.pod_groups and any(
        has_method(plugin.cls, "placement_feasible") for plugin in profile.plugins()
    )
    generators = profile.points["placementGenerate"]
    if generators and not has_group_cycles:
        raise InputError(
            f"plugin {generators[0].plugin.name} places whole pod groups, but this policy schedules pods one by one",
            where=where,
            hint='add a plugin for pod groups, such as GangScheduling, and use kubernetes: "1.36" or later',
        )
