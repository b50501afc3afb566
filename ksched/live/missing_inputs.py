"""Refuse a policy that reads past usage or the network, which the API of a real cluster does not have."""

from __future__ import annotations

import inspect
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from types import CodeType, FunctionType
from typing import NoReturn

from ksched.errors import InputError, PluginError
from ksched.framework import Framework, SchedulerConfiguration
from ksched.framework.configure.private_copy import own_copy
from ksched.tables import PodView
from ksched.tables.factories import make_node, make_pod, make_table
from ksched.tables.network import Network, showing_network
from ksched.tables.usage_history import showing

_ACCESSORS = frozenset({"usage_history", "usage_by_pod", "peers", "latency"})


class _Refusing:
    """An input that fails the pod for which it is read."""

    problem: str
    hint: str

    def __init__(self) -> None:
        self.was_read = False

    def refuse(self, *arguments: object, **keywords: object) -> NoReturn:
        self.was_read = True
        raise PluginError(self.problem, hint=self.hint)


class _RefusingHistory(_Refusing):
    problem = "the policy reads past usage, but a cluster's metrics API has only the present"
    hint = "read nodes.usage instead, or study the policy with `ksched compare`"
    of_pod = of_nodes = samples = _Refusing.refuse


class _RefusingNetwork(_Refusing, Network):
    problem = "the policy reads calls or round trips, but a cluster's API has neither"
    hint = "study the policy with `ksched compare --calls FILE`"
    links = latency = _Refusing.refuse


@contextmanager
def failing_on_missing_inputs() -> Iterator[tuple[_Refusing, ...]]:
    """Fail each pod for which a plugin reads one of these inputs."""
    history = _RefusingHistory()
    network = _RefusingNetwork()
    with showing(history), showing_network(network):
        yield history, network


def refuse_missing_inputs(load: Callable[[], SchedulerConfiguration], where: str) -> None:
    """Raise InputError if a private copy of a policy reads one while it places an ordinary pod."""
    with own_copy(), failing_on_missing_inputs() as inputs:
        for profile in load().profiles:
            if profile.extenders:  # they are real services
                continue
            # A plugin may have side effects, so no other is shown a pod that does not exist.
            if not any(_may_read(plugin.cls) for plugin in profile.plugins()):
                continue
            table = make_table([make_node("a"), make_node("b")])
            table.add_pod(PodView(make_pod("running", cpu="100m", memory="100Mi")), "a")
            pod = PodView(make_pod("new", cpu="100m", memory="100Mi"))
            with suppress(PluginError):  # a plugin may need what only the real cluster has
                framework = Framework(profile, table)
                framework.schedule(pod, framework.new_cycle(pod))
    for missing in inputs:
        if missing.was_read:
            raise InputError(missing.problem, where=where, hint=missing.hint)


def _may_read(plugin: type) -> bool:
    """Return whether a plugin's methods, or the functions and classes that their modules can name, use an accessor."""
    functions = _functions_of(plugin)
    for namespace in {id(method.__globals__): method.__globals__ for method in functions}.values():
        for value in list(namespace.values()):
            functions += _functions_of(value)
    # The views themselves use the accessors.
    return any(_uses_accessor(own.__code__) for own in functions if not str(own.__module__).startswith("ksched."))


def _functions_of(value: object) -> list[FunctionType]:
    members = [value]
    if inspect.isclass(value) or inspect.ismodule(value):
        members = [member for _, member in inspect.getmembers_static(value)]
    members += [inspect.getattr_static(member, "__wrapped__", None) for member in members]
    members += [member.__func__ for member in members if isinstance(member, staticmethod | classmethod)]
    return [member for member in members if isinstance(member, FunctionType)]


def _uses_accessor(code: CodeType) -> bool:
    nested = (constant for constant in code.co_consts if isinstance(constant, CodeType))
    return not _ACCESSORS.isdisjoint(code.co_names) or any(map(_uses_accessor, nested))
