"""The keys of an experiment while its defaults are filled in, and the choices that were made."""

from __future__ import annotations

import math
from collections.abc import Iterable, Mapping, Sequence
from copy import deepcopy
from dataclasses import replace
from typing import Any, NamedTuple

import yaml

from ksched.common.documents import Document, KeyPath, merge
from ksched.common.documents.yaml_dialect import dump
from ksched.experiments.file import Choice, Experiment, read_experiment
from ksched.experiments.study.facts import Message


class Setting(NamedTuple):
    """A key such as ``primary`` or ``trace.replay.start``, for all values of its axis or for the one ``of``.

    Without a reason it is no choice, but spells out the user's own value of a fragment's key, which it replaces.
    """

    key: str
    value: Any
    reason: str | None
    of: str | None = None


class Explained(NamedTuple):
    """A choice that is only listed, with the key that changes it."""

    key: str
    value: Any
    reason: str


Step = Setting | Explained | Message
"""What a step of the resolution returns."""


class Draft:
    """An editable copy of an experiment's keys.

    Attributes:
        keys: The top-level keys.
        policies: The fragments of the policies by label. They are an axis, however they were given.
        messages: What the steps have to tell the user.
    """

    def __init__(self, given: Experiment) -> None:
        self._given = given
        self._choices: dict[Choice, None] = {}
        self._origins: dict[KeyPath, KeyPath] = {}
        """Where the user wrote each value that is now somewhere else."""
        self._fragments: dict[str, dict[str, dict[str, Any]]] = {}
        self.messages: list[Message] = []
        self.keys: dict[str, Any] = deepcopy(given.document.data)
        self.keys["defaults"] = "fixed"
        self.keys.pop("rivals", None)
        self.keys.pop("policy", None)
        if "policy" not in self.keys.setdefault("axes", {}):
            self.keys["axes"] = {"policy": {}, **self.keys["axes"]}
        self.policies = self.fragments("policy") if given.axes["policy"].values[0].at else {}

    def fragments(self, axis: str) -> dict[str, dict[str, Any]]:
        """Return the values of an axis or a top-level key by name, as mappings that may be edited."""
        if axis in self._fragments:
            return self._fragments[axis]
        values = self._given.axes[axis].values if axis in self._given.axes else ()
        fragments = {value.name: deepcopy(value.value) for value in values} or {axis: {}}
        if axis in self.keys["axes"]:
            self.keys["axes"][axis] = fragments
            self._origins |= {("axes", axis, value.name): value.at for value in values}
        else:
            (self.keys[axis],) = fragments.values()
        self._fragments[axis] = fragments
        return fragments

    def apply(self, steps: Iterable[Step]) -> None:
        """Set the chosen keys, and keep their reasons and the messages."""
        for step in steps:
            if not isinstance(step, Setting | Explained):
                self.messages.append(step)
                continue
            if step.reason is not None:
                self._choices[Choice(step.key, _one_line(step.value), step.reason)] = None
            if isinstance(step, Setting):
                self._set(step)

    def _set(self, setting: Setting) -> None:
        first, *path = setting.key.split(".")
        value = nested(path, setting.value)
        if not path:
            self.keys[first] = value
        elif first == "axes":
            self.keys[first] |= value
        else:
            for name, fragment in self.fragments(first).items():
                if setting.of in (None, name):
                    fragment.update(value if setting.reason is None else merge(deepcopy(value), fragment))

    def experiment(self, title: str, asks: tuple[str, ...]) -> Experiment:
        """Read the keys as an experiment. Its text begins with the comment ``title``, and with the choices."""
        self.keys["axes"]["policy"] = self.policies
        document = _Resolved(self.keys, self._given.document, self._origins)
        comments = [title, *(f"#   {' '.join(str(choice).split())}" for choice in self._choices)]
        document.text = "\n".join([*comments, dump([document.as_typed(self.keys)], is_compact=True)])
        return replace(read_experiment(document, self._given.path), choices=tuple(self._choices), asks=asks)


class _Resolved(Document):
    """Resolved keys, whose errors name the place at which the user gave them."""

    def __init__(self, data: dict[str, Any], given: Document, origins: Mapping[KeyPath, KeyPath]) -> None:
        super().__init__(data, given.file)
        self._given = given
        self._origins = origins

    def place(self, path: Sequence[str | int] = ()) -> str | None:
        return self._given.place(self._origin(path))

    def name(self, path: Sequence[str | int]) -> str:
        return self._given.name(self._origin(path))

    def written(self, path: Sequence[str | int]) -> str | None:
        return self._given.written(self._origin(path))

    def _origin(self, path: Sequence[str | int]) -> KeyPath:
        axis_value = tuple(path[:3])
        return (*self._origins.get(axis_value, axis_value), *path[3:])


def nested(path: Sequence[str], value: Any) -> Any:
    """Put a value under the keys of a path."""
    for key in reversed(path):
        value = {key: value}
    return value


def _one_line(value: Any) -> str:
    in_list = yaml.safe_dump([value], default_flow_style=True, width=math.inf, sort_keys=False, allow_unicode=True)
    return in_list.strip()[1:-1]
