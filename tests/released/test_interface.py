"""The commands, options, file keys, columns and Python names of the last release remain, or have an upgrade step."""

from __future__ import annotations

import json
import pkgutil
import runpy
import sys
from enum import EnumType
from pathlib import Path

import pytest
from pydantic import BaseModel

from ksched.errors import InputError
from ksched.experiments import load_experiment
from tests.released.interface import interface
from tests.released.last_release import ROOT, releases, removed_names
from tests.released.signatures import incompatibilities, signature

RELEASE = Path(__file__).parent / list(releases(ROOT))[-1]
IMPORTS = (RELEASE / "imports.txt").read_text().splitlines()
MODULES = (RELEASE / "modules.txt").read_text().split()
REMOVED = removed_names(ROOT)


def _label(area: str, thing: str, name: str) -> str:
    """Write a Python member as ``signatures.json`` does."""
    module, _, owner = thing.rpartition(".")
    return f"{module}:{owner}.{name}" if area == "python" else f"{area}: {thing}: {name}"


def test_every_released_name_is_still_there() -> None:
    released = json.loads((RELEASE / "interface.json").read_text())
    today = interface()
    missing = [
        _label(area, thing, name)
        for area, things in released.items()
        for thing, names in things.items()
        for name in names
        if name not in today[area].get(thing, ()) and not name.startswith("_")
    ]
    gone = [f"{area}: {thing}" for area, things in released.items() for thing in things if thing not in today[area]]
    assert sorted({*gone, *missing} - REMOVED) == []


@pytest.mark.parametrize("line", IMPORTS)
def test_released_documents_import_what_they_imported(line: str) -> None:
    module, _, names = line.partition(": ")
    found = __import__(module, fromlist=names.split(", "))
    assert [name for name in names.split(", ") if not hasattr(found, name) and f"{module}:{name}" not in REMOVED] == []


def test_released_calls_still_bind() -> None:
    broken = {}
    for name, released in json.loads((RELEASE / "signatures.json").read_text()).items():
        if name in REMOVED:
            continue
        module, _, attribute = name.partition(":")
        __import__(module, fromlist=attribute.split(".")[:1])
        value = pkgutil.resolve_name(name)
        if isinstance(value, type) and issubclass(value, BaseModel):
            value.model_rebuild()  # a model that has not been used yet has no signature
        current = signature(value)
        if isinstance(value, EnumType):  # its signature is that of the Python version
            continue
        if released is not None and (current is None or any(incompatibilities(released, current))):
            broken[name] = (released, current)
    assert broken == {}


def test_load_experiment_replicates_a_trace_but_not_a_file() -> None:
    sample = Path(__file__).parent / "0.5.0" / "resampled"

    def replicates(path: Path, replicate: bool | int) -> dict[str, int] | None:
        return load_experiment(path, replicate=replicate).document.data["trace"].get("replicates")

    assert replicates(sample / "trace", False) is None
    assert replicates(sample / "trace", True)
    assert replicates(sample / "trace", 5) == {"draws": 5}
    assert replicates(sample, True) == replicates(sample, False)
    with pytest.raises(InputError, match="applies to a trace"):
        replicates(sample, 5)


@pytest.mark.parametrize(
    ("current", "broken"),
    [("a= b= c= ; d=", set()), ("a b ; c=", {"b", "b="}), ("a x= b= ; c=", {"b"}), ("a b= ; d", {"c=", "d"})],
)
def test_incompatible_signatures_are_detected(current: str, broken: set[str]) -> None:
    assert set(incompatibilities("a b= ; c=", current)) == broken


@pytest.mark.filterwarnings("ignore:.*found in sys.modules:RuntimeWarning")
@pytest.mark.parametrize("module", MODULES)
def test_released_modules_run(module: str, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> None:
    monkeypatch.setattr("sys.argv", [module, "--help"])
    monkeypatch.delitem(sys.modules, module, raising=False)  # python -m begins without it
    with pytest.raises(SystemExit):
        runpy.run_module(module, run_name="__main__", alter_sys=True)
    assert "usage" in "".join(capsys.readouterr()).lower()
