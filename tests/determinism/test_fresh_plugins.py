"""A run does not depend on the runs that its process did before, wherever a plugin keeps its state."""

from __future__ import annotations

import sys
from itertools import count
from random import Random

import numpy as np
import pytest

import ksched
from ksched.errors import KschedError

SPELLINGS = {
    "instance attribute": ("", "self.n = getattr(self, 'n', 0) + 1; n = self.n"),
    "class attribute": ("", "Mine.calls += 1; n = Mine.calls"),
    "container of the class": ("", "self.seen.append(1); n = len(self.seen)"),
    "new attribute of the class": ("", "Mine.more = getattr(Mine, 'more', 0) + 1; n = Mine.more"),
    "global": ("total = 0", "global total; total += 1; n = total"),
    "nested counter": (
        "import collections\nby = {'a': collections.Counter(x=2)}",
        "by['a']['x'] += 1; n = by['a']['x']",
    ),
    "default argument": ("def more(into=[]):\n    into.append(1)\n    return len(into)", "n = more()"),
    "closure": (
        "def make(n=0):\n    def more():\n        nonlocal n\n        n += 1\n        return n\n    return more\n"
        "more = make()",
        "n = more()",
    ),
    "object": ("class Box:\n    __slots__ = ('n',)\nbox = Box()\nbox.n = 0", "box.n += 1; n = box.n"),
    "array": ("used = np.zeros(3, dtype=int)", "used[1] += 1; n = used[1]"),
    "large array": ("used = np.zeros(200_000, dtype=int)", "used[1] += 1; n = used[1]"),
    "data frame": ("import pandas\nframe = pandas.DataFrame({'n': [0]})", "frame.loc[0, 'n'] += 1; n = frame.n[0]"),
    "iterator": ("import itertools\nnumbers = itertools.cycle(range(97))", "n = next(numbers)"),
    "bound method": ("import random\ndraw = random.Random(1).random", "n = int(99 * draw())"),
    "NumPy generator": ("rng = np.random.default_rng(1)", "n = rng.integers(99)"),
    "global generators": ("import random", "n = random.randrange(99) + np.random.randint(99)"),
    "cache": (
        "import functools, random\nr = random.Random(1)\n@functools.cache\ndef of(uid):\n    return r.randrange(99)",
        "n = of(pod.name)",
    ),
    "cached container": (
        "import functools\n@functools.cache\ndef spread_load(key):\n    return [0]\nspread_load(1)",
        "spread_load(1)[0] += 1; n = spread_load(1)[0]",
    ),
    "changed result of a file": (
        "import functools, os\n@functools.cache\ndef read():\n    with open(os.devnull) as file:\n        return [0]",
        "read()[0] += 1; n = read()[0]",
    ),
    "draw after reading a file": (
        "import functools, os\n@functools.cache\ndef read():\n    open(os.devnull).close()\n"
        "    return np.random.randint(99)",
        "n = read()",
    ),
    "count after reading a file": (
        "import functools, os\nseen = []\n@functools.cache\ndef read():\n    open(os.devnull).close()\n"
        "    seen.append(1)\n    return 1",
        "n = read() + len(seen)",
    ),
}
PLUGIN = """\
import numpy as np
{}

class Mine:
    name = "Mine"
    calls = 0
    seen = []

    def score(self, cycle, pod, nodes):
        {}
        return (np.arange(len(nodes.names)) * 37 + int(n) * 29) % 101
"""
NODES = [{"name": f"n{number}", "cpu": 4, "mem_gb": 16} for number in range(5)]
_draw, _names = Random(1), count()
JOBS = [{"submit": 10 * n, "cpu": _draw.randint(1, 4), "mem_gb": 1, "run": _draw.randint(30, 120)} for n in range(23)]


def submitted(source, way, folder):
    name = f"stateful_{next(_names)}"
    if way == "cell":
        cell = {"__name__": "__main__"}
        exec(compile(source, "<cell>", "exec"), cell)
        return cell["Mine"]
    if way == "file":
        (folder / f"{name}.py").write_text(source)
        return f"{folder / name}.py:Mine"
    if way == "sibling":
        (folder / f"{name}_base.py").write_text(source)
        (folder / f"{name}.py").write_text(f"import {name}_base\nclass Mine({name}_base.Mine): pass\n")
        return f"{folder / name}.py:Mine"
    (folder / name).mkdir()
    (folder / name / "__init__.py").write_text("")
    (folder / name / "policy.py").write_text(source)
    return f"{name}.policy:Mine"


@pytest.fixture
def folder(tmp_path, monkeypatch):
    monkeypatch.syspath_prepend(str(tmp_path))
    yield tmp_path
    for name in [name for name in sys.modules if name.startswith("stateful_")]:
        del sys.modules[name]


def placements(policies, seeds, folder, **options):
    """Return the nodes of seed 3, by policy. Each call has a directory of its own, so that no run is reused."""
    options = {"jobs": 1, "output": folder / f"out{next(_names)}", "progress": False, **options}
    pods = ksched.evaluate(policies, JOBS, nodes=NODES, seed=seeds, **options).table("pods", seed=3)
    return {policy: rows["node"].tolist() for policy, rows in pods.groupby("policy", observed=True)}


