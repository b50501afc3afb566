"""The list of the public API has all that the manual uses."""

from __future__ import annotations

import inspect
import json
import pkgutil
import re
from contextlib import suppress
from functools import cache
from importlib import import_module
from pathlib import Path
from types import ModuleType

import pytest
from public_api import public_api, without_entry
from public_names import listed, plugin_classes, public_members, runnable_modules, value_of
from python_reference import api_pages

from tests.released.freeze import public_signatures

ROOT = Path(__file__).resolve().parents[2]
PACKAGE = r"ksched(?:_plugins)?"
IMPORT = re.compile(rf"^(?:>>>)?\s*from ({PACKAGE}[\w.]*) import (\([^)]*\)|[\w, ]+)", re.MULTILINE)
DOTTED = re.compile(rf"(?<![\w./-]){PACKAGE}(?:\.\w+)+(?::\w+)?")
CODE = re.compile(r"^```(\w*)[^\n]*\n(.*?)^```|`([^`\n]+)`", re.MULTILINE | re.DOTALL)
MEMBER = re.compile(r"(\w*)(?<=[\w)\]])(?<!\[\])\.(?=([a-z]\w*))")
"""An attribute, with the name before it. A key such as ``pools[].taints`` is none."""
MODULE_PATH = re.compile(rf"\b(?:{PACKAGE}|np|pd)(?:\.[a-z]\w*)*")
VARIABLES = {"cycle": "Cycle", "jobs": "JobTable", "nodes": "NodeView", "plan": "JobPlan", "pod": "PodView"}
"""The arguments of a plugin's methods, with their classes."""
FILE_KEYS = {"run_time.neighbours"}
"""The keys of files that look like a use of an internal member."""
INTERNAL_ARGUMENTS = {
    *("Container", "ExpectedPod", "Listers", "PodSandbox", "RuntimeContainer"),  # ksched passes them to a user's hook
    *("EvictionOrder", "HostPort", "Manifest"),  # a public member returns them
    *("KubeObject", "PodSelector"),  # a Pod or a mapping will do
    *("Taint", "Then"),  # they describe a user's callback
    "LinkQuality",  # the guide to faults refers to Etcd.disturb
}
"""The internal classes that a public method may require."""

pytestmark = pytest.mark.slow


@cache
def manual() -> str:
    """Return the text of all pages and notebooks. Of the Python reference, it has only the outlines."""
    generated = set(ROOT.glob("docs/api/*.md"))
    patterns = ("README.md", "docs/**/*.md", "docs/tools/api/*.md.in")
    paths = {path for pattern in patterns for path in ROOT.glob(pattern)} - generated
    pages = [path.read_text("utf-8") for path in sorted(paths)]
    for path in ROOT.glob("docs/notebooks/*.ipynb"):
        for cell in json.loads(path.read_text("utf-8"))["cells"]:
            source = "".join(cell["source"])
            pages.append(f"```python\n{source}\n```" if cell["cell_type"] == "code" else source)
    return "\n".join(pages)


def split_after_module(dotted):
    """Return the module and the name in a dotted path; None for a module, or for what is not Python, like a label."""
    module, *rest = re.split("[.:]", dotted)
    for part in rest:
        if not isinstance(getattr(import_module(module), part, import_module(module)), ModuleType):
            return module, part
        try:
            module = import_module(f"{module}.{part}").__name__
        except ImportError:
            break
    return None


def unlisted_names(text):
    used = {split_after_module(dotted) for dotted in set(DOTTED.findall(text))} - {None}
    for module, names in IMPORT.findall(text):
        used |= {(module, name) for name in re.findall(r"\w+", re.sub(r" as \w+", "", names))}
    return sorted(used - listed().keys())


def own_members(cls):
    """Return the methods and attributes that ksched's source gives to a class or its instances."""
    members = set()
    for base in cls.__mro__:
        if base.__module__.startswith("ksched"):
            members.update(vars(base), inspect.get_annotations(base))
            with suppress(OSError):  # a generated class has no source
                members.update(re.findall(r"\bself\.(\w+)(?::[^=\n]+|[),]+)? = ", inspect.getsource(base)))
    return members


@cache
def members_by_class():
    """Map the name of each public class to its public members, and to its others."""
    found = {}
    for name in listed():
        if inspect.isclass(cls := value_of(name)):
            public, internal = found.setdefault(name[1], (set(), set()))
            public |= public_members(cls)
            internal |= own_members(cls)
    return {name: (public, internal - public) for name, (public, internal) in found.items()}


def unlisted_members(text):
    """List the uses of internal members of public classes, in Python blocks and inline code.

    After anything but a class or a plugin's argument, a member counts as public if it is so in any class.
    """
    classes = members_by_class()
    public = set().union(*(public for public, _ in classes.values()))
    internal = set().union(*(internal for _, internal in classes.values())) - public
    code = [block or inline for language, block, inline in CODE.findall(text) if inline or language.startswith("py")]
    found = set()
    for owner, member in MEMBER.findall(MODULE_PATH.sub("", "\n".join(code))):
        name = VARIABLES.get(owner, owner)
        if member in (classes[name][1] if name in classes else internal):
            found.add(f"{owner}.{member}")
    return sorted(found - FILE_KEYS)


