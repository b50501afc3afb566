"""Runs, sessions and episodes use copies of a policy, and never write to the caller's objects."""

import gc
import importlib
import importlib.metadata
import json
import random
import re
import subprocess
import sys

import numpy as np
import pytest

import ksched
from ksched.errors import InputError
from ksched.framework.configure import registry
from ksched.framework.configure.private_copy import PrivateCopy
from tests.determinism import test_fresh_plugins
from tests.determinism.test_fresh_plugins import JOBS, NODES, PLUGIN, placements, submitted

folder = test_fresh_plugins.folder
pytestmark = pytest.mark.slow
QUIET = {"nodes": NODES, "progress": False}
STATEFUL = PLUGIN.format(
    "import itertools, threading\nlock = threading.Lock()\n"
    "tickets = itertools.count()\nweights = np.zeros(2)\nlog = []",
    "log.append(lock.locked()); Mine.calls += 1; weights[1] += 1; self.seen.append(next(tickets))\n"
    "        n = weights.sum() + len(log) + Mine.calls + self.seen[-1] + np.random.randint(9)",
)


def imported(source, folder):
    reference = submitted(source, "package", folder)
    return reference, importlib.import_module(reference.partition(":")[0])


def activity(kind, policy):
    """Submit a policy, yield None at each pause, and at last the outcome."""
    if kind == "evaluation":
        yield ksched.evaluate({"it": policy}, JOBS, seed=3, jobs=1, **QUIET).table("pods")["node"].tolist()
    elif kind == "session":
        session = ksched.start_trace(JOBS, nodes=NODES, policy=policy, seed=3)
        for decision in (4, 11):
            session.run_to(decision=decision)
            yield None
        yield session.finish()["pods"]["node"].tolist()
    else:
        env = importlib.import_module("ksched.gym").make(JOBS, nodes=NODES, action="job", policy=policy)
        episodes = [[], []]
        for rewards in episodes:
            info = env.reset(seed=3)[1]
            is_over = False
            while not is_over:
                _, reward, is_over, _, info = env.step(info["action_mask"].argmax())
                rewards.append(reward)
                if len(rewards) == 9:
                    yield None
        assert episodes[0] == episodes[1]
        yield episodes[0]


def test_interleaved_runs_and_writes_equal_those_of_a_fresh_process(folder):
    pytest.importorskip("gymnasium")
    kinds = ("evaluation", "session", "episodes")
    files = [submitted(STATEFUL + f"weights[0] = {weight}\n", "file", folder) for weight in (0, 1)]
    script = (
        "import json\nfrom tests.determinism.test_private_copies import activity\n"
        f"print(json.dumps([{{kind: list(activity(kind, file))[-1] for kind in {kinds}}} for file in {files}]))"
    )
    expected = json.loads(subprocess.check_output([sys.executable, "-c", script]))
    assert expected[0]["evaluation"] == expected[0]["session"] != expected[1]["session"]
    reference, module = imported(STATEFUL, folder)
    draw = random.Random(0)
    waiting = [(kind, way) for kind in kinds for way in ("name", "class", "instance", "file")]
    draw.shuffle(waiting)
    paused = []
    while waiting or paused:
        module.weights[0] = weight = draw.randrange(2)
        np.random.seed(seed := draw.randrange(99))
        if waiting and (not paused or draw.random() < 0.5):
            kind, way = waiting.pop()
            policy = {"name": reference, "class": module.Mine, "instance": module.Mine(), "file": files[weight]}[way]
            steps, right = activity(kind, policy), expected[weight][kind]
        else:
            steps, right = paused.pop(draw.randrange(len(paused)))
        if (outcome := next(steps)) is None:
            paused.append((steps, right))
        else:
            assert outcome == right
        assert (module.weights.tolist(), module.log, module.Mine.calls, module.Mine.seen) == ([weight, 0], [], 0, [])
        assert np.random.random() == np.random.RandomState(seed).random()
        assert sys.modules[module.__name__] is module
    assert next(module.tickets) == 0


@pytest.mark.sample(1)
@pytest.mark.parametrize("is_entry_point", [True, False])
def test_a_named_plugin_runs_as_it_is_in_memory_and_its_caller_is_warned(folder, capsys, monkeypatch, is_entry_point):
    reference, module = imported(STATEFUL, folder)
    if is_entry_point:
        point = importlib.metadata.EntryPoint("Mine", reference, registry.PLUGINS.group)
        monkeypatch.setitem(registry.entry_points(point.group), "Mine", point)
        reference = "Mine"
    policies = {"named": {"score": {reference: 1}}, "class": module.Mine}
    before = placements(policies, [3], folder, output=folder / "kept")
    module.weights += 1
    after = placements(policies, [3], folder, output=folder / "kept", jobs=1 if is_entry_point else 2)
    assert after["named"] == after["class"] != before["named"]
    warning = capsys.readouterr().err
    assert f"{module.__name__}.log" in warning and "isolate=False" in warning and "record(" in warning


