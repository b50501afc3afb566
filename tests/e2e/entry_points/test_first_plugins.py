"""The manual's first plugins give the results that were worked out by hand, through every interface.

``tests/e2e/scheduler/test_policies.py`` runs the score in a real cluster.
"""

from __future__ import annotations

import contextlib
import json
import re
from pathlib import Path

import pytest

import ksched
from ksched.testing import Cluster
from tests.e2e.first_plugins import (
    JOB_POLICY,
    LEAD_OF_P1,
    MODEL,
    NODES,
    PODS,
    RIGHT_NODES,
    SCORE,
    write_manifests,
)

pytestmark = pytest.mark.slow
METRIC = "job_completion_mean"
ONE_REPLAY = ("--draws", "0", "--rival", "none", "-j", "1")


@pytest.fixture(params=[SCORE, JOB_POLICY, MODEL], ids=["score", "job policy", "model"])
def subject(request, cli):
    request.param.write(Path())
    return request.param


@pytest.fixture
def score(cli):
    SCORE.write(Path())


def succeeds(outcome):
    assert outcome.code == 0, outcome.err
    return outcome.out


def tables_of(folder, policy):
    results = ksched.open_results(folder)
    return lambda name: results.table(name).query("policy == @wanted", local_dict={"wanted": policy})


def write_experiment(subject):
    trace = {"jobs": "jobs.csv", "nodes": "nodes.csv"}
    keys = {"name": "first", "axes": {"policy": {"mine": subject.policy}}, "trace": trace}
    Path("experiment.yaml").write_text(json.dumps(keys | {"cluster": subject.keys["cluster"]}))
    return "experiment.yaml"


def test_evaluate(subject):
    subject.check(ksched.evaluate({"mine": subject.policy}, "jobs.csv", progress=False, **subject.keys).table)


def test_start_trace(subject):
    subject.check(ksched.start_trace("jobs.csv", policy=subject.policy, **subject.keys).finish().get)


def test_start_run(subject):
    subject.check(ksched.start_run(write_experiment(subject)).finish().get)


def test_compare(subject, cli):
    model = ("--set", f"run_time.model={subject.model}") if subject.model else ()
    tables = ("jobs.csv", "--nodes", "nodes.csv")
    succeeds(cli("compare", *tables, "--policy", subject.policy, *model, "--metric", METRIC, *ONE_REPLAY, "-o", "out"))
    label = subject.policy.removesuffix(".py").rpartition(":")[2]
    subject.check(tables_of("out", label))


def test_run_and_the_commands_that_inspect_it(subject, cli):
    succeeds(cli("run", write_experiment(subject), "-j", "1", "-o", "out"))
    subject.check(tables_of("out", "mine"))
    subject.check(ksched.open_run("out").finish().get)
    pods = tables_of("out", "mine")("pods").sort_values("pod")
    node = pods.loc[pods["job"] == "p1", "node"].iloc[0]
    assert json.loads(succeeds(cli("explain", "out", "--pod", "p1", "-o", "json")))["node"] == node
    assert node in succeeds(cli("life", "out", "--pod", "p1"))


def test_objective(subject):
    with contextlib.closing(ksched.Objective("jobs.csv", metric=METRIC, **subject.keys)) as objective:
        assert objective(subject.policy).value == subject.mean_jct_s


def test_gym(subject):
    pytest.importorskip("gymnasium")
    from ksched import gym

    # With one candidate, the agent can only follow the policy.
    environment = gym.make("jobs.csv", policy=subject.policy, reward=METRIC, candidates=1, **subject.keys)
    _, info = environment.reset(seed=1)
    total = 0
    is_over = False
    while not is_over:
        _, reward, is_over, _, info = environment.step(int(info["action_mask"].argmax()))
        total += reward
    assert -total == pytest.approx(subject.mean_jct_s)


def test_plugins_check(subject, cli):
    assert "passes" in succeeds(cli("plugins", "check", subject.policy))


def test_the_shown_profile_is_the_same_policy(subject, cli):
    Path("shown.yaml").write_text(succeeds(cli("profile", "show", subject.policy)))
    subject.check(ksched.evaluate({"mine": "shown.yaml"}, "jobs.csv", progress=False, **subject.keys).table)


