"""Diagnostics for plugin authors: the location of a mistake and a suggested fix."""

from __future__ import annotations

import inspect
import multiprocessing
import sys
import traceback
from bdb import BdbQuit
from collections.abc import Mapping
from functools import cache
from pathlib import Path
from types import FunctionType, GeneratorType
from typing import TYPE_CHECKING, Any

import numpy as np

from ksched.common.annotations import signature_of
from ksched.errors import NO_DEBUGGER, InputError, PluginError, nearest
from ksched.framework import protocols
from ksched.framework.cycle import NodeLocalPod
from ksched.framework.descheduling import STRATEGY_POINTS
from ksched.framework.diagnostics.misspellings import (
    misspelt_declarations,
    misspelt_methods,
    plain_spelling,
    written_names,
)
from ksched.objects import CPU, MEMORY, PODS
from ksched.tables import NodeView, PodView

if TYPE_CHECKING:
    from ksched.framework.plugin_record import PluginRecord

_WORDS_FOR_LATENCY = ("trip", "rtt", "distance", "delay")
_ANY_INSTANCE = object()
"""What a method is bound to, so that its parameters are those that a call has to give."""


@cache
def hooks() -> Mapping[str, tuple[str, ...]]:
    """Map each plugin hook to its parameter names after ``self``."""
    optional = [p for p in vars(protocols).values() if getattr(p, "_is_runtime_protocol", False)]
    methods = {name: method for p in optional for name, method in vars(p).items() if isinstance(method, FunctionType)}
    return {
        name: tuple(signature_of(method).parameters)[1:] for name, method in methods.items() if not name.startswith("_")
    }


@cache
def checked_hooks() -> Mapping[str, tuple[str, ...]]:
    """Add the hooks that have no protocol, and the descheduler's, to :func:`hooks`."""
    others = {"normalize_placement_score": ("cycle", "group", "scores"), "connect_workloads": ("workloads",)}
    return {**hooks(), **others, **dict.fromkeys(STRATEGY_POINTS.values(), ("nodes", "cycle"))}


def _hooks_of_family(is_strategy: bool) -> list[str]:
    """List the hooks of a scheduler's or a descheduler's plugin. The other's names are free for helpers."""
    return [method for method in checked_hooks() if (method in STRATEGY_POINTS.values()) == is_strategy]


def definition(method: str) -> str:
    """Format a hook's signature, such as "def score(self, cycle, pod, nodes)"."""
    return _definition(method, checked_hooks()[method])


def _definition(method: str, parameters: tuple[str, ...]) -> str:
    return f"def {method}({', '.join(('self', *parameters))})"


def line_of(cls: type, method: str) -> str:
    """Return where a method is defined: " (my_policy.py:12)", "" if that is not known."""
    function = getattr(cls, method, None)
    code = getattr(inspect.unwrap(function), "__code__", None) if function is not None else None
    return f" ({Path(code.co_filename).name}:{code.co_firstlineno})" if code is not None else ""


def check_methods(cls: type, name: str, *, where: str | None = None, is_strategy: bool = False) -> None:
    """Raise InputError if a hook is misspelt, or cannot take its arguments."""
    _check_spelling(cls, name, where, is_strategy)
    for method in _hooks_of_family(is_strategy):
        member = inspect.getattr_static(cls, method, None)
        if member is None or not protocols.has_method(cls, method):
            continue
        if hasattr(type(member), "__get__"):
            member = member.__get__(_ANY_INSTANCE, cls)
        _check_hook(member, method, f"plugin {name}: {method}{line_of(cls, method)}", where)


def check_assigned_hooks(plugin: object, name: str, *, where: str | None = None, is_strategy: bool = False) -> None:
    """Raise InputError if a hook that a plugin's constructor has assigned cannot take its arguments."""
    assigned = getattr(plugin, "__dict__", {})
    for method in _hooks_of_family(is_strategy):
        if callable(member := assigned.get(method)):
            _check_hook(member, method, f"plugin {name}: self.{method}", where)


