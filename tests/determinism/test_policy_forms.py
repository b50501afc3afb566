"""A policy does what it does in a fresh interpreter, in whichever form it is given and wherever it runs."""

import importlib
import json
import pickle
import subprocess
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from typer.testing import CliRunner

import ksched
from ksched.cli.app import app
from ksched.framework.configure import registry
from ksched.framework.configure.private_copy import PrivateCopy
from tests.clusters.dumps import Dump
from tests.determinism import test_fresh_plugins

folder = test_fresh_plugins.folder
pytestmark = [pytest.mark.slow, pytest.mark.filterwarnings("default")]  # Dask has warnings of its own
JOBS = [{"submit": at, "run": 10, "cpu": 1, "mem_gb": 1} for at in range(2)]
QUIET = {"nodes": [{"name": "a", "cpu": 4, "mem_gb": 8}], "progress": False}
POLICY = """
import dataclasses, importlib, pickle, sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import ksched
from stateful_goals import LOG, Goal

HERE = Path(__file__).parent
UNNAMED = 7

@dataclasses.dataclass
class Counts:
    placed: int = 0

def read(name):
    return pickle.loads((HERE / name).read_bytes())

@ksched.load_once
def load(name):
    return read(name)

AT_IMPORT = load("first.pkl")

class Mine:
    name = "Mine"

    def __init__(self):
        self.counts = Counts()
        self.model = read("first.pkl")

    def observations(self):
        import stateful_goals
        from stateful_tools.late import tickets

        self.counts.placed += 1
        LOG.append(1)
        with ThreadPoolExecutor(1) as thread:
            in_thread = thread.submit(read, "first.pkl").result()
        models = [self.model, read("first.pkl"), AT_IMPORT, load("second.pkl"), in_thread]
        return repr({
            "enumerations": [model.goal is Goal.PACK for model in models],
            "methods": [model.packs() for model in models],
            "checkpoint": pickle.loads(pickle.dumps(self)).counts == self.counts,
            "own class": isinstance(read("counts.pkl"), Counts),
            "late import": [stateful_goals.LOG, next(tickets)],
            "computed import": next(importlib.import_module("stateful_" + "computed").tickets),
            "computed name": [globals().get("UNNAMED"), sys.modules[__name__].LOG is LOG],
        })

    def reserve(self, cycle, pod, node_name):
        cycle.record(seen=self.observations())
"""
FILES = {
    "stateful_policy.py": POLICY,
    "stateful_goals.py": "import enum\nLOG = []\nclass Goal(enum.Enum):\n PACK = 1",
    "stateful_model.py": (
        "from stateful_goals import Goal\nclass Model:\n def __init__(self): self.goal = Goal.PACK\n"
        " def packs(self): return self.goal is Goal.PACK"
    ),
    "stateful_tools/__init__.py": "",
    "stateful_tools/late.py": "from stateful_goals import LOG\nLOG.append('registered')\ntickets = iter(range(9))",
    "stateful_computed.py": "tickets = iter(range(9))",
}
REFERENCE = """
import json, pathlib, pickle, stateful_model
for name in ("first.pkl", "second.pkl"):
    pathlib.Path(name).write_bytes(pickle.dumps(stateful_model.Model()))
import stateful_policy
pathlib.Path("counts.pkl").write_bytes(pickle.dumps(stateful_policy.Counts()))
plugin = stateful_policy.Mine()
print(json.dumps([plugin.observations(), plugin.observations()]))
"""


def write(folder, files):
    for name, text in files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(text)
    importlib.invalidate_caches()


def seen(result):
    values = result.table("plugin_values")
    return {policy: rows["seen"].tolist() for policy, rows in values.groupby("policy", observed=True)}


def evaluate_in(place, policies, output):
    options = {"seed": [1, 2], "output": output, **QUIET}
    if place == "thread":
        with ThreadPoolExecutor(1) as thread:
            return thread.submit(ksched.evaluate, policies, JOBS, jobs=1, **options).result()
    if place == "Dask":
        distributed = pytest.importorskip("distributed")
        with distributed.LocalCluster(n_workers=1, threads_per_worker=1, dashboard_address="127.0.0.1:0") as dask:
            return ksched.evaluate(policies, JOBS, executor=dask.scheduler_address.replace("tcp", "dask"), **options)
    return ksched.evaluate(policies, JOBS, jobs=2 if place == "pool" else 1, **options)


@pytest.mark.parametrize("place", ["this process", "thread", "pool", "Dask"])
def test_every_form_behaves_as_in_a_fresh_interpreter(folder, place):
    write(folder, FILES)
    expected = json.loads(subprocess.check_output([sys.executable, "-c", REFERENCE], cwd=folder))
    module = importlib.import_module("stateful_policy")
    computed = importlib.import_module("stateful_computed")
    imported = {name: value for name, value in sys.modules.items() if name.startswith("stateful_")}
    policies = {
        "file": f"{module.__file__}:Mine",
        "module": "stateful_policy:Mine",
        "class": module.Mine,
        "instance": module.Mine(),
    }
    assert seen(evaluate_in(place, policies, folder / "out")) == dict.fromkeys(policies, expected * 2)
    assert {name: sys.modules[name] for name in imported} == imported
    assert module.LOG == []
    assert next(computed.tickets) == 0


