"""A plugin from a package is identified by the code and the variables that run."""

import importlib
import sys

import pytest

from ksched.errors import InputError
from ksched.experiments.inline import Inputs
from ksched.framework.configure import registry
from tests.unit.experiments.evaluation.test_evaluate import evaluate, waits

POLICY = """
from . import settings
from .helper import is_used

class Mine:
    name = "Mine"
    weight = 100

    def score(self, cycle, pod, nodes):
        settings.CALLS += 1
        return self.weight * (is_used(nodes) == settings.PACK)

class Late:
    name = "Late"

    def score(self, cycle, pod, nodes):
        from . import late

        return late.SCORE
"""
FILES = {
    "policy.py": POLICY,
    "settings.py": "PACK = True\nCALLS = 0\n",
    "helper.py": "def is_used(nodes):\n    return nodes.free('cpu') < nodes.allocatable('cpu')\n",
    "late.py": "SCORE = 1\n",
}
NAMED = "mylib.policy:Mine"


def forget():
    for name in [name for name in sys.modules if name.partition(".")[0] == "mylib"]:
        del sys.modules[name]


@pytest.fixture(params=["package", "namespace"])
def mylib(request, tmp_path, monkeypatch):
    (tmp_path / "mylib").mkdir()
    for name, text in (FILES | ({"__init__.py": ""} if request.param == "package" else {})).items():
        (tmp_path / "mylib" / name).write_text(text)
    monkeypatch.syspath_prepend(tmp_path)
    monkeypatch.setattr(sys, "dont_write_bytecode", True)
    yield __import__("mylib.policy")
    forget()


def edit(module, old, new):
    with open(module.__file__, "r+") as file:
        text = file.read()
        file.seek(0)
        file.write(text.replace(old, new))
        file.truncate()


def identity(plugin):
    return registry.find(Inputs().plain(plugin)).source_hash()


def test_a_class_follows_the_code_in_memory(mylib):
    before = identity(mylib.policy.Mine)
    edit(mylib.helper, " < ", " == ")
    assert identity(mylib.policy.Mine) == before
    forget()
    assert identity(importlib.import_module("mylib.policy").Mine) != before


@pytest.mark.parametrize("is_named", [False, True])
@pytest.mark.parametrize(("owner", "name", "value"), [("settings", "PACK", False), ("Mine", "weight", 7)])
def test_a_variable_that_is_set_in_memory_counts(mylib, is_named, owner, name, value):
    plugin, owner = NAMED if is_named else mylib.policy.Mine, getattr(mylib.policy, owner)
    before, written = identity(plugin), getattr(owner, name)
    setattr(owner, name, value)
    assert identity(plugin) != before
    setattr(owner, name, written)
    assert identity(plugin) == before


def test_the_state_of_a_named_plugin_does_not_count(mylib):
    before = identity(NAMED)
    mylib.settings.CALLS = 5
    assert identity(NAMED) == before


@pytest.mark.parametrize("was_hashed", [False, True])
@pytest.mark.parametrize(
    ("module", "old", "new"), [("helper", " < ", " == "), ("policy", "    weight = 100", "    def filter(self): ...")]
)
def test_a_named_plugin_that_was_edited_after_its_import_is_refused(mylib, was_hashed, module, old, new):
    if was_hashed:
        identity(NAMED)
    edit(getattr(mylib, module), old, new)
    with pytest.raises(InputError, match=f"mylib.{module} was edited after"):
        identity(NAMED)


def test_a_comment_or_a_reload_lets_a_named_plugin_run(mylib):
    edit(mylib.helper, "def ", "# a comment\ndef ")
    before = identity(NAMED)
    edit(mylib.helper, " < ", " == ")
    importlib.reload(mylib.helper)
    assert identity(NAMED) != before


def test_an_import_inside_a_method_counts(mylib, tmp_path):
    before = identity(mylib.policy.Late)
    (tmp_path / "mylib" / "late.py").write_text("SCORE = 2\n")
    assert identity(mylib.policy.Late) != before


def test_a_package_that_cannot_be_pickled_is_identified_by_its_files(mylib):
    mylib.settings.LOCK = __import__("threading").Lock()
    before = identity(mylib.policy.Mine)
    mylib.settings.PACK = False
    assert identity(mylib.policy.Mine) != before


@pytest.mark.slow
@pytest.mark.parametrize("mylib", ["package"], indirect=True)
def test_workers_run_the_variables_in_memory(mylib, tmp_path):
    policies, keys = {"mine": mylib.policy.Mine, "default": {}}, {"output": tmp_path / "kept", "jobs": 2}
    assert waits(evaluate(policies, **keys))["mine"] == 0
    mylib.settings.PACK = False
    assert waits(evaluate(policies, **keys))["mine"] == 98