def _check_hook(hook: Any, method: str, subject: str, where: str | None) -> None:
    if problem := _wrong_parameters(hook, checked_hooks()[method]):
        hint = f"write {definition(method)}, or rename it to _{method} if it is a helper"
        raise InputError(f"{subject} {problem}", where=where, hint=hint)


def _check_spelling(cls: type, name: str, where: str | None, is_strategy: bool) -> None:
    own_hooks = {hook: checked_hooks()[hook] for hook in _hooks_of_family(is_strategy)}
    for written, meant, parameters in misspelt_methods(cls, own_hooks):
        problem = f"plugin {name}: {written}{line_of(cls, written)} is never called; did you mean {meant}?"
        hint = f"write {_definition(meant, parameters)}, or rename it to _{written} if it is a helper"
        raise InputError(problem, where=where, hint=hint)
    for written, meant, _ in misspelt_declarations(cls):
        problem = f"plugin {name}: {written} is never used; did you mean {meant}?"
        raise InputError(problem, where=where, hint=f"write {meant} = ..., or rename it to _{written}")


def meant_methods(cls: type) -> str | None:
    """Suggest the intended hook for a class that implements no extension point."""
    if any(hasattr(cls, method) for method in STRATEGY_POINTS.values()):
        return "this is a plugin of the descheduler: name it under autoscaling.descheduler.strategies in an experiment"
    names = written_names(cls)
    if "replace_pods" in names and not any(_hook_like(name) == "set_requests" for name in names):
        return f"replace_pods is called only for a plugin that sets requests: add {definition('set_requests')}"
    for written in names:
        meant = _hook_like(written) or nearest(written, protocols.POINTS.values())
        if meant is not None and meant in hooks():
            return f"{written}{line_of(cls, written)} is not an extension point: write {definition(meant)}"
    return None


def _hook_like(written: str) -> str | None:
    return next((hook for hook in hooks() if plain_spelling(hook) == plain_spelling(written)), None)


def _wrong_parameters(hook: Any, wanted: tuple[str, ...]) -> str | None:
    """Describe a parameter mismatch; return None if a bound method or other callable accepts ``wanted``."""
    is_method = inspect.ismethod(hook)
    try:
        signature = signature_of(hook.__func__ if is_method else hook)
    except (TypeError, ValueError):  # compiled code may not reveal its parameters
        return None
    names = [p.name for p in signature.parameters.values() if p.kind in (p.POSITIONAL_ONLY, p.POSITIONAL_OR_KEYWORD)]
    if is_method and wanted and names[:1] == [wanted[0]]:
        return "has no self"
    arguments = ("self", *wanted) if is_method else wanted
    try:
        signature.bind(*arguments)
    except TypeError:
        return f"takes ({', '.join(signature.parameters)}), but is called with ({', '.join(arguments)})"
    order = [name for name in names if name in wanted]
    if order != [name for name in wanted if name in names]:
        return f"takes {', '.join(order)} in the wrong order"
    return None


def plugin_error(plugin: PluginRecord, method: str, args: tuple[Any, ...], error: BaseException) -> PluginError:
    """Build the error for a plugin whose ``method(*args)`` raised ``error``."""
    pod = next((arg for arg in args if isinstance(arg, PodView)), None)
    of_pod = f" for pod {pod.key}" if pod is not None and not isinstance(pod, NodeLocalPod) else ""
    return PluginError(
        f"plugin {plugin.name}: {method}{of_pod} raised {type(error).__name__}: {error}{_last_line(plugin, error)}",
        hint=_hint(error, method),
    )


