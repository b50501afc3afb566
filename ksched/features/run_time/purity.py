"""Find out whether a user's run-time model changes itself when it is asked a question."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Container, Iterator, Mapping
from inspect import isfunction, unwrap
from types import ModuleType
from typing import Any, TypeVar

from ksched.errors import InputError
from ksched.framework.configure.checksums import Checksum
from ksched.framework.configure.loaded_modules import nested_code
from ksched.framework.configure.models import shared_parts
from ksched.framework.configure.user_code import UserCode

T = TypeVar("T")

_FREE_COST = 100_000
"""What the checks of one variable may cost before questions have to pay for them."""


class PurityCheck:
    """Compares the variables of a model before and after the questions that are asked for a policy.

    The checks of a variable may cost about as much as the questions, so a large one is checked only around some of
    them. A model without hooks must never change at all, and :meth:`finish` finds what those checks have missed.
    """

    def __init__(self, instance: object, *, has_hooks: bool) -> None:
        self._instance = instance
        self._shared = _shared_variables(type(instance))
        self._constants = shared_parts()
        self._questions = 0
        self._spent: Counter[str] = Counter()
        self._initial = None if has_hooks else self._checksums(())

    def around(self, ask: Callable[[], T], questions: int) -> T:
        """Call ``ask``, which asks so many ``questions``. Raise InputError if the model has changed."""
        self._questions += questions
        skipped = {name for name, cost in self._spent.items() if cost > _FREE_COST + self._questions}
        before = self._checksums(skipped) if self._initial is None else self._initial
        answer = ask()
        self._compare(before, skipped)
        return answer

    def finish(self) -> None:
        """Check a model without hooks once more, if it has been asked."""
        if self._initial is not None and self._questions:
            self._compare(self._initial, ())

    def _compare(self, before: Mapping[str, int], skipped: Container[str]) -> None:
        changed = {name for name, _ in before.items() ^ self._checksums(skipped).items() if name not in skipped}
        if changed:
            raise InputError(
                f"{type(self._instance).__name__} changes {min(changed)} when it is asked about a pod, but the policy "
                "also asks about nodes on which the pod never runs",
                where="run_time.model",
                hint="change the state only in pod_started(self, pod, node) and pod_ended(self, pod, node); "
                "load data in __init__, and remember answers with functools.cache",
            )

    def _checksums(self, skipped: Container[str]) -> dict[str, int]:
        sums = {}
        for name, value in self._variables():
            if name not in skipped:
                checksum = Checksum(value, self._constants)
                sums[name] = checksum.value
                self._spent[name] += checksum.cost
        return sums

    def _variables(self) -> Iterator[tuple[str, object]]:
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
                visit(vars(value), vars(value), f"{value.__name__}.", names)
            return True
        if isinstance(value, type):
            for base in filter(user_code.defines, value.__mro__):
                visit(base, vars(base), f"{base.__name__}.", set(vars(base)))
            return True
        function = unwrap(value) if callable(value) or isinstance(value, classmethod) else None
        if isfunction(function) and function.__module__ in user_code:
            used = {name for code in nested_code(function.__code__) for name in code.co_names}
            visit(function.__globals__, function.__globals__, "", used)
        return isfunction(function)

    follow(cls, set())
    return found