SCRIPT = """
import enum, pathlib, pickle, ksched

class Goal(enum.Enum):
    PACK = 1

class Model:
    def packs(self):
        return self.goal is Goal.PACK

@ksched.load_once
def load(path):
    return pickle.loads(pathlib.Path(path).read_bytes())

model = Model()
model.goal = Goal.PACK
pathlib.Path("model.pkl").write_bytes(pickle.dumps(model))
MODEL = load("model.pkl")

class Unnamed:
    name = "Mine"
    def reserve(self, cycle, pod, node_name):
        pickle.dumps(self)
        model = pickle.loads(pathlib.Path("model.pkl").read_bytes())
        cycle.record(seen=model.packs() and model.goal is Goal.PACK)

class Named(Unnamed):
    def __init__(self):
        assert MODEL.goal is Goal.PACK and isinstance(MODEL, Model)

for policy, jobs in ((Unnamed, 1), (Named, 2), (Unnamed, 2)):
    print(ksched.evaluate({"it": policy}, JOBS, jobs=jobs, **QUIET).table("plugin_values")["seen"].all())
"""


def test_the_classes_of_a_script_are_found_by_pickle_or_named_in_an_error(tmp_path):
    write(tmp_path, {"study.py": f"JOBS = {JOBS}\nQUIET = {QUIET}\n{SCRIPT}"})
    done = subprocess.run([sys.executable, "study.py"], cwd=tmp_path, capture_output=True, text=True, check=False)
    assert done.stdout.split() == ["True", "True"], done.stderr
    assert "'Model'" in done.stderr
    assert "move it to a module" in done.stderr


def recording(top, value, name="Mine"):
    return f"{top}\nclass {name}:\n name = '{name}'\n def reserve(self, cycle, pod, node): cycle.record(seen={value})"


def test_other_threads_keep_the_callers_modules_during_a_run(folder):
    write(folder, {"stateful_one.py": recording("", 1)})
    module = importlib.import_module("stateful_one")
    with ThreadPoolExecutor(1) as thread:
        thread.submit(threading.get_ident).result()
        with PrivateCopy().active():
            copied = registry.find("stateful_one:Mine").cls
            content = pickle.dumps(copied)
            assert thread.submit(pickle.loads, content).result() is module.Mine is not copied


def test_runs_in_several_threads_do_not_meet(folder):
    value = "time.sleep(0.02) or pickle.dumps(self) and random.random()"
    write(folder, {"stateful_one.py": recording("import pickle, random, time", value)})

    def run(number):
        policy = ["stateful_one:Mine", f"{folder}/stateful_one.py:Mine"][number % 2]
        return seen(ksched.evaluate({"it": policy}, JOBS, jobs=1, output=folder / str(number), **QUIET))

    with ThreadPoolExecutor(4) as threads:
        assert list(threads.map(run, range(4))) == [run(4)] * 4


def test_two_files_of_a_policy_share_their_helper(folder):
    top = "from stateful_shared import names\nnames.append('{}')"
    files = {f"stateful_{name}.py": recording(top.format(name), "''.join(sorted(names))", name) for name in "AB"}
    write(folder, {"stateful_shared.py": "names = []", **files})
    references = [str(Path(folder, name)) for name in files]
    result = ksched.evaluate({"both": references, "one": references[1]}, JOBS[:1], seed=[1, 2], **QUIET)
    assert seen(result) == {"both": ["AB"] * 4, "one": ["B"] * 2}


def test_runs_share_the_arrays_of_a_model_that_has_the_users_classes(folder):
    top = (
        "import ksched, numpy\nclass Model:\n def __init__(self): self.weights = numpy.ones(9)\n"
        "@ksched.load_once\ndef load(): return Model()\nMODEL = load()"
    )
    value = "type(load()) is type(MODEL) is Model and load().weights is MODEL.weights and id(MODEL.weights)"
    write(folder, {"stateful_one.py": recording(top, value)})
    module = importlib.import_module("stateful_one")
    values = seen(ksched.evaluate({"class": module.Mine, "file": module.__file__}, JOBS[:1], seed=[1, 2], **QUIET))
    assert values["class"] == [id(module.MODEL.weights)] * 2
    assert values["file"][0] == values["file"][1] != 0


def pickling_filter(folder):
    source = (
        "import pickle\nclass Mine:\n name = 'Mine'\n def filter(self, cycle, pod, nodes):\n"
        "  return (nodes.free('cpu') >= 0) & (type(pickle.loads(pickle.dumps(self))) is Mine)"
    )
    write(folder, {"stateful_filter.py": source})
    return f"{folder}/stateful_filter.py:Mine"


def test_a_capacity_search_finds_the_policys_classes(folder):
    dump = Dump()
    dump.deployment("web", dump.pool("apps", 3)[:2], cpu=900)
    options = ["--policy", pickling_filter(folder), "--survive", "node", "-o", str(folder / "out")]
    result = CliRunner().invoke(app, ["capacity", str(dump.write(folder)), *options])
    assert "Mine: 2 nodes instead of 3" in result.output


def test_a_query_finds_the_policys_classes(folder):
    session = ksched.start_trace(JOBS, nodes=QUIET["nodes"], policy=pickling_filter(folder))
    assert session.explain().decision.node == "a"