def _last_line(plugin: PluginRecord, error: BaseException) -> str:
    """Return the innermost traceback location in the file or notebook cell of the plugin's class."""
    codes = (getattr(inspect.unwrap(one), "__code__", None) for one in vars(plugin.cls).values() if callable(one))
    files = {code.co_filename for code in codes if code is not None}
    files.add(getattr(sys.modules.get(plugin.cls.__module__), "__file__", None))
    frames = [frame for frame in traceback.extract_tb(error.__traceback__) if frame.filename in files]
    return f" ({Path(frames[-1].filename).name}:{frames[-1].lineno})" if frames else ""


def _hint(error: BaseException, method: str) -> str | None:
    """Suggest a fix for common plugin mistakes."""
    text = str(error)
    if isinstance(error, BdbQuit) and multiprocessing.parent_process() is not None:
        return NO_DEBUGGER
    if isinstance(error, SystemExit):
        return "a plugin must not call sys.exit(); return a result, or raise an exception"
    if isinstance(error, ValueError) and "read-only" in text:
        return "plugins must not change the nodes they are shown; work on a copy"
    if isinstance(error, ValueError) and "truth value of an" in text:
        return "this has one entry per node: use numpy.where, & and | in place of if, and and or"
    if isinstance(error, TypeError) and "'NodeView' object is not" in text:
        return "nodes is a table: nodes.free('cpu') has one entry per node, nodes.names are their names"
    if isinstance(error, TypeError) and f"{method}() " in text and "positional argument" in text and method in hooks():
        return f"write {definition(method)}"
    if isinstance(error, AttributeError) and isinstance(error.obj, (NodeView, PodView)):
        subject, amount = ("nodes", "free") if isinstance(error.obj, NodeView) else ("pod", "request")
        public = [name for name in dir(error.obj) if not name.startswith("_")]
        if str(error.name).endswith("run_s") and subject == "pod":
            return "no run time is known in advance; where a replay has estimates, they are pod.estimated_run_s"
        if subject == "nodes" and any(word in str(error.name) for word in _WORDS_FOR_LATENCY):
            return "did you mean nodes.latency(cycle.cluster)?"
        close = None if error.name in (CPU, MEMORY, PODS) else nearest(str(error.name), public)
        if close == "per_taints":  # the closest in spelling, but few scores need it
            return "did you mean nodes.untolerated_taints(pod)? nodes.per_taints applies a function of your own"
        return f"did you mean {subject}.{close}?" if close else f"resources are read by name: {subject}.{amount}('cpu')"
    if isinstance(error, AttributeError | TypeError) and "'NoneType'" in text:
        return (
            "unknown pod attributes are None, such as pod.gpu without GPUs, pod.deadline_s or pod.estimated_run_s: "
            "handle that case"
        )
    return None


def wrong_answer(plugin: PluginRecord, method: str, got: Any, expected: str, otherwise: str) -> PluginError:
    """Build the error for an invalid return value ``got``; ``otherwise`` is the fallback hint."""
    shown = f"{got.dtype}{list(got.shape)}" if isinstance(got, np.ndarray) else type(got).__name__
    return PluginError(
        f"plugin {plugin.name}: {method} returned {shown}, expected {expected}{line_of(plugin.cls, method)}",
        hint=_array_hint(got, expected) or otherwise,
    )


def _array_hint(got: Any, expected: str) -> str | None:
    """Suggest how to convert ``got`` to an array with one entry per node."""
    if got is None:
        return "a return is missing on at least one code path"
    if isinstance(got, GeneratorType):
        return "return one array in place of yielding values one by one"
    if hasattr(got, "to_numpy"):  # pandas or polars, which may not be installed
        return "return one column, converted with .to_numpy()" if hasattr(got, "columns") else "add .to_numpy()"
    if isinstance(got, Mapping):
        return "write return np.array([scores[name] for name in nodes.names.tolist()])"
    if isinstance(got, (list, tuple)):
        return "write return np.array(...) around it"
    if type(got) in (int, float) and "float64" in expected:
        return f"for a constant score, return np.full(len(nodes), {got})"
    return None
