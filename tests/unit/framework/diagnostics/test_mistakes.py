"""Misspelt and misdeclared methods of a plugin are found before anything runs."""

from __future__ import annotations

import numpy as np
import pandas as pd
import pytest

from ksched.errors import InputError, PluginError
from ksched.framework.configure.registry import find as find_plugin
from ksched.framework.configure.registry import of_class, registered
from ksched.framework.decide.invoke import raw_scores
from ksched.framework.diagnostics.mistakes import check_methods, meant_methods
from ksched.framework.plugin_record import read_plugin
from tests.unit.messages import Mentions

# mypy: disable-error-code="no-untyped-def"


class Filters:
    """The base of those below: a plugin that is fine."""

    name = "P"

    def filter(self, cycle, pod, nodes):
        return None


class British(Filters):
    normaliser = object()


class Flag(Filters):
    nodeLocal = True


class LowerArgs(Filters):
    args = object()


class NoSelf(Filters):
    def score(cycle, pod, nodes):
        return None


class Short(Filters):
    def reserve(self, pod, node_name):
        return None


class Swapped(Filters):
    def score(self, pod, nodes, cycle):
        return None


@pytest.mark.parametrize(("cls", "meant"), [(British, "normalizer"), (Flag, "node_local"), (LowerArgs, "Args")])
def test_a_name_near_that_of_a_declaration_is_refused(cls: type, meant: str) -> None:
    with pytest.raises(InputError, match=f"did you mean {meant}"):
        check_methods(cls, "P")


@pytest.mark.parametrize(
    ("cls", "said", "write"),
    [
        (NoSelf, r"score \(test_mistakes.py:\d+\) has no self", "def score(self, cycle, pod, nodes)"),
        (
            Short,
            r"reserve .* takes \(self, pod, node_name\), but is called with \(self, cycle",
            "def reserve(self, cycle",
        ),
        (Swapped, "takes pod, nodes, cycle .* order", "def score(self, cycle, pod, nodes)"),
    ],
)
def test_wrong_parameters_are_told_with_their_line_and_what_to_write(cls: type, said: str, write: str) -> None:
    with pytest.raises(InputError, match=said) as raised:
        of_class(cls)
    assert f"write {write}" in str(raised.value)


class Helpers(Filters):
    """Names near those of the contract, used by the class itself, and parameters of its own."""

    def filter(self, cycle, pod, nodes, *, strict=False):
        return {"no": self.scores(nodes) < 0}

    def scores(self, nodes):
        return nodes.free("cpu")

    def reserve(self, *given):
        return None

    def remember(self):
        return None


@pytest.mark.parametrize("cls", [Filters, Helpers])
def test_what_a_class_uses_itself_is_its_own_business(cls: type) -> None:
    check_methods(cls, "P")
    assert of_class(cls).name == "P"


@pytest.mark.parametrize("name", registered())
def test_shipped_plugins_have_no_such_mistake(name: str) -> None:
    check_methods(find_plugin(name).cls, name)


def test_a_class_without_extension_points_is_told_which_method_was_to_be_one() -> None:
    class Typo:
        def help(self):
            return None

        def filtre(self, cycle, pod, nodes):
            return None

    assert meant_methods(Typo) == Mentions("extension point", "def filter(self, cycle, pod, nodes)")


@pytest.mark.parametrize(
    ("scores", "write"),
    [
        ((1.0, 2.0), "np.array(...)"),
        (pd.DataFrame({"a": [1, 2]}), "one column"),
        (pd.Series([1, 2]), "add .to_numpy()"),
        ({"a": 1, "b": 2}, "np.array([scores[name] for name in nodes.names.tolist()])"),
        (50.0, "np.full(len(nodes), 50.0)"),
        (None, "a return is missing"),
        ((score for score in (1, 2)), "in place of yielding"),
        (np.int64(3), "one number per row"),
    ],
)
def test_what_is_no_array_is_told_how_to_become_one(scores: object, write: str) -> None:
    with pytest.raises(PluginError) as raised:
        raw_scores(read_plugin(Filters()), scores, 2)
    assert write in str(raised.value)
