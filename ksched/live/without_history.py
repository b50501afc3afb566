"""Refuse a policy that reads past usage, which the metrics API of a real cluster does not keep."""

from __future__ import annotations

import inspect
import linecache
from collections.abc import Callable
from contextlib import suppress
from typing import NoReturn

from ksched.errors import InputError, PluginError
from ksched.framework import Framework, SchedulerConfiguration
from ksched.framework.configure.private_copy import own_copy
from ksched.tables import PodView
from ksched.tables.factories import make_node, make_pod, make_table
from ksched.tables.usage_history import showing

_ACCESSORS = ("usage_history", "usage_by_pod")
_PROBLEM = "the policy reads past usage, but a cluster's metrics API has only the present"
_HINT = "read nodes.usage instead, or study the policy with `ksched compare`"


class RefusingHistory:
    """A :class:`~ksched.tables.usage_history.History` that fails the pod for which it is read."""

    was_read = False

    def _refuse(self, *arguments: object, **keywords: object) -> NoReturn:
        self.was_read = True
        raise PluginError(_PROBLEM, hint=_HINT)

    of_pod = of_nodes = samples = _refuse


def refuse_history(load: Callable[[], SchedulerConfiguration], where: str) -> None:
    """Raise InputError if a private copy of a policy reads past usage while it places an ordinary pod."""
    history = RefusingHistory()
    with own_copy(), showing(history):
        for profile in load().profiles:
            if profile.extenders:  # they are real services
                continue
            # A plugin may have side effects, so no other is shown a pod that does not exist.
            if not any(_names_history(plugin.cls) for plugin in profile.plugins()):
                continue
            table = make_table([make_node("a"), make_node("b")])
            table.add_pod(PodView(make_pod("running", cpu="100m", memory="100Mi")), "a")
            pod = PodView(make_pod("new", cpu="100m", memory="100Mi"))
            with suppress(PluginError):  # a plugin may need what only the real cluster has
                framework = Framework(profile, table)
                framework.schedule(pod, framework.new_cycle(pod))
    if history.was_read:
        raise InputError(_PROBLEM, where=where, hint=_HINT)


def _names_history(plugin: type) -> bool:
    """Return whether a file with one of a plugin's methods mentions an accessor of the past."""
    files = {method.__code__.co_filename for _, method in inspect.getmembers(plugin, inspect.isfunction)}
    source = "".join(line for file in files for line in linecache.getlines(file))
    return any(name in source for name in _ACCESSORS)
