"""Every policy that ships says in its docstring what the gallery shows."""

from __future__ import annotations

import re
from pathlib import Path
from typing import Any

import pytest
import yaml
from gallery import THE_SCHEDULER, folder_of, usage
from write_reference import shipped_plugins

from ksched.framework.configure.about import About, about
from ksched.framework.configure.registry import registered
from ksched.runs.policies import PolicyFragment
from ksched.runs.policies.expansion import scheduler_source

SHIPPED = shipped_plugins()
POLICIES = {name: cls for name, cls in SHIPPED.items() if folder_of(cls) != THE_SCHEDULER}
EXAMPLE = '''
    class {name}:
        """The idea in one sentence: which node or pod comes first, and why.

        Source: Author et al., Title, Conference year (or the upstream project; or "an example, ...")
        Measured: experiments/quickstart   (no figures: editing a plugin invalidates its stored runs)
        Claimed: what the paper says it gains; Measured, Claimed or both
        Use: score: {{{name}: 1}}, filter: [GpuShare]   (only where the short form is more than its name)
        """'''


def missing(name: str, said: About) -> str:
    """What its author has to add to a plugin's docstring for the gallery, "" if nothing."""
    lacks = []
    if not said.idea.endswith(".") or len(said.idea) > 160:
        lacks.append("a first paragraph of one sentence, 160 characters at most, that tells the idea")
    if not said.source:
        lacks.append("a line 'Source: ...'")
    if not (said.measured or said.claimed):
        lacks.append("a line 'Measured: ...' or 'Claimed: ...' that says when it wins")
    return f"the docstring of class {name} lacks {' and '.join(lacks)}. Write:{EXAMPLE.format(name=name)}" * bool(lacks)


@pytest.mark.parametrize("name", POLICIES)
def test_every_policy_says_its_idea_its_source_and_when_it_wins(name: str) -> None:
    assert not (found := missing(name, about(POLICIES[name]))), found
    for experiment in filter(None, about(POLICIES[name]).measured.split(", ")):
        assert (Path(__file__).parents[2] / experiment / "README.md").is_file()


def by_class(written: str) -> str:
    """Names that the installation does not know yet as module:Class."""
    new = {name: f'"{cls.__module__}:{cls.__qualname__}"' for name, cls in SHIPPED.items() if name not in registered()}
    return re.sub(r"\w+", lambda word: new.get(word[0], word[0]), written)


@pytest.mark.parametrize("name", POLICIES)
def test_an_experiment_accepts_what_the_gallery_says_to_write(name: str) -> None:
    cls = POLICIES[name]
    written = yaml.safe_load(f"{{{by_class(usage(name, cls, about(cls)))}}}")
    loaded = scheduler_source(PolicyFragment.model_validate(written), Path(), where=name).load()
    assert cls in [plugin.cls for profile in loaded.profiles for plugin in profile.plugins()]


def test_an_author_is_told_what_to_add() -> None:
    class Silent:
        """Places pods."""

    found = missing("Silent", about(Silent))
    assert "lacks a line 'Source: ...' and a line 'Measured: ...' or 'Claimed: ...'" in found
    assert "class Silent:" in found


def test_a_docstring_is_read_field_by_field() -> None:
    class Told:
        """Packs pods
        as tightly as ``cpu`` allows.

        It does more than that.

        Source: a paper
            of two lines
        Measured: 3 s less

        Use: score: {Told: 2}
        Not a field: so it belongs to the line above
        """

    assert about(Told) == About(
        "Packs pods as tightly as cpu allows.",
        source="a paper of two lines",
        measured="3 s less",
        use="score: {Told: 2} Not a field: so it belongs to the line above",
        more="It does more than that.",
    )


def test_a_plugin_without_a_docstring_says_nothing() -> None:
    quiet: Any = type("Quiet", (), {})
    assert about(quiet) == About("")
