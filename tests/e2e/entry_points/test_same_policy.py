"""Every spelling of a policy is the same profile at every entry point, on a cluster with shared GPUs and gangs."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

import pytest
import yaml
from typer.testing import CliRunner

import ksched
from ksched.benchmark.run import plan_scenario
from ksched.benchmark.suite import load_suite
from ksched.cli.app import app
from ksched.errors import InputError
from ksched.experiments.inline import Inputs
from ksched.framework.binding_cycle import BindingCycle
from ksched.runs.policies import ANY_CLUSTER, ClusterTraits, complete, read_policy
from ksched.runs.source import trace_of

pytestmark = pytest.mark.slow

TIGHT = """
class Tight:
    name = "Tight"

    def __init__(self, points=10):
        self.points = points

    def score(self, cycle, pod, nodes):
        is_suited = (nodes.label("disk") == "ssd") == pod.prefers("disk", "ssd")
        free = nodes.devices.free.clip(min=0).sum(axis=1)
        return (80 - free // 50 + self.points * is_suited - nodes.name_ranks).clip(min=0)
"""
FRAGMENT = {"score": {"tight.py:Tight": 1}}
CONFIGURATION = {
    "profiles": [
        {
            "plugins": {
                "multiPoint": {"enabled": [{"name": "tight.py:Tight"}, {"name": "GpuShare"}]},
                "score": {"disabled": [{"name": "*"}], "enabled": [{"name": "tight.py:Tight"}]},
            }
        }
    ]
}
TEXTS = ["tight.py", "tight.py:Tight", "fragment.yaml", "configuration.yaml"]
SHAPE = {"cpu": 1, "mem_gb": 1, "gpus": 0.6, "run": 100, "pods": 1, "gang_min": 1, "prefers": ""}
JOBS = [{**SHAPE, "job": f"share{at}", "submit": at, "prefers": "disk=ssd" * (at == 0)} for at in range(5)]
JOBS.append({**SHAPE, "job": "gang", "submit": 5, "gpus": 1, "pods": 2, "gang_min": 2})
NODES = [{"name": name, "cpu": 8, "mem_gb": 8, "gpus": 2, "labels": "disk=ssd" * (name == "b")} for name in "ab"]
MANIFESTS = """
apiVersion: v1
kind: Pod
metadata: {name: share}
spec:
  containers: [{name: main, image: main, resources: {limits: {alibabacloud.com/gpu-milli: 600}}}]
---
apiVersion: scheduling.x-k8s.io/v1alpha1
kind: PodGroup
metadata: {name: gang}
spec: {minMember: 2}
---
apiVersion: v1
kind: Node
metadata: {name: a}
status: {allocatable: {cpu: 8, memory: 8Gi, pods: 110, nvidia.com/gpu: 2}}
"""


class Started(BaseException):
    """Ends a command that would otherwise serve forever."""


def outline(profile):
    return {point: [(one.plugin.name, one.weight) for one in entries] for point, entries in profile.points.items()}


def expected(traits=ANY_CLUSTER):
    return outline(complete(read_policy(FRAGMENT), traits).load().profiles[0])


@pytest.fixture
def profiles(tmp_path, monkeypatch):
    """Work in a folder with the files, and collect the profiles with Tight that this process runs."""
    monkeypatch.chdir(tmp_path)
    Path("tight.py").write_text(TIGHT)
    Path("fragment.yaml").write_text(yaml.safe_dump(FRAGMENT))
    Path("configuration.yaml").write_text(yaml.safe_dump(CONFIGURATION))
    ksched.traces.write_trace(ksched.traces.from_jobs(JOBS, NODES), tmp_path / "trace")
    seen = []
    build = BindingCycle.__init__

    def recording(self, profile, plugins=None):
        if "Tight" in (plugin.name for plugin in profile.plugins()):
            seen.append(outline(profile))
        build(self, profile, plugins)

    monkeypatch.setattr(BindingCycle, "__init__", recording)
    return seen


def spelled(spelling):
    scope = {}
    exec(TIGHT, scope)
    return {"class": scope["Tight"], "instance": scope["Tight"](), "fragment": FRAGMENT}.get(spelling, spelling)


def command(*words):
    done = CliRunner().invoke(app, list(words))
    assert done.exit_code == 0, done.output
    return done.output


def placements(pods):
    return dict(zip(pods["job"], zip(pods["node"], pods["t_scheduled_us"] // 10**6, strict=True), strict=True))


def by_evaluate(policy):
    return ksched.evaluate({"mine": policy}, "trace", output="out", jobs=1, progress=False).table("pods")


def by_compare(policy):
    command("compare", "trace", "--policy", policy, "--draws", "0", "--no-figures", "-j", "1", "-o", "out")
    results = ksched.open_results("out")
    return results.table("pods", policy=results.plan["focus"][0], seed=results.plan["axes"]["seed"][0])


def by_experiment(policy, **keys):
    experiment = {"name": "e", "axes": {"policy": {"mine": policy}}, "trace": {"path": "trace"}, **keys}
    Path("experiment.yaml").write_text(yaml.safe_dump(experiment))
    return ksched.run_experiment("experiment.yaml", "out", jobs=1, progress=False).results.table("pods")


def by_tune(policy):
    tune = {"arguments": {"points": [9]}, "goal": "nodes_in_use_mean", "trials": 1, "train": {"seed": [3]}}
    policy = {"profile": policy} if isinstance(policy, str) else policy
    policy = policy | {"args": {"Tight": {"points": "${points}"}}}
    axes = {"policy": {"default": {}, "mine": policy}, "seed": [1]}
    trace = {"generate": {"nodes": 6, "pods": 30}, "edit": {"mark_nodes": {"share": "50%", "labels": "disk=ssd"}}}
    Path("experiment.yaml").write_text(yaml.safe_dump({"name": "e", "axes": axes, "trace": trace, "tune": tune}))
    ksched.tune("experiment.yaml", "out", jobs=1)


def by_capacity(policy):
    ksched.capacity(
        {"mine": policy}, "trace", target="job_wait_mean < 1m", around=0, output="out", jobs=1, progress=False
    )


def by_gym(policy):
    pytest.importorskip("gymnasium")
    ksched.gym.make("trace", action="job", policy=policy).reset(seed=1)


def by_explain(policy):
    Path("cluster.yaml").write_text(MANIFESTS)
    command("explain", "-f", "cluster.yaml", "--pod", "share", "--profile", policy)


def by_play(policy):
    Path("scene.yaml").write_text(f"{yaml.safe_dump({'for': '1m', 'policy': policy})}---{MANIFESTS}")
    command("play", "scene.yaml")


def by_test_cluster(policy):
    ksched.testing.Cluster(profile=policy)


OBJECTS = [*TEXTS, "fragment", "class", "instance"]
IN_YAML = [*TEXTS, "fragment"]
ENTRY_POINTS = {
    by_evaluate: OBJECTS,
    by_compare: TEXTS,
    by_experiment: IN_YAML,
    by_capacity: OBJECTS,
    by_explain: TEXTS,
    by_play: IN_YAML,
    by_test_cluster: TEXTS,
}


@pytest.mark.sample(16)
@pytest.mark.parametrize(("enter", "spelling"), [(entry, each) for entry, own in ENTRY_POINTS.items() for each in own])
def test_a_simulation_gets_the_completed_profile(enter, spelling, profiles):
    pods = enter(spelled(spelling))
    assert profiles
    for profile in profiles:
        assert profile == expected()
    if pods is not None:
        # A GPU holds one share, so the fifth waits for the first, and the gang for two whole GPUs.
        shares = {"share0": ("b", 0), "share1": ("b", 1), "share2": ("a", 2), "share3": ("a", 3), "share4": ("b", 100)}
        assert placements(pods[pods["job"] != "gang"]) == shares
        assert set(pods["t_scheduled_us"][pods["job"] == "gang"] // 10**6) == {102}


@pytest.mark.sample(3)
@pytest.mark.parametrize("spelling", OBJECTS)
def test_an_objective_gives_the_waits_of_these_placements(spelling, profiles):
    """It runs in another process, so only its value shows which profile it had."""
    with ksched.Objective("trace", metric="job_wait_mean", isolate=False) as objective:
        outcome = objective(spelled(spelling))
    assert outcome.value == pytest.approx((96 + 97) / 6), outcome.error


@pytest.mark.sample(4)
@pytest.mark.parametrize("enter", [by_tune, by_gym])
@pytest.mark.parametrize("spelling", IN_YAML)
def test_searches_and_agents_get_its_scores_and_gpu_devices(enter, spelling, profiles):
    enter(spelled(spelling))
    assert profiles
    for profile in profiles:
        assert profile["score"] == expected()["score"] and "GpuShare" in dict(profile["filter"])


@pytest.mark.parametrize("spelling", ["tight.py", "tight.py:Tight", "fragment", "class", "instance"])
def test_the_benchmark_gets_the_completed_profile(spelling, profiles):
    suite = load_suite()
    spec = plan_scenario(suite, next(iter(suite.scenarios)), {"mine": spelled(spelling)}, Inputs()).selected[0]
    traits = ClusterTraits.of_trace(trace_of(spec)).in_replay(spec.config["replay"])
    assert outline(spec.scheduler.load().profiles[0]) == expected(traits)


@pytest.mark.parametrize("text", TEXTS)
@pytest.mark.parametrize(
    ("words", "target", "traits"),
    [
        (["serve", "--port", "0"], "ksched.serve.start.new_cluster", ANY_CLUSTER),
        (["scheduler"], "ksched.live.scheduler.schedule", ANY_CLUSTER),
        (["extender", "--port", "0"], "ksched.live.extender.serve", ClusterTraits(shares_gpus=True)),
    ],
)
@pytest.mark.filterwarnings("ignore::ResourceWarning", "ignore::pytest.PytestUnraisableExceptionWarning")
def test_a_server_gets_the_completed_profile(words, target, traits, text, profiles, monkeypatch):
    def start(first, configure=None, *others, **options):
        configuration = first if configure is None else configure(None)
        assert outline(configuration.profiles[0]) == expected(traits)
        raise Started

    pytest.importorskip(target.rpartition(".")[0])
    monkeypatch.setattr(target, start)
    with pytest.raises(Started):
        CliRunner().invoke(app, [*words, "--profile", text], catch_exceptions=False)


def test_default_plus_a_score_keeps_the_default_scores(profiles):
    added, default = (complete(read_policy(text), ClusterTraits()).load() for text in ("default+tight.py", "default"))
    assert outline(added.profiles[0])["score"] == [*outline(default.profiles[0])["score"], ("Tight", 1)]


def test_an_explicit_or_disabling_policy_gets_no_gpu_plugin(profiles):
    for keys in ({"disable": ["GpuShare"]}, {"plugins": {"multiPoint": {}}}):
        assert [one.plugin for one in complete(read_policy(keys), ANY_CLUSTER).additions] == ["Coscheduling"]


def test_a_file_that_names_itself_is_refused(profiles):
    Path("loop.yaml").write_text("profile: loop.yaml")
    with pytest.raises(InputError, match="names itself"):
        read_policy("loop.yaml")


def test_additions_are_shown_and_do_not_depend_on_docstrings():
    shown = command("profile", "show", "FGD")
    assert "# Added: GpuBestFit: breaks the ties of FGD" in shown and "# Added: GpuShare: FGD needs it" in shown
    assert "# Added where the workload needs it: Coscheduling" in shown
    code = "from ksched.runs.policies.names import fragment_of_names; print(fragment_of_names(['FGD'])['score'])"
    without_docstrings = subprocess.run([sys.executable, "-OO", "-B", "-c", code], capture_output=True, text=True)
    assert without_docstrings.stdout.strip() == "{'FGD': 101, 'GpuBestFit': 1}"
