"""Read the signatures and annotations of the user's code.

From Python 3.14 on, reading an annotation evaluates it, and it may name what only a type checker imports. ruff
therefore refuses ``inspect.signature`` and its relatives outside this module.
"""

from __future__ import annotations

import inspect
import sys
from collections.abc import Callable
from functools import partial
from types import FunctionType, MethodType
from typing import Any, TypeVar

if sys.version_info >= (3, 14):
    from annotationlib import Format, call_evaluate_function, get_annotations


def signature_of(target: Callable[..., Any], *, follow_wrapped: bool = True) -> inspect.Signature:
    """Return the parameters of a function, method or class, without evaluating their annotations."""
    if sys.version_info >= (3, 14):
        # Even this format first tries to run the annotations, so it only serves callables of other kinds.
        bare = _without_annotations(target, follow_wrapped)
        return inspect.signature(bare, follow_wrapped=follow_wrapped, annotation_format=Format.STRING)
    else:
        return inspect.signature(target, follow_wrapped=follow_wrapped)


def _without_annotations(target: Any, follow_wrapped: bool) -> Any:
    """Return a callable with the same parameters."""
    if isinstance(target, MethodType):
        return MethodType(_without_annotations(target.__func__, follow_wrapped), target.__self__)
    if getattr(target, "__signature__", None) is not None:
        return target
    if follow_wrapped and not isinstance(target, type) and hasattr(target, "__wrapped__"):
        return _without_annotations(target.__wrapped__, follow_wrapped)
    if isinstance(target, FunctionType):
        bare = FunctionType(target.__code__, {}, target.__name__, target.__defaults__, target.__closure__)
        bare.__kwdefaults__ = target.__kwdefaults__
        return bare
    if isinstance(target, partial):
        return partial(_without_annotations(target.func, follow_wrapped), *target.args, **target.keywords)
    method = _called_method(target)
    return target if method is None else MethodType(_without_annotations(method, follow_wrapped), target)


def _called_method(target: Any) -> FunctionType | None:
    """Return the Python function that takes the arguments of a call of an object or a class."""
    methods = [inspect.getattr_static(type(target), "__call__", None)]
    if isinstance(target, type):
        for base in target.__mro__:
            methods += [getattr(target, name) for name in ("__new__", "__init__") if name in vars(base)]
    return next((method for method in methods if isinstance(method, FunctionType)), None)


def annotations_to_copy(owner: type | FunctionType) -> dict[str, Any]:
    """Return the annotations for a copy of a function or class. One that cannot be evaluated is a ForwardRef."""
    if sys.version_info >= (3, 14):
        try:
            return get_annotations(owner, format=Format.FORWARDREF)
        except Exception:  # such as a subscript that only a library's stubs allow
            return get_annotations(owner, format=Format.STRING)
    else:
        return owner.__annotations__


def bounds_to_copy(variable: TypeVar) -> tuple[Any, tuple[Any, ...]]:
    """Return the bound and the constraints of a type variable, which are as lazy as annotations."""
    if sys.version_info >= (3, 14):
        if variable.evaluate_constraints is not None:
            return None, call_evaluate_function(variable.evaluate_constraints, Format.FORWARDREF)
        if variable.evaluate_bound is not None:
            return call_evaluate_function(variable.evaluate_bound, Format.FORWARDREF), ()
        return None, ()
    else:
        return variable.__bound__, variable.__constraints__
