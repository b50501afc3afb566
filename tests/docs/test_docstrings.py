"""The functions of the Python reference are documented in full, and every example in a docstring runs."""

from __future__ import annotations

import ast
import doctest
import inspect
import pkgutil
import re
import shutil
from pathlib import Path

import griffe
import numpy as np
import pytest
from python_reference import documented_names

import ksched
from ksched.report import statistics

ROOT = Path(__file__).resolve().parents[2]
DOCUMENTED = {name: pkgutil.resolve_name(name) for name in documented_names()}
FUNCTIONS = [name for name, value in DOCUMENTED.items() if inspect.isfunction(value)]
ASSUMED = {"ksched": ksched, "np": np, "stats": statistics}
"""The imports that the reference tells its readers to make."""
LONG_EXAMPLES = ("run_benchmark",)


def docstrings_with_examples():
    for path in sorted([*ROOT.glob("ksched/**/*.py"), *ROOT.glob("plugins/**/*.py")]):
        if ">>> " in (source := path.read_text("utf-8")):
            for node in ast.walk(ast.parse(source)):
                documented = isinstance(node, ast.Module | ast.ClassDef | ast.FunctionDef)
                if documented and ">>> " in (text := ast.get_docstring(node) or ""):
                    name = getattr(node, "name", "")
                    marks = [pytest.mark.release] if name in LONG_EXAMPLES else []
                    yield pytest.param(text, id=f"{path.relative_to(ROOT)}:{name}", marks=marks)


def run_examples(docstring):
    test = doctest.DocTestParser().get_doctest(docstring, {"__name__": "example", **ASSUMED}, "example", None, 0)
    report = []
    runner = doctest.DocTestRunner(verbose=False, optionflags=doctest.ELLIPSIS | doctest.NORMALIZE_WHITESPACE)
    failed, attempted = runner.run(test, out=report.append)
    assert attempted and not failed, "".join(report)


@pytest.fixture(scope="module")
def example_results(tmp_path_factory):
    """A folder in which the example of run_experiment has run."""
    folder = tmp_path_factory.mktemp("example")
    with pytest.MonkeyPatch.context() as patch:
        patch.chdir(folder)
        run_examples(inspect.getdoc(ksched.run_experiment))
    return folder


@pytest.mark.slow
@pytest.mark.parametrize("docstring", list(docstrings_with_examples()))
def test_an_example_prints_what_it_shows(docstring, tmp_path, monkeypatch, request):
    if "results/example" in docstring:
        shutil.copytree(request.getfixturevalue("example_results"), tmp_path, dirs_exist_ok=True)
    monkeypatch.chdir(tmp_path)
    run_examples(docstring)


def test_a_wrong_example_fails():
    with pytest.raises(AssertionError, match="Expected"):
        run_examples(">>> 1 + 1\n3")


@pytest.mark.parametrize("name", FUNCTIONS)
def test_a_function_documents_its_arguments_result_errors_and_an_example(name):
    function = DOCUMENTED[name]
    parsed = griffe.Docstring(function.__doc__).parse("google", warnings=False)
    sections = {section.kind.value: section.value for section in parsed}
    signature = inspect.signature(function)
    assert {parameter.name.lstrip("*") for parameter in sections["parameters"]} == set(signature.parameters)
    assert ("returns" in sections) == (signature.return_annotation != "None")
    assert "raises" in sections or not re.search(r"^\s+raise ", inspect.getsource(function), re.MULTILINE)
    assert "examples" in sections


def test_the_reference_has_every_export_of_the_packages_for_users():
    for package in (ksched, ksched.report, statistics, ksched.testing, ksched.traces):
        exports = {name: getattr(package, name) for name in package.__all__}
        assert [name for name, value in exports.items() if callable(value) and value not in DOCUMENTED.values()] == []