def test_an_axis_changes_the_weight_of_a_named_plugin(folder):
    reference, module = imported(PLUGIN.format("n = [0]", "cycle.record(n=n[0]); return np.zeros(len(nodes))"), folder)
    module.n[0] = 7
    axes = {"weight": {"target": "policy", "values": {"one": {}, "two": {"score": {reference: 2}}}}}
    result = ksched.evaluate({"it": {"score": {reference: 1}}}, JOBS[:1], axes=axes, **QUIET)
    assert result.table("plugin_values")["n"].tolist() == [7, 7]


def test_a_stateless_named_plugin_gets_no_warning(folder, capsys):
    placements(
        {"it": submitted(PLUGIN.format("table = {'n': np.ones(3)}", "n = table['n'][0]"), "package", folder)},
        [3],
        folder,
    )
    assert capsys.readouterr().err == ""


@pytest.mark.sample(1)
@pytest.mark.parametrize("way", ["name", "class", "instance"])
def test_without_isolation_the_callers_objects_run_every_time(folder, way):
    reference, module = imported(PLUGIN.format("", "self.last = pod.name; Mine.calls += 1; n = 1"), folder)
    instance = module.Mine()
    policies = {"default": {}, "it": {"name": reference, "class": module.Mine, "instance": instance}[way]}
    for number in (1, 2):
        result = ksched.evaluate(policies, JOBS[:3], isolate=False, **QUIET)
        assert module.Mine.calls == 3 * number
    assert hasattr(instance, "last") == (way == "instance")
    assert result.directory.is_dir() and module.Mine.calls == 6  # finding divergences must not run it again
    with pytest.raises(InputError, match="runs in this process"):
        ksched.evaluate(policies, JOBS, isolate=False, jobs=2, **QUIET)


@pytest.mark.sample(1)
@pytest.mark.parametrize("way", ["file", "package", "cell"])
def test_an_open_file_is_shared_and_opened_once(folder, way, capsys):
    source = PLUGIN.format(f"out = open({str(folder / 'log')!r}, 'w')", "out.write('x'); n = 1")
    policy = submitted(source, way, folder)
    ksched.evaluate({"it": policy}, JOBS[:3], seed=[1, 2], jobs=2 if way == "cell" else 1, **QUIET)
    assert (folder / "log").read_text() == "x" * 6
    assert ("in this process" in capsys.readouterr().err) == (way == "cell")
    (policy if way == "cell" else registry.find(policy).cls).score.__globals__["out"].close()


def test_a_generator_restarts_in_a_file_and_is_warned_of_elsewhere(folder, capsys):
    source = PLUGIN.format("numbers = (n for n in range(9999))", "n = next(numbers)")
    policy = {"it": submitted(source, "sibling", folder)}
    assert placements(policy, [3], folder) == placements(policy, [1, 3], folder)
    assert "cannot be copied" not in capsys.readouterr().err
    placements({"it": submitted(source, "cell", folder)}, [3], folder, progress=True)
    assert "type generator cannot be copied" in capsys.readouterr().err


COUNTERS = {
    "view": ("flat = np.zeros(4)\nrow = flat[2:]", "row[0] += 1; n = flat[2]"),
    "two closures": (
        "def make(n=0):\n    def add():\n        nonlocal n\n        n += 1\n    return add, lambda: n\n"
        "add, get = make()",
        "add(); n = get()",
    ),
    "library's decorator": (
        "import contextlib\nlog = []\n@contextlib.contextmanager\ndef noted():\n    log.append(1)\n    yield len(log)",
        "with noted() as n: pass",
    ),
    "globals": ("total = 0", "globals()['total'] += 1; n = eval('total')"),
    "late import": ("total = 0", "me = __import__(__name__, fromlist=['total']); me.total += 1; n = total"),
    "pickled record": (
        "import dataclasses, enum, pickle, typing\nclass Kind(enum.Enum):\n    A = 1\nclass Step(typing.NamedTuple):\n"
        "    kind: Kind\n@dataclasses.dataclass(slots=True)\nclass Box:\n    step: Step\n    n: int = 0\n"
        "box = Box(Step(Kind.A))",
        "box.n += box.step.kind is Kind.A; n = pickle.loads(pickle.dumps(box)).n",
    ),
    "registry": (
        "kinds = {}\nclass Base:\n    def __init_subclass__(cls):\n        kinds[cls.key] = cls\n"
        "class One(Base):\n    key = 'one'\n    n = 0",
        "One.n += 1; n = kinds['one'].n",
    ),
    "reference": ("total = 0", "global total; total += 1; n = total"),
}


@pytest.mark.sample(1)
@pytest.mark.parametrize("way", ["file", "package"])
def test_a_copy_behaves_like_its_module(folder, way):
    policies = {name: submitted(PLUGIN.format(*parts), way, folder) for name, parts in COUNTERS.items()}
    nodes = placements(policies, [1, 3], folder)
    assert nodes == dict.fromkeys(COUNTERS, nodes["reference"])


