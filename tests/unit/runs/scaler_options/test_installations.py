"""Settings are found in the files that install a scheduler or the cluster-autoscaler."""

from pathlib import Path

import pytest

from ksched.errors import InputError
from ksched.framework.configure.configuration import parse, read
from ksched.runs.policies import read_policy

DEPLOYMENT = """kind: ServiceAccount
---
kind: Deployment
spec:
  template:
    spec:
      containers:
        - {name: proxy, image: proxy, args: [--scan-interval=9m]}
        - {%s}
"""
USUAL = DEPLOYMENT % "command: [./cluster-autoscaler, --scan-interval=1m]"
PROFILES = "{profiles: [{schedulerName: mine}]}"


@pytest.fixture(autouse=True)
def folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def written(text):
    path = Path("file.yaml")
    path.write_text(text)
    return path


def settings(text):
    return read_policy(written(text)).fragment.autoscaler


@pytest.mark.parametrize(
    "text",
    [
        USUAL,
        DEPLOYMENT % "command: [/cluster-autoscaler], args: [--scan-interval, 1m]",
        DEPLOYMENT % "image: 'example/cluster-autoscaler:v1', args: [--scan-interval=5m, --scan-interval=1m]",
        DEPLOYMENT % "command: [sh, -c, 'cd /; exec ./cluster-autoscaler --scan-interval=\"1m\" | tee -a log']",
        DEPLOYMENT % "name: cluster-autoscaler, args: [--scan-interval=$(T)], env: [{name: T, value: 1m}]",
        "extraArgs: {scan-interval: 1m}",
        "autoDiscovery: {}\ncustomArgs: [--scan-interval=1m]",
        "kind: HelmRelease\nspec: {values: {extraArgs: {scan-interval: 1m}}}",
        "kind: Application\nspec: {source: {helm: {values: 'extraArgs: {scan-interval: 1m}'}}}",
    ],
)
def test_the_flags_of_an_installation(text):
    assert settings(text) == {"kind": "cluster-autoscaler", "scan_interval": "1m"}


@pytest.mark.parametrize(
    "text",
    [
        "expanderPriorities: {9: [spot]}",
        USUAL + "---\nmetadata: {name: cluster-autoscaler-priority-expander}\ndata: {priorities: '9: [spot]'}",
    ],
)
def test_the_priorities_come_with_the_flags(text):
    assert [(int(rank), names) for rank, names in settings(text)["priorities"].items()] == [(9, ["spot"])]


def test_a_flag_of_a_cloud_is_named_and_ignored():
    with pytest.warns(Warning, match="ignored: --some-cloud-region"):
        assert settings(USUAL.replace("=1m", "=1m, --some-cloud-region=north")) == settings(USUAL)


def test_a_file_with_both_is_a_profile_unless_it_is_named_as_the_autoscaler():
    assert not settings(USUAL + "---\nkind: KubeSchedulerConfiguration")
    assert read_policy({"autoscaler": "file.yaml"}).fragment.autoscaler["scan_interval"] == "1m"


@pytest.mark.parametrize(
    "text",
    [
        f"kind: HostnameConfig\n---\nkind: KubeSchedulerConfig\nconfig: {PROFILES}",
        f"cluster:\n  scheduler:\n    config: {PROFILES}",
        f"- op: add\n  path: /cluster/scheduler/config\n  value: {PROFILES}",
        f"patches:\n- |\n  cluster:\n    scheduler:\n      config: {PROFILES}",
    ],
)
def test_talos_needs_no_inner_kind(text):
    assert parse(read(written(text))).profiles[0].scheduler_name == "mine"


@pytest.mark.parametrize(
    ("text", "message"),
    [
        (USUAL.replace("interval=1m", "intervall=1m"), r"yaml:9.*did you mean 'scan_interval'"),
        (USUAL.replace("=1m", "=soon"), r"yaml:9.*soon"),
        (f"{USUAL}---\n{USUAL}", r"one cluster-autoscaler, found 2.*yaml:9.*yaml:19"),
        ("kind: EC2NodeClass\n---\napiVersion: karpenter.sh/v1\nkind: nodepool", r"yaml:4.*write kind: NodePool"),
        (DEPLOYMENT % "image: web", r"ServiceAccount, Deployment.*Helm values"),
        ("replicaCount: 2\nextraArgs: {v: 2}", "Helm values without"),
        ("apiVersion: v1alpha1\nkind: KubeSchedulerConfig\nimage: scheduler", "has no 'config'"),
        ("kind: Secret\n---\nkind: kubeschedulerconfiguration", r"yaml:3.*expected KubeSchedulerConfiguration"),
    ],
)
def test_a_refusal_names_its_cause(text, message):
    with pytest.raises(InputError, match=f"(?s){message}"):
        settings(text)
        read(Path("file.yaml"))