@pytest.mark.slow
def test_a_class_attribute_and_a_generator_start_afresh(folder):
    for spelling in ("container of the class", "NumPy generator"):
        policy = {"mine": submitted(PLUGIN.format(*SPELLINGS[spelling]), "file", folder)}
        assert placements(policy, [3], folder) == placements(policy, [1, 3], folder)


@pytest.mark.slow
def test_a_cached_loader_does_not_keep_the_draw_of_another_seed(folder):
    source = PLUGIN.format(*SPELLINGS["draw after reading a file"])
    first, second = ({"mine": submitted(source, "file", folder)} for _ in range(2))
    assert placements(first, [3], folder) == placements(second, [1, 3], folder)


@pytest.mark.slow
@pytest.mark.sample(1)
@pytest.mark.parametrize("way", ["package", "file", "sibling", "cell"])
def test_stateful_plugins_give_equal_tables_in_any_order_and_on_two_workers(folder, way):
    policies = {name: submitted(PLUGIN.format(*parts), way, folder) for name, parts in SPELLINGS.items()}
    alone = placements(policies, [3], folder)
    assert alone["instance attribute"] == alone["class attribute"] == alone["global"] != alone["iterator"]
    assert alone["cached container"] == alone["changed result of a file"] == alone["global"]
    assert placements(dict(reversed(policies.items())), [1, 3], folder) == alone
    assert placements(policies, [1, 3], folder, jobs=2) == alone


@pytest.mark.slow
def test_stateful_plugins_give_equal_tables_on_dask(folder):
    distributed = pytest.importorskip("distributed")
    spellings = [(way, name) for way in ("file", "cell") for name in ("class attribute", "bound method", "iterator")]
    policies = {f"{way} {name}": submitted(PLUGIN.format(*SPELLINGS[name]), way, folder) for way, name in spellings}
    with distributed.LocalCluster(n_workers=1, threads_per_worker=1, dashboard_address="127.0.0.1:0") as dask:
        there = placements(policies, [1, 3], folder, executor=dask.scheduler_address.replace("tcp", "dask"))
    assert there == placements(policies, [3], folder)


@pytest.mark.sample(1)
@pytest.mark.slow
@pytest.mark.parametrize("way", ["file", "sibling", "package"])
def test_a_module_is_executed_once_and_its_cached_functions_once_per_run(folder, way):
    log = folder / "loads"
    np.save(model := folder / "model.npy", np.ones(500_000))
    loads = (
        f"import functools\ndef load():\n    with open({str(log)!r}, 'a') as file:\n        file.write('x')\n"
        f"    return np.load({str(model)!r})\nMODEL = load()\nlazy = functools.cache(load)"
    )
    source = PLUGIN.format(loads, "Mine.calls += 1; n = Mine.calls * MODEL[0] * lazy()[0]")
    placements({"mine": submitted(source, way, folder)}, [1, 2, 3, 4], folder)
    assert log.read_text() == "x" * 5


@pytest.mark.slow
def test_the_plugins_of_a_policy_share_their_variables(folder):
    cell = {"__name__": "__main__"}
    source = """
import numpy as np

class Remembers:
    name = "Remembers"
    def __init__(self, opened): self.opened = opened
    def reserve(self, cycle, pod, node): self.opened.add(node)
    def unreserve(self, cycle, pod, node): pass

class Prefers:
    name = "Prefers"
    def __init__(self, opened): self.opened = opened
    def score(self, cycle, pod, nodes): return np.array([100 * (name in self.opened) for name in nodes.names])
"""
    exec(source, cell)
    opened = set()
    policy = {"plugins": [cell["Remembers"](opened)], "score": {cell["Prefers"](opened): 5, "NodeResourcesFit": 1}}
    jobs = [{"submit": at, "cpu": 1, "mem_gb": 1, "run": 100} for at in range(4)]
    pods = ksched.evaluate({"mine": policy}, jobs, nodes=NODES, seed=range(1, 5), jobs=1, progress=False).table("pods")
    assert pods.groupby("seed", observed=True)["node"].nunique().tolist() == [1] * 4
    assert pods["node"].nunique() > 1
    assert not opened


@pytest.mark.parametrize("jobs", [1, pytest.param(2, marks=pytest.mark.slow)])
def test_an_error_names_the_line_of_a_cell(jobs):
    cell = {"__name__": "__main__"}
    source = "class Mine:\n    name = 'Mine'\n\n    def score(self, cycle, pod, nodes):\n        return 1 / 0"
    exec(compile(source, "<cell 7>", "exec"), cell)
    work = [{"submit": 0, "cpu": 1, "mem_gb": 1, "run": 100}]
    with pytest.raises(KschedError, match=r"division by zero \(<cell 7>:5\)"):
        ksched.evaluate({"mine": cell["Mine"]}, work, nodes=NODES, seed=[1, 2], jobs=jobs, progress=False)
