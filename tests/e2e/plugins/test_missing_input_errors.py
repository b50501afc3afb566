"""An error after a read of a missing input names that input, and a remedy that the entry point has."""

import json
import pickle
import re
import subprocess
import sys
from contextlib import closing
from dataclasses import astuple
from http.client import HTTPConnection
from pathlib import Path

import pytest
import typer.main
import yaml

import ksched
from ksched.cli.app import app
from ksched.errors import PluginError
from ksched.live.diagnostics import describe
from ksched.tables import remedies
from ksched.testing import Cluster, make_node, make_pod

POLICIES = """
import numpy as np

class Quickest:
    name = "Quickest"
    def score(self, cycle, pod, nodes):
        return 100 - nodes.run_time(pod)

class Longest:
    name = "Longest"
    def score(self, cycle, pod, nodes):
        return nodes.free("cpu") * pod.estimated_run_s

class Idlest:
    name = "Idlest"
    def score(self, cycle, pod, nodes):
        return -nodes.usage("cpu")

class Cleanest:
    name = "Cleanest"
    def score(self, cycle, pod, nodes):
        return -nodes.signal("carbon")

class Divides:
    name = "Divides"
    def score(self, cycle, pod, nodes):
        return 1 / np.zeros(len(nodes))
"""
ESTIMATE = "ksched.dev/estimated-run-s"


@pytest.fixture(autouse=True)
def files(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("policies.py").write_text(POLICIES)
    objects = [make_node("a"), make_node("b"), make_pod("web", cpu=1)]
    Path("cluster.yaml").write_text(yaml.safe_dump_all(obj.to_dict() for obj in objects))


def error_in_cluster(policy, *pods, **options):
    cluster = Cluster(nodes=2, plugins=[f"policies.py:{policy}"], **options)
    with pytest.raises(PluginError) as caught:
        for pod in pods or [make_pod("web", cpu=1)]:
            cluster.apply(pod)
            cluster.until(f"{pod.name} is Running")
    return caught.value


@pytest.mark.parametrize(
    ("policy", "kind"), [("Quickest", "estimate"), ("Longest", "estimate"), ("Idlest", "usage"), ("Cleanest", "signal")]
)
def test_an_error_carries_the_missing_input_in_place_of_a_guess(policy, kind):
    error = error_in_cluster(policy)
    assert [read.kind for read in error.missing_inputs] == [kind]
    assert "np.maximum" not in str(error) and "--" not in str(error)
    from_worker = pickle.loads(pickle.dumps(error))
    assert (from_worker.missing_inputs, str(from_worker)) == (error.missing_inputs, str(error))


def test_a_division_is_guessed_if_nothing_is_missing():
    error = error_in_cluster("Divides")
    assert error.missing_inputs == () and "a division by 0" in error.hint


def test_one_pod_without_a_run_time_is_enough():
    error = error_in_cluster("Quickest", make_pod("known", annotations={ESTIMATE: "60"}), make_pod("unknown"))
    assert "some pods have no estimated run time" in error.hint and ESTIMATE in error.hint


@pytest.mark.parametrize(("policy", "options"), [("Quickest", {}), ("Idlest", {"usage": {}})])
def test_the_remedies_of_a_test_cluster_work(policy, options):
    cluster = Cluster(nodes=2, plugins=[f"policies.py:{policy}"], options=options)
    cluster.run(120 * 10**9)  # the metrics server has then scraped the nodes
    cluster.apply(make_pod("web", cpu=1, annotations={ESTIMATE: "60"}))
    assert cluster.until("web is Running")


def test_an_error_that_a_real_scheduler_survives_names_the_input():
    from ksched.cluster.missing_input import warning_after_decisions
    from ksched.tables import PodView

    cluster = Cluster(nodes=2, plugins=["policies.py:Quickest"])
    cluster.run(10**10)
    (framework,) = cluster.scheduler.frameworks.values()
    with warning_after_decisions(cluster.scheduler, print, remedies.LIVE):
        with pytest.raises(PluginError) as caught:
            framework.schedule(PodView(make_pod("web")))
        line = describe(caught.value)
    assert ESTIMATE in line and "division" not in line and "replay" not in line


@pytest.mark.slow
@pytest.mark.parametrize(
    "words",
    [
        ("explain", "-f", "cluster.yaml", "--pod", "web", "--profile"),
        ("capacity", "cluster.yaml", "-o", "out", "--policy"),
    ],
    ids=lambda words: words[0],
)
@pytest.mark.parametrize(("policy", "named"), [("Quickest", ESTIMATE), ("Cleanest", "has no option")])
def test_commands_on_manifests_advise_no_option_of_a_replay(cli, words, policy, named):
    said = cli(*words, f"policies.py:{policy}")
    text = " ".join(said.err.split())
    assert said.code == 2 and named in text
    assert not re.search("division|--signals|replay:", text)


@pytest.mark.slow
def test_a_replay_names_its_key():
    Path("jobs.csv").write_text("job,submit,duration,cpu\na,0,10,1\nb,1,10,1\n")
    Path("nodes.csv").write_text("name,cpu\nn1,4\nn2,4\n")
    with pytest.raises(ksched.errors.InputError, match=r"there is no metrics server.*the key usage") as caught:
        ksched.evaluate("policies.py:Idlest", "jobs.csv", nodes="nodes.csv", jobs=1, progress=False)
    assert "np.maximum" not in str(caught.value)


@pytest.mark.parametrize(
    ("command", "advice"),
    [
        ("compare", remedies.REPLAY),
        ("explain", remedies.EXPLAIN),
        ("capacity", remedies.SIZING),
        ("play", remedies.PLAY),
        ("serve", remedies.SERVE),
        ("scheduler", remedies.LIVE),
        ("extender", remedies.LIVE),
    ],
)
def test_remedies_name_only_options_of_their_command(command, advice):
    group = typer.main.get_command(app)
    options = {name for parameter in group.get_command(None, command).params for name in parameter.opts}
    assert set(re.findall(r"--[a-z-]+", " ".join(astuple(advice)))) <= options


@pytest.mark.slow
def test_an_error_ends_a_served_cluster_with_one_message():
    pytest.importorskip("uvicorn")
    words = ["--nodes", "2", "--profile", "policies.py:Quickest", "--http", "--no-token", "--port", "0"]
    command = [sys.executable, "-m", "ksched", "serve", *words, "--kubeconfig", "kubeconfig"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as server:
        try:
            url = server.stdout.readline().split()[-1]
            pod = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "web"}}
            pod["spec"] = {"containers": [{"name": "app", "image": "app:1"}]}
            with closing(HTTPConnection(url.removeprefix("http://"), timeout=60)) as connection:
                headers = {"Content-Type": "application/json"}
                connection.request("POST", "/api/v1/namespaces/default/pods", json.dumps(pod), headers)
                connection.getresponse().read()
            _, errors = server.communicate(timeout=60)
        finally:
            server.kill()
    assert server.returncode == 2 and ESTIMATE in errors
    assert not re.search("Traceback|division|replay:", errors)
