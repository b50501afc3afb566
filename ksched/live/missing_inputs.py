"""Refuse a policy that reads the usage history, the network or a signal without its option, or needs a replay."""

from __future__ import annotations

import inspect
from collections.abc import Callable, Container
from types import CodeType, FunctionType
from typing import Any, NoReturn

from ksched.common.lazy_imports import resolve_lazy_imports
from ksched.errors import InputError, PluginError
from ksched.framework import Framework, SchedulerConfiguration
from ksched.framework.configure.private_copy import own_copy
from ksched.framework.configure.profile import Profile
from ksched.framework.jobs.planner import JobPlanner
from ksched.tables import NodeTable, PodView
from ksched.tables.arrays import FloatArray, IntArray
from ksched.tables.factories import make_node, make_pod, make_table
from ksched.tables.network import Network, showing_network, shown_network
from ksched.tables.remedies import LIVE
from ksched.tables.signals import Signals, showing_signals
from ksched.tables.usage_history import showing

_ACCESSORS = frozenset(
    {"usage_history", "usage_by_pod", "peers", "latency", "call_graph", "signal", "forecast", "model"}
)
_ACCESSORS_OF_JOB_POLICIES = _ACCESSORS | {"reject"}
_ONLY_IN_REPLAYS = ("model", "replay")
"""The kinds of missing input that no cluster has: a run-time model, and the replay that ends rejected jobs."""


class _Refusing:
    """Stands for a missing input, and fails the pod for which it is read. ``refusal`` is its latest error."""

    refusal: PluginError | None = None

    def _refuse(self, what: str, remedy: str) -> NoReturn:
        problem = f"the policy reads {what}, which a cluster's API does not have"
        self.refusal = PluginError.for_missing("source", what, problem, remedy)
        raise self.refusal


class RefusingHistory(_Refusing):
    """The usage history of a cluster without Prometheus."""

    def of_pod(self, *arguments: Any, **keywords: Any) -> NoReturn:
        self._refuse("the usage history", "add --prometheus URL")

    of_nodes = samples = of_pod


class RefusingNetwork(_Refusing, Network):
    """A network without calls. It has the ``round_trips`` of another, if that is given."""

    def __init__(self, round_trips: Network | None) -> None:
        self._round_trips = round_trips

    def links(self, *arguments: Any, **keywords: Any) -> NoReturn:
        self._refuse("calls", LIVE.calls)

    call_graph = links

    def latency(self, table: NodeTable, callers: IntArray, called: IntArray) -> FloatArray:
        if self._round_trips is None:
            self._refuse("round trips", LIVE.round_trips)
        return self._round_trips.latency(table, callers, called)


class _RefusingSignals(_Refusing, Signals):
    """The signals of a scheduler without a file of them."""

    def refuse(self, name: str) -> NoReturn:
        self._refuse(f'the signal "{name}"', LIVE.signals)


def refuse_missing_inputs(load: Callable[[], SchedulerConfiguration], where: str, options: Container[str] = ()) -> None:
    """Raise InputError if a private copy of a policy reads, for an ordinary pod, what none of the ``options`` gives."""
    history = None if "--prometheus" in options else RefusingHistory()
    network = None if "--calls" in options else RefusingNetwork(shown_network() if "--round-trips" in options else None)
    signals = None if "--signals" in options else _RefusingSignals()
    with own_copy(), showing(history), showing_network(network), showing_signals(signals or Signals()):
        for profile in load().profiles:
            if profile.extenders:  # they are real services
                continue
            # A plugin may have side effects, so no other is shown a pod that does not exist.
            accessors = _ACCESSORS_OF_JOB_POLICIES if profile.points["jobs"] else _ACCESSORS
            if not any(_may_read(plugin.cls, accessors) for plugin in profile.plugins()):
                continue
            try:
                _try_policy(profile)
            except PluginError as error:  # apart from these, a plugin may need what only the real cluster has
                if any(read.kind in _ONLY_IN_REPLAYS for read in error.missing_inputs):
                    raise InputError(error.message, where=where, hint=error.hint) from None
    for missing in (history, network, signals):
        if missing is not None and missing.refusal is not None:
            raise InputError(missing.refusal.message, where=where, hint=missing.refusal.hint)


def _try_policy(profile: Profile) -> None:
    """Let a policy decide on an ordinary pod."""
    table = make_table([make_node("a"), make_node("b")])
    table.add_pod(PodView(make_pod("running", cpu="100m", memory="100Mi")), "a")
    pod = PodView(make_pod("new", cpu="100m", memory="100Mi"))
    framework = Framework(profile, table)
    framework.queue_sort_key(pod, 0)
    framework.schedule(pod, framework.new_cycle(pod))
    if profile.points["jobs"]:
        planner = JobPlanner(framework)
        planner.store.add(pod, 0)
        planner.plan(0)


def _may_read(plugin: type, accessors: frozenset[str]) -> bool:
    """Return whether a plugin's methods, or the functions and classes that their modules can name, use an accessor."""
    functions = _functions_of(plugin)
    for namespace in {id(method.__globals__): method.__globals__ for method in functions}.values():
        for value in list(resolve_lazy_imports(namespace).values()):
            functions += _functions_of(value)
    # The views themselves use the accessors.
    own = [function for function in functions if not str(function.__module__).startswith("ksched.")]
    return any(_uses_accessor(function.__code__, accessors) for function in own)


def _functions_of(value: object) -> list[FunctionType]:
    members = [value]
    if inspect.isclass(value) or inspect.ismodule(value):
        members = [member for _, member in inspect.getmembers_static(value)]
    members += [inspect.getattr_static(member, "__wrapped__", None) for member in members]
    members += [member.__func__ for member in members if isinstance(member, staticmethod | classmethod)]
    return [member for member in members if isinstance(member, FunctionType)]


def _uses_accessor(code: CodeType, accessors: frozenset[str]) -> bool:
    nested = (constant for constant in code.co_consts if isinstance(constant, CodeType))
    return not accessors.isdisjoint(code.co_names) or any(_uses_accessor(inner, accessors) for inner in nested)