def test_the_manual_uses_only_listed_names() -> None:
    assert unlisted_names(manual()) == []
    assert set(re.findall(r"python -m (ksched\.[\w.]+)", manual())) <= set(runnable_modules())


def test_the_manual_uses_only_listed_members() -> None:
    assert unlisted_members(manual()) == []


def test_an_unlisted_function_or_class_is_noticed() -> None:
    page = "`ksched.runs.simulation.simulate` and `ksched.evaluate`\nfrom ksched.errors import InputError, nearest"
    assert unlisted_names(page) == [("ksched.errors", "nearest"), ("ksched.runs.simulation", "simulate")]


def test_an_unlisted_member_is_noticed() -> None:
    page = "`Framework.break_tie`, `pod.version`, `pod.priority`\n```python\nmake().node_local_check.is_due\n```"
    assert unlisted_members(page) == [".node_local_check", "Framework.break_tie", "pod.version"]


def test_every_listed_name_and_member_exists() -> None:
    missing = []
    for name, members in listed().items():
        present = own_members(value_of(name)) if members else ()
        missing += [(name, member) for member in members if member not in present]
    assert missing == []


def test_the_list_has_the_shipped_plugins_and_nothing_of_the_engine() -> None:
    assert plugin_classes().keys() <= listed().keys()
    assert [module for module, _ in listed() if module.startswith(("ksched.runs", "ksched.cluster.scheduler"))] == []


def test_every_public_class_and_function_is_in_the_python_reference() -> None:
    names = listed().keys() - plugin_classes().keys()
    missing = {name: value_of(name) for name in without_entry(names)}
    assert [name for name, value in missing.items() if inspect.isclass(value) or inspect.isfunction(value)] == []


@cache
def entries():
    """Map each object of the Python reference to the text of its entry."""
    found = re.findall(r"^### `(\S+)`(.*?)(?=^##|\Z)", "\n".join(api_pages().values()), re.MULTILINE | re.DOTALL)
    return {pkgutil.resolve_name(name): text for name, text in found}


def test_every_listed_name_is_shown_with_its_import_path() -> None:
    shown = {tuple(path.rsplit(".", 1)) for path in re.findall(r"`([\w.]+)`", "\n".join(api_pages().values()))}
    for row in re.findall(r"^\| `.*", public_api(), re.MULTILINE):
        module, *names = re.findall(r"`(.+?)`", row)
        shown |= {tuple(f"{module}.{name}".rsplit(".", 1)) for name in names}
    assert listed().keys() - shown == set()


def test_the_python_reference_shows_every_listed_member() -> None:
    missing = []
    for name, members in listed().items():
        if not members or name in plugin_classes():
            continue
        cls = value_of(name)
        text = "\n".join(entries().get(base, "") for base in cls.__mro__)
        shown = set(re.findall(r"`(\w+)", text))
        if "Its fields are [these keys]" in text:
            shown.update(cls.model_fields)
        missing += [(name, member) for member in members if member not in shown]
    assert missing == []


def test_every_attribute_that_the_python_reference_describes_is_listed() -> None:
    unlisted = []
    for cls in filter(inspect.isclass, entries()):
        section = re.search(r"^\*\*Attributes:\*\*\n\n((?:.+\n)+)", entries()[cls], re.MULTILINE)
        if section:
            described = set(re.findall(r"^- `(\w+)`", section[1], re.MULTILINE))
            unlisted += [(cls.__name__, name) for name in described - public_members(cls)]
    assert unlisted == []


def required_classes(method):
    """Return the names of ksched's classes in the annotations of the parameters that have no default."""
    parameters = inspect.signature(method).parameters.values()
    annotations = [str(parameter.annotation) for parameter in parameters if parameter.default is parameter.empty]
    found = set()
    for name in re.findall(r"(?<![\w.])[A-Z]\w+", " ".join(annotations)):
        value = method.__globals__.get(name)
        if value is None or (inspect.isclass(value) and value.__module__.startswith("ksched")):
            found.add(name)  # a missing one is imported only for type checking
    return found - {"None"}


def test_no_listed_method_requires_an_argument_of_an_internal_class() -> None:
    found = set()
    for name, members in listed().items():
        if name in plugin_classes():  # ksched passes the arguments of hooks
            continue
        for member in members:
            method = getattr(value_of(name), member, None)
            if inspect.isfunction(method) or inspect.ismethod(method):
                found |= required_classes(method)
    assert sorted(found - {name for _, name in listed()}) == sorted(INTERNAL_ARGUMENTS)


def test_a_release_freezes_the_listed_names_and_members() -> None:
    frozen = public_signatures()
    assert {tuple(name.partition(":")[::2]) for name in frozen if "." not in name.partition(":")[2]} == listed().keys()
    assert frozen["ksched:Framework.schedule"] == "self pod cycle= ; top="
    assert "ksched:Framework.choose" not in frozen
