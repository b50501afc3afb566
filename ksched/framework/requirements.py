"""Checks of what plugins declare that they need of a cluster (see :class:`ksched.framework.protocols.Plugin`)."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable
from typing import Any

from ksched.errors import InputError, nearest
from ksched.objects.node_labels import NODE_LABELS, resolve_label


def check_scheduler_count(plugins: Iterable[Any], instances: int, *, where: str | None = None) -> None:
    """Raise InputError if several schedulers would each keep their own copy of a plugin's cluster-wide state."""
    for plugin in plugins:
        if instances > 1 and getattr(plugin, "cluster_wide_state", False):
            raise InputError(
                f"plugin {plugin.name} keeps state for the whole cluster, but with scheduler.instances: {instances} "
                "each scheduler would apply it to its own pods only",
                where=where,
                hint=f"set scheduler.instances to 1, or use a policy without {plugin.name}",
            )


def check_node_labels(plugins: Iterable[Any], labels: Callable[[], Collection[str]], *, where: str) -> None:
    """Raise InputError if a plugin requires a label that no node has; ``labels`` returns the keys that nodes have."""
    for plugin in plugins:
        for key in getattr(plugin, "required_node_labels", ()):
            known = labels()
            if resolve_label(key, known) in known:
                continue
            guess = nearest(key, [*known, *(column for column, label in NODE_LABELS.items() if label in known)])
            choices = f"give the nodes that label, or use one of {', '.join(sorted(known))}"
            raise InputError(
                f"plugin {plugin.name} needs the node label {key!r}, which no node has",
                where=where,
                hint=f"did you mean {guess!r}?" if guess else choices,
            )
