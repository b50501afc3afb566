"""``ksched scheduler`` and ``ksched extender``: what they refuse before they begin."""

from __future__ import annotations

import os
from pathlib import Path

import pytest

from tests.e2e.conftest import Cli

CLOSED_PORT = os.environ["KSCHED_TRACE_MIRROR"]
NOBODY_THERE = """
clusters: [{name: c, cluster: {server: "CLOSED_PORT"}}]
contexts: [{name: c, context: {cluster: c, user: c}}]
users: [{name: c, user: {}}]
current-context: c
""".replace("CLOSED_PORT", CLOSED_PORT)


@pytest.mark.parametrize("command", ["scheduler", "extender"])
@pytest.mark.parametrize(
    ("content", "message"),
    [
        (None, "No such file"),
        ("", "it is empty"),
        ("a: [", "not valid YAML"),
        ("clusters: []", "current-context: is missing"),
        pytest.param(NOBODY_THERE, f"{CLOSED_PORT} does not answer", id="nobody there"),
    ],
)
def test_a_wrong_kubeconfig_is_one_line(
    cli: Cli, tmp_path: Path, command: str, content: str | None, message: str
) -> None:
    if content is not None:
        (tmp_path / "kubeconfig").write_text(content)
    said = cli(command, "--kubeconfig", "kubeconfig")
    assert said.complains("kubeconfig:", message)
    assert said.err.count("\n") == 1


def test_pods_of_the_clusters_own_scheduler_are_not_bound_unasked(cli: Cli) -> None:
    assert cli("scheduler", "--kubeconfig", "kubeconfig", "--bind").complains("default-scheduler", "--scheduler-name")


def test_a_lease_has_a_namespace(cli: Cli) -> None:
    said = cli("scheduler", "--kubeconfig", "kubeconfig", "--bind", "--scheduler-name", "mine", "--lease", "mine")
    assert said.complains("'mine'", "Lease", "kube-system/my-scheduler")


def test_one_of_several_profiles_is_chosen_by_its_name(cli: Cli, tmp_path: Path) -> None:
    (tmp_path / "profile.yaml").write_text("profiles: [{schedulerName: a}, {schedulerName: b}]")
    said = cli("scheduler", "--kubeconfig", "kubeconfig", "--profile", "profile.yaml", "--scheduler-name", "c")
    assert said.complains("there is no profile 'c'", "a, b")


def test_a_password_in_the_address_is_refused_without_showing_it(cli: Cli, tmp_path: Path) -> None:
    (tmp_path / "kubeconfig").write_text(NOBODY_THERE.replace("://", "://me:hunter2@"))
    result = cli("scheduler", "--kubeconfig", "kubeconfig")
    assert result.complains("server contains credentials")
    assert "hunter2" not in result.err


@pytest.mark.parametrize("command", ["scheduler", "extender"])
def test_an_invalid_metrics_address_is_refused(cli: Cli, command: str) -> None:
    result = cli(command, "--kubeconfig", "kubeconfig", "--metrics-address", "all")
    assert result.complains("--metrics-address", "HOST:PORT")


@pytest.mark.parametrize("command", ["scheduler", "extender"])
@pytest.mark.parametrize(
    ("options", "message"),
    [
        (["--arg", "signal=a,b"], "signal has several values"),
        (["--arg", "sigmal=a"], "has no argument 'sigmal'"),
        (["--arg", "decision_time=1s"], "applies only to a simulation"),
        (["--arg", "signal=solar"], 'the signal "solar"'),
        ([], "add --signals FILE"),
        (["--timezone", "UTC"], "are for signals"),
    ],
)
def test_arguments_and_signals_are_checked_first(cli: Cli, command: str, options: list[str], message: str) -> None:
    assert cli(command, "--kubeconfig", "kubeconfig", "--policy", "CleanestNode", *options).complains(message)


@pytest.mark.parametrize(
    ("command", "hook"),
    [
        ("scheduler", "score(self, cycle, pod, nodes)"),
        ("scheduler", "plan_jobs(self, plan, jobs, nodes)"),
        ("extender", "score(self, cycle, pod, nodes)"),
    ],
)
def test_a_policy_that_reads_the_run_time_model_is_refused(cli, tmp_path, command, hook):
    (tmp_path / "warm.py").write_text(
        f"class Warm:\n    name = 'Warm'\n    def {hook}:\n        return nodes.model.warm\n"
    )
    assert cli(command, "--policy", "warm.py").complains("nodes.model", "only a replay has one")