@pytest.mark.parametrize("subject", [SCORE, JOB_POLICY], ids=["score", "job policy"])
def test_serve_replays_a_trace(subject, cli):
    from ksched.serve.start import from_trace

    subject.write(Path())
    succeeds(cli("traces", "import", "jobs.csv", "--nodes", "nodes.csv", "-o", "trace"))
    simulation = from_trace("trace", subject.policy, None)
    with simulation.resumed():
        while simulation.step():
            pass
    tables = simulation.output().tables
    subject.check(lambda name: tables[name].to_pandas())


def test_the_test_cluster(score):
    cluster = Cluster(NODES, profile="ssd.py")
    nodes = []
    for pod in PODS:
        cluster.apply(pod)
        nodes.append(cluster.until(f"{pod.name} is Running").spec.node_name)
    assert nodes == RIGHT_NODES


def test_play(score, cli):
    write_manifests(Path("cluster.json"), [*NODES, *PODS])
    Path("play.yaml").write_text("policy: ssd.py\nfor: 1m\n")
    printed = succeeds(cli("play", "play.yaml", "cluster.json", "-o", "play.svg"))
    assert re.findall(r"(?m)^p\d +(\w+)", printed) == RIGHT_NODES


def test_compare_on_manifests(score, cli):
    write_manifests(Path("cluster.json"), [*NODES, *PODS])
    succeeds(cli("compare", "cluster.json", "--policy", "ssd.py", *ONE_REPLAY, "-o", "out"))
    assert tables_of("out", "ssd")("pods").sort_values("pod")["node"].tolist() == RIGHT_NODES


def explain_p1(cli, scheduler_name, *options):
    bound = PODS[0].replaced(spec=PODS[0].spec.replaced(node_name="large"))
    pending = PODS[1].replaced(spec=PODS[1].spec.replaced(scheduler_name=scheduler_name))
    write_manifests(Path("cluster.json"), [*NODES, bound, pending])
    return cli("explain", "-f", "cluster.json", "--pod", "p1", "-o", "json", *options)


@pytest.mark.parametrize(
    ("scheduler_name", "options", "is_assumed"),
    [(None, (), False), ("second", (), True), ("second", ("--scheduler-name", "second"), False)],
)
def test_explain_on_manifests(score, cli, scheduler_name, options, is_assumed):
    explained = json.loads(succeeds(explain_p1(cli, scheduler_name, "--policy", "ssd.py", *options)))
    assert explained["answer"] == f"default/p1 goes to small: {LEAD_OF_P1}"
    assert any("'second'" in remark for remark in explained["remarks"]) == is_assumed


def test_explain_takes_arguments(score, cli):
    # With a negative weight, the pod avoids the disk that it prefers: 16/16 against -1 + 16/16.
    explained = json.loads(succeeds(explain_p1(cli, None, "--policy", "ssd.py", "--arg", "weight=-1")))
    assert explained["answer"] == "default/p1 goes to plain: 1 point ahead of small (Ssd +1)"


@pytest.mark.parametrize(
    "options", [(), ("--policy", "named.yaml"), ("--policy", "ssd.py", "--scheduler-name", "third")]
)
def test_explain_does_not_take_one_named_scheduler_for_another(score, cli, options):
    Path("named.yaml").write_text("profiles: [{schedulerName: third}]")
    refused = explain_p1(cli, "second", *options)
    assert refused.code == 2
    assert re.search("requests scheduler 'second'.*--scheduler-name second", refused.err, re.S)


def test_the_scheduler_name_selects_a_profile(score, cli):
    own = {
        "schedulerName": "second",
        "plugins": {"score": {"disabled": [{"name": "*"}], "enabled": [{"name": "ssd.py:Ssd"}]}},
    }
    Path("two.yaml").write_text(json.dumps({"profiles": [{"schedulerName": "first"}, own]}))
    explained = json.loads(succeeds(explain_p1(cli, "second", "--policy", "two.yaml", "--scheduler-name", "second")))
    assert explained["answer"].endswith(LEAD_OF_P1)
