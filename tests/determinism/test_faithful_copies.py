"""A copy of the user's code behaves like the original, whichever features of Python that uses."""

import gc
import importlib
import weakref

import pytest

import ksched
from ksched.experiments.inline import Inputs
from ksched.framework.configure import registry
from ksched.framework.configure.configuration import ExtenderSpec
from ksched.framework.configure.private_copy import PrivateCopy
from ksched.framework.extensions.extender_transport import transport
from tests.determinism import test_fresh_plugins
from tests.determinism.test_fresh_plugins import submitted

folder = test_fresh_plugins.folder
PLUGIN = """\
import abc, enum, functools, itertools, struct, threading, types, typing, weakref
import ksched, numpy as np, pydantic
class Base: pass
{}
class Mine(Base):
    name = "Mine"
    def reserve(self, cycle, pod, node_name):
        {}
"""
PROGRAMS = {
    "enum with attributes": (
        "class Gpu(enum.Enum):\n A = (1, 2)\n B = (1, 2)\n def __init__(self, speed, memory): self.speed = speed\n"
        "class Bits(enum.IntFlag):\n X = 1\n Y = 2",
        "return Gpu.B.speed, Gpu((1, 2)) is Gpu.A, list(Bits.X | Bits.Y), Bits.X + 1",
    ),
    "metaclass": (
        "keys = []\nclass Meta(type):\n def __init__(cls, *parts): keys.append(cls.key)\n"
        "class Base(metaclass=Meta): key = 'a'",
        "return keys",
    ),
    "subclass hook": ("names = []\nclass Base:\n def __init_subclass__(cls): names.append(1)", "return names"),
    "generic": (
        "T = typing.TypeVar('T')\nclass Base(abc.ABC, typing.Generic[T]): pass\nBase.register(int)",
        "return isinstance(1, Base), isinstance('', Base), Base[int].__args__",
    ),
    "forward reference": (
        "class Outer(pydantic.BaseModel):\n inner: 'Inner'\nclass Inner(pydantic.BaseModel):\n x: int = 1",
        "return Outer(inner={}).inner.x",
    ),
    "single dispatch": (
        "@functools.singledispatch\ndef kind(x): return 0\nkind.register(Base, lambda x: 1)\nkind(1)",
        "return kind(1), kind(self)",
    ),
    "proxy with private slot": (
        "class Proxy:\n __slots__ = ('__to',)\n def __init__(self): self.__to = []\n"
        " def __getattr__(self, name): return getattr(self.__to, name)\nproxy = Proxy()",
        "proxy.append(1); return proxy.count(1)",
    ),
    "cycle through a set": (
        "class Node:\n def __hash__(self): return self.key\nnode = Node()\nnode.key = 1\nnode.edges = {node}",
        "return node in node.edges",
    ),
    "exception": ("class Full(Exception):\n def __init__(self, a, b): super().__init__(a)\nx = Full(1, 2)", "return x"),
    "weak references": (
        "box = Base()\nreference = weakref.ref(box)\ncounts = weakref.WeakKeyDictionary({box: 0})",
        "counts[reference()] += 1; return list(counts.values())",
    ),
    "views": (
        "grid = np.zeros((2, 2), order='F')\nwide = np.broadcast_to(grid[0], (3, 2))\n"
        "table = {}\nkeys = table.keys()\nproxy = types.MappingProxyType(table)",
        "grid[0, 1] += 1; table[len(table)] = 1; return wide.sum(), wide.flags.writeable, len(keys), len(proxy)",
    ),
    "standard library": (
        "local = threading.local()\nlocal.n = 0\nlayout = struct.Struct('i')\nturns = itertools.cycle('abc')",
        "local.n += layout.size; return local.n, next(turns)",
    ),
    "descriptors": (
        "log = []\nclass Lazy(property): pass\nclass Base:\n size = Lazy(lambda self: len(log))\n"
        " add = functools.partialmethod(lambda self, x: log.append(x), 1)",
        "self.add(); return self.size",
    ),
    "attributes that refer to each other": (
        "log = []\nclass Base:\n def __init__(self):\n  self.flat = np.zeros(2)\n  self.row = self.flat[1:]\n"
        "  self.own = []\n  self.add = self.own.append\n  self.log = log\n  self.get = lambda: (self.own, log)",
        "self.row += 1; self.add(1); self.log.append(1); return self.flat, self.get()",
    ),
    "parts of a model": (
        "load = ksched.load_once(lambda: ([1], [2]))\nmodel, scaler = load()",
        "return model is load()[0]",
    ),
}


def module_of(source, folder):
    return importlib.import_module(submitted(source, "package", folder).partition(":")[0])


def stored(policy, folder):
    (reference,) = Inputs(folder).submit({"plugins": [policy]})["plugins"]
    assert ".pkl:" in reference
    return reference


def answers(plugin):
    return [repr(plugin.reserve(None, None, None)) for _ in range(2)]


def answers_of_copy(reference):
    with PrivateCopy().active() as copy:
        result = answers(registry.find(reference).make(None))
    assert not copy.warnings
    return result


@pytest.mark.parametrize("program", PROGRAMS)
def test_a_copy_answers_like_the_original(folder, program):
    module = module_of(PLUGIN.format(*PROGRAMS[program]), folder)
    name = f"{module.__name__}:Mine"
    original = module.Mine()
    results = [answers_of_copy(reference) for reference in (name, stored(name, folder), stored(original, folder))]
    assert results == [answers(original)] * 3


@pytest.mark.slow
@pytest.mark.usefixtures("frozen_heap")
def test_a_dropped_copy_is_freed_and_finalizes_only_what_it_created(folder, capsys):
    top = "class Log:\n def __del__(self): print('closed')\nlog = Log()\nMaybe = typing.Sequence[Log]"
    module = module_of(PLUGIN.format(top, "Log()"), folder)
    with PrivateCopy().active():
        copied = weakref.ref(registry.find(f"{module.__name__}:Mine").cls)
        answers(copied()())
    gc.collect()
    assert copied() is None
    assert capsys.readouterr().out == "closed\n" * 2
    del module.log


def test_a_late_import_changes_the_runs_variables(folder):
    module = module_of(PLUGIN.format("log = []", "from . import late; return late.log is log == [1]"), folder)
    (folder / module.__package__ / "late.py").write_text("from .policy import log\nlog.append(1)")
    importlib.invalidate_caches()
    assert answers_of_copy(stored(f"{module.__name__}:Mine", folder)) == ["True"] * 2
    assert module.log == []


def test_a_shared_queue_is_warned_of(folder):
    with PrivateCopy().active() as copy:
        registry.find(submitted(PLUGIN.format("import queue\nwaiting = queue.PriorityQueue()", "pass"), "file", folder))
    assert "PriorityQueue cannot be copied" in copy.warnings[0].text


def test_a_python_extender_is_copied(folder):
    module = module_of("log = []\ndef answer(verb, args):\n log.append(verb)\n return log", folder)
    with PrivateCopy().active():
        assert transport(ExtenderSpec(urlPrefix=f"python:{module.__name__}:answer"))("filter", {}) == ["filter"]
    assert module.log == []


def test_two_unnamed_loaders_keep_their_models():
    first = ksched.load_once(lambda: [1])
    second = ksched.load_once(lambda: [2])
    model = first()
    assert second() == [2]
    assert first() is model
