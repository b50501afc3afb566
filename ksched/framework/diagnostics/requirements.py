"""Checks of plugins' declared cluster requirements (see :class:`ksched.framework.protocols.Plugin`)."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable

from ksched.common.nouns import did_you_mean
from ksched.errors import InputError
from ksched.framework.configure.profile import Profile
from ksched.framework.plugin_record import PluginRecord
from ksched.objects.node_labels import NODE_LABELS, resolve_label


def check_scheduler_count(plugins: Iterable[PluginRecord], instances: int, *, where: str | None = None) -> None:
    """Raise InputError if several schedulers would each keep their own copy of a plugin's cluster-wide state."""
    for plugin in plugins:
        is_cluster_wide = plugin.cluster_wide_state
        if is_cluster_wide is None:
            is_cluster_wide = plugin.implements("jobs")
        if instances > 1 and is_cluster_wide:
            raise InputError(
                f"plugin {plugin.name} keeps state for the whole cluster, but with scheduler.instances: {instances} "
                "each scheduler would apply it to its own pods only",
                where=where,
                hint=f"set scheduler.instances to 1, or use a policy without {plugin.name}",
            )


def check_node_labels(plugins: Iterable[PluginRecord], labels: Callable[[], Collection[str]], *, where: str) -> None:
    """Raise InputError if a plugin requires a label that no node has; ``labels`` returns the keys that nodes have."""
    for plugin in plugins:
        for key in plugin.required_node_labels:
            check_node_label(f"plugin {plugin.name}", key, labels(), where=where)


def check_node_label(user: str, key: str, known: Collection[str], *, where: str) -> None:
    """Raise InputError unless ``key``, which ``user`` needs, is a ``known`` label or the column of one."""
    if resolve_label(key, known) not in known:
        choices = (
            f"give the nodes that label (in a node table, a column 'labels' with values such as {key}=a), "
            f"or use one of {', '.join(sorted(known))}"
        )
        raise InputError(
            f"{user} needs the node label {key!r}, which no node has",
            where=where,
            hint=did_you_mean(key, [*known, *(column for column, label in NODE_LABELS.items() if label in known)])
            or choices,
        )


def check_group_placement(profile: Profile, where: str) -> None:
    """Raise InputError if the profile has a placement generator that would never be called for a trace's gangs."""
    has_group_cycles = profile.features.pod_groups and any(
        "placement_feasible" in plugin.record.hooks for plugin in profile.plugins()
    )
    generators = profile.points["placementGenerate"]
    if generators and not has_group_cycles:
        raise InputError(
            f"plugin {generators[0].plugin.name} places whole pod groups, but this policy schedules pods one by one",
            where=where,
            hint='add a plugin for pod groups, such as GangScheduling, and use kubernetes: "1.36" or later',
        )