@pytest.mark.sample(1)
@pytest.mark.parametrize("way", ["file", "package", "cell"])
def test_a_model_is_loaded_once_and_again_when_its_file_changes(folder, way):
    log = folder / "loads"
    np.save(model := folder / "model.npy", np.ones(500_000))
    loader = (
        f"import ksched\n@ksched.load_once\ndef load(path):\n    with open({str(log)!r}, 'a') as file:\n"
        f"        file.write('x')\n    return {{'w': np.load(path)}}\nMODEL = load({str(model)!r})"
    )
    policy = {"it": submitted(PLUGIN.format(loader, f"n = load({str(model)!r})['w'][0] * len(MODEL)"), way, folder)}
    before = placements(policy, [1, 2, 3], folder)
    assert log.read_text() == "x"
    assert sum(file.stat().st_size for file in folder.rglob("*.pkl")) < 100_000
    np.save(model, np.full(5, 2))
    assert placements(policy, [3], folder) != before
    assert log.read_text() == "xx"


@pytest.mark.sample(1)
@pytest.mark.parametrize("way", ["file", "package"])
def test_the_copies_of_finished_runs_are_freed(folder, way):
    def alive():
        gc.collect()
        return sum(type(obj) is PrivateCopy for obj in gc.get_objects())

    source = STATEFUL + "\n    def plan_jobs(self, plan, jobs, nodes):\n        plan.fill(np.argsort(jobs.submit_s))\n"
    policy = {"it": submitted(source, way, folder)}
    placements(policy, [3], folder)
    before = alive()
    placements(policy, [1, 2, 3, 4, 5], folder)
    assert alive() <= before


@pytest.mark.slow
def test_an_object_that_is_not_isolated_sees_each_placement_once():
    class Counting:
        name = "Counting"
        placed = 0

        def filter(self, cycle, pod, nodes):
            return nodes.allocatable("cpu") > 2 * pod.request("cpu")

        def score(self, cycle, pod, nodes):
            self.placed += 1
            return 0 * nodes.allocatable("cpu")

    jobs = [{"submit": 10 * job, "run": 5, "cpu": cpu} for job, cpu in enumerate([1, 1, 3, 1])]
    trace = ksched.traces.from_jobs(jobs, [{"name": name, "cpu": 4} for name in "pq"])
    policy = Counting()
    ksched.evaluate({"mine": policy}, trace, replay={"decisions": "none"}, isolate=False, progress=False)
    assert policy.placed == 3


class Learner:
    """Counts the pods that it places, and does what would make another run start again."""

    name = "Learner"

    def __init__(self, cause):
        self.cause = cause
        self.node_local = cause == "a false declaration"
        self.placed = 0

    def score(self, cycle, pod, nodes):
        if self.cause == "a pod's status" and self.placed == 2:
            assert pod.pod.status.conditions is not None
        if self.cause == "the queue" and self.placed == 2:
            assert not len(cycle.queue)
        return (np.arange(len(nodes)) + self.placed) % 2

    def reserve(self, cycle, pod, node_name):
        self.placed += 1


@pytest.mark.parametrize("cause", ["a pod's status", "the queue", "a false declaration"])
def test_without_isolation_no_run_starts_again(cause):
    jobs = [{"submit": 10 * job, "run": 5, "cpu": 1} for job in range(4)]
    nodes = [{"name": name, "cpu": 4} for name in "pq"]
    learner = Learner(cause)
    result = ksched.evaluate(learner, jobs, nodes=nodes, replay={"decisions": "none"}, isolate=False, progress=False)
    assert learner.placed == 4
    assert result.table("pods", policy="Learner")["node"].tolist() == ["q", "p", "q", "p"]
    paths = {run.axes["policy"]: run.facts["path"] for run in result.results.finished}
    assert paths == {"default": "direct", "Learner": "full"}


@pytest.mark.parametrize("is_same_file", [True, False])
@pytest.mark.parametrize(("statement", "changed"), [("pass", []), ("log.append(1)", ["log"])])
def test_only_a_changed_variable_is_reported_if_a_model_has_the_name_of_the_policys_module(
    folder, is_same_file, statement, changed
):
    name = f"stateful_namesake_{is_same_file}_{len(changed)}"
    model = "\nclass Slow:\n    def added_seconds(self, pod, node):\n        return 5\n"
    model_file = folder / f"{name}.py"
    model_file.write_text(PLUGIN.format("DAY = 86_400\nlog = []", f"n = 1; {statement}") + model)
    if not is_same_file:
        model_file = folder / "models" / f"{name}.py"
        model_file.parent.mkdir()
        model_file.write_text(f"DAY = 24\n{model}")
    policy = importlib.import_module(name).Mine
    result = ksched.evaluate({"it": policy}, JOBS, run_time={"model": f"{model_file}:Slow"}, jobs=1, **QUIET)
    records = ksched.open_results(result).finished[0].facts.get("records", ())
    notes = " ".join(record["text"] for record in records if record["kind"] == "private-change")
    assert re.findall(rf"{name}\.(\w+)", notes) == changed
