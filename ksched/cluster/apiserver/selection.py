"""The selection of a list or watch: namespace, label selector and field selector."""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping, Sequence
from operator import attrgetter
from typing import Any

from ksched.cluster.apiserver.errors import bad_request
from ksched.objects.kinds import DECLARED
from ksched.objects.machinery.kind import FieldGetter
from ksched.objects.machinery.meta import KubeObject, LabelSelector
from ksched.objects.machinery.selectors import LabelSelectorMatcher

Predicate = Callable[[Any], bool]
LabelTest = Callable[[Mapping[str, str]], bool]

_COMMON: dict[str, FieldGetter] = {
    "metadata.name": attrgetter("metadata.name"),
    "metadata.namespace": attrgetter("metadata.namespace"),
}


_TERMS = re.compile(r"(?:\\.|[^\\,])+", re.DOTALL)
"""Matches the terms between commas; a backslash escapes the next character."""
_TERM = re.compile(r"(.*?)(!=|==|=)(.*)", re.DOTALL)


def selectable_fields(model: type[KubeObject]) -> dict[str, FieldGetter]:
    """Return the fields that selectors may name. Cluster-scoped kinds with fields of their own lack the namespace."""
    own = DECLARED[model].fields
    common = _COMMON if model.NAMESPACED or not own else {"metadata.name": _COMMON["metadata.name"]}
    return {**common, **own}


def _unknown(model: type[KubeObject], field: str) -> str:
    """Word the error for an unsupported field. Upstream's text differs for Jobs and for kinds with own fields."""
    if model.KIND == "Job":
        return f'field label "{field}" not supported for Job'
    if DECLARED[model].fields:
        return f"field label not supported: {field}"
    return f'"{field}" is not a known field selector: only "metadata.name", "metadata.namespace"'


def _unescaped(value: str) -> str:
    if found := re.search(r"\\([^\\,=]|$)", value):
        raise bad_request(f"invalid field selector: invalid escape sequence: {found[0]}")
    if found := re.search(r"(?<!\\)(?:\\\\)*=", value):
        raise bad_request(f"invalid field selector: unescaped character in value: {ord('=')}")
    return re.sub(r"\\(.)", r"\1", value)


class FieldSelector:
    """A comma-separated list of ``field=value``, ``field==value`` and ``field!=value``; all must hold."""

    def __init__(self, model: type[KubeObject], text: str) -> None:
        self.text = text
        self._equal: list[tuple[str, FieldGetter, str]] = []
        self._not_equal: dict[str, tuple[FieldGetter, set[str]]] = {}
        known = selectable_fields(model)
        for part in sorted(filter(None, _TERMS.findall(text))):
            found = _TERM.fullmatch(part)
            if found is None:
                raise bad_request(f"invalid selector: '{text}'; can't understand '{part}'")
            field, operator, value = found[1], found[2], _unescaped(found[3])
            if field not in known:
                raise bad_request(_unknown(model, field))
            if operator == "!=":
                self._not_equal.setdefault(field, (known[field], set()))[1].add(value)
            else:
                self._equal.append((field, known[field], value))

    def tests(self) -> list[Predicate]:
        """Return the requirements as predicates, all of which a selected object satisfies."""
        return [
            *(_equals(getter, value) for _, getter, value in self._equal),
            *(_differs(getter, values) for getter, values in self._not_equal.values()),
        ]

    def exact(self, field: str) -> str | None:
        """Return the value that ``field`` must equal, if the selector requires one."""
        return next((value for name, _, value in self._equal if name == field), None)


class Selection:
    """The parameters of a list or watch. Raises ApiError 400 for an invalid selector."""

    __slots__ = ("by_namespace_alone", "everything", "fields", "is_one_test", "matches", "namespace")

    def __init__(
        self,
        model: type[KubeObject],
        namespace: str | None = None,
        label_selector: LabelSelector | Mapping[str, str] | LabelTest | None = None,
        field_selector: str | None = None,
    ) -> None:
        self.namespace = namespace
        self.fields = FieldSelector(model, field_selector) if field_selector else None
        tests = self.fields.tests() if self.fields is not None else []
        if namespace is not None:
            tests.append(lambda obj: obj.metadata.namespace == namespace)
        if label_selector is not None:
            selected = label_selector if callable(label_selector) else LabelSelectorMatcher(label_selector).matches
            tests.append(lambda obj: selected(obj.metadata.labels))
        self.everything = not tests
        self.by_namespace_alone = not field_selector and label_selector is None
        self.is_one_test = len(tests) == 1
        # Called for every change and watch: a single test needs no loop around it.
        self.matches: Predicate = tests[0] if len(tests) == 1 else _all_of(tests)
        """Whether an object is selected."""


def _equals(getter: FieldGetter, value: str) -> Predicate:
    if not value:
        return lambda obj: not getter(obj)
    return lambda obj: getter(obj) == value


def _differs(getter: FieldGetter, values: set[str]) -> Predicate:
    unwanted = values | {None} if "" in values else values
    return lambda obj: getter(obj) not in unwanted


def _all_of(tests: Sequence[Predicate]) -> Predicate:
    def matches(obj: Any) -> bool:
        for test in tests:  # noqa: SIM110 - a generator costs more than the tests
            if not test(obj):
                return False
        return True

    return matches
