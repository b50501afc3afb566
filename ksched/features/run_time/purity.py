"""Find out whether a user's run-time model changes itself when it is asked a question."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Mapping
from inspect import isfunction, unwrap
from types import ModuleType
from typing import Any

from ksched.common.lazy_imports import resolve_lazy_imports
from ksched.errors import InputError
from ksched.framework.configure.checksums import Checksum
from ksched.framework.configure.loaded_modules import nested_code
from ksched.framework.configure.models import shared_parts
from ksched.framework.configure.user_code import UserCode

_FREE_COST = 100_000
"""What the checks of one variable may cost before questions have to pay for them."""


class PurityCheck:
    """Compares the variables of a model before the first question since a hook, and before the next hook.

    The checks of a variable may cost about as much as the questions, so a large one is checked only now and then.
    """

    def __init__(self, instance: object) -> None:
        self._instance = instance
        self._shared = _shared_variables(type(instance))
        self._constants = shared_parts()
        self._questions = 0
        self._spent: Counter[str] = Counter()
        self._before: dict[str, int] | None = None
        self._skipped: set[str] = set()

    def note_questions(self, count: int) -> None:
        """Note that so many questions are about to be asked."""
        self._questions += count
        if self._before is None:
            self._skipped = {name for name, cost in self._spent.items() if cost > _FREE_COST + self._questions}
            self._before = self._checksums()

    def verify(self) -> None:
        """Raise InputError if the questions since the last call have changed the model."""
        if self._before is None:
            return
        changed = {name for name, _ in self._before.items() ^ self._checksums().items()}
        self._before = None
        if changed:
            raise InputError(
                f"{type(self._instance).__name__} changes {min(changed)} when it is asked or read, but the policy "
                "also asks about nodes on which the pod never runs. A policy must not change it either",
                where="run_time.model",
                hint="change the state only in pod_started(self, pod, node) and pod_ended(self, pod, node); "
                "load data in __init__, and remember answers with functools.cache",
            )

    def _checksums(self) -> dict[str, int]:
        sums = {}
        for name, value in self.variables():
            if name not in self._skipped:
                checksum = Checksum(value, self._constants)
                sums[name] = checksum.value
                self._spent[name] += checksum.cost
        return sums

    def variables(self) -> Iterator[tuple[str, object]]:
        """Yield the names and values of the model's attributes, and of the variables that its code can reach."""
        state: Any = object.__getstate__(self._instance)
        for attributes in state if isinstance(state, tuple) else [state]:  # the second part has the slots
            for name, value in (attributes or {}).items():
                yield f"self.{name}", value
        for name, (namespace, key) in self._shared.items():
            yield name, namespace.get(key)


def _shared_variables(cls: type) -> dict[str, tuple[Mapping[str, Any], str]]:
    """Find the variables of classes and modules that a class's code names, directly or through the user's functions.

    Returns:
        By the name to show, the namespace and the key of each.
    """
    user_code = UserCode([cls.__module__.partition(".")[0]])
    found: dict[str, tuple[Mapping[str, Any], str]] = {}
    seen: set[tuple[int, str]] = set()

    def visit(owner: Any, namespace: Mapping[str, Any], prefix: str, names: set[str]) -> None:
        for key in sorted(names & namespace.keys()):
            if (id(owner), key) not in seen and not key.endswith("__"):
                seen.add((id(owner), key))
                if not follow(namespace[key], names):
                    found[prefix + key] = namespace, key

    def follow(value: Any, names: set[str]) -> bool:
        """Visit what some code can reach. Return False if ``value`` is data."""
        if isinstance(value, ModuleType):
            if value.__name__ in user_code:
                visit(vars(value), resolve_lazy_imports(vars(value)), f"{value.__name__}.", names)
            return True
        if isinstance(value, type):
            for base in filter(user_code.defines, value.__mro__):
                visit(base, vars(base), f"{base.__name__}.", set(vars(base)))
            return True
        function = unwrap(value) if callable(value) or isinstance(value, classmethod) else None
        if isfunction(function) and function.__module__ in user_code:
            used = {name for code in nested_code(function.__code__) for name in code.co_names}
            visit(function.__globals__, resolve_lazy_imports(function.__globals__), "", used)
        return isfunction(function)

    follow(cls, set())
    return found
