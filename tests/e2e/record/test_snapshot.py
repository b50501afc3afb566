"""`ksched snapshot` with a kubectl that is a script: what it is asked, and what is written."""

from __future__ import annotations

import json
import os
import sys
from pathlib import Path

import pytest

from tests.e2e.conftest import Cli

META = {"name": "web-0", "namespace": "shop", "uid": "u", "managedFields": [{"manager": "kubelet"}]}
ANNOTATIONS = {"kubectl.kubernetes.io/last-applied-configuration": "s3cret", "vault.example.com/token": "s3cret"}
MAIN = {"name": "main", "image": "i", "args": ["--password=s3cret"], "env": [{"name": "TOKEN", "value": "s3cret"}]}
POD = {
    "apiVersion": "v1",
    "kind": "Pod",
    "metadata": META | {"annotations": ANNOTATIONS | {"kubernetes.io/config.mirror": "x"}, "labels": {"env": "test"}},
    "spec": {"containers": [MAIN], "priority": 0},
}
NODE = {
    "apiVersion": "v1",
    "kind": "Node",
    "metadata": {"name": "n1", "uid": "n"},
    "status": {"allocatable": {"cpu": "4", "memory": "8Gi", "pods": "10"}},
}
LIMITS = {"apiVersion": "v1", "kind": "LimitRange", "metadata": {"name": "l", "namespace": "shop", "uid": "l"}}
KUBECTL = f"""#!{sys.executable}
import json, os, sys
with open("asked", "a") as file:
    file.write(" ".join(sys.argv[1:]) + "\\n")
resources = sys.argv[sys.argv.index("get") + 1].split(",")
for resource in resources:
    if resource.startswith("csi"):
        sys.exit('error: the server doesn\\'t have a resource type "' + resource.partition(".")[0] + '"')
print('E1218 06:50:05.1   29314 memcache.go:381] "noise"', file=sys.stderr)
denied = set(os.environ.get("DENIED", "").split(",")).intersection(resources)
for resource in denied:
    print('Error from server (Forbidden): ' + resource + ' is forbidden', file=sys.stderr)
found = {{"nodes": [{NODE!r}], "pods": [{POD!r}], "limitranges": [{LIMITS!r}]}}
items = [item for resource in resources if resource not in denied for item in found.get(resource, [])]
if denied and not resources[1:]:
    sys.exit(1)
json.dump({{"apiVersion": "v1", "items": items, "kind": "List"}}, sys.stdout)
sys.exit(bool(denied))
"""


@pytest.fixture
def kubectl(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "bin").mkdir()
    script = tmp_path / "bin" / "kubectl"
    script.write_text(KUBECTL)
    script.chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path / 'bin'}{os.pathsep}{os.environ['PATH']}")


@pytest.mark.usefixtures("kubectl")
@pytest.mark.slow
def test_a_snapshot_answers_questions_and_holds_no_secrets(cli: Cli, tmp_path: Path) -> None:
    said = cli("snapshot", "--context", "prod", "--kubeconfig", "my.conf")
    assert (said.code, said.out, said.err) == (0, "cluster.json: 1 nodes, 1 pods, 1 limitranges\n", "")
    text = (tmp_path / "cluster.json").read_text()
    assert "s3cret" not in text
    assert "managedFields" not in text
    pod = json.loads(text)["items"][1]
    assert pod["metadata"]["annotations"] == {"kubernetes.io/config.mirror": "x"}
    assert pod["metadata"]["labels"] == {"env": "test"}
    assert cli("explain", "-f", "cluster.json", "--pod", "shop/web-0").out.startswith("shop/web-0 goes to n1")
    view, *asked = (tmp_path / "asked").read_text().splitlines()
    assert view == "--kubeconfig my.conf config view -o json"
    assert all(line.startswith("--context prod --kubeconfig my.conf get ") for line in asked)
    assert not [line for line in asked if "secret" in line or "configmap" in line]


@pytest.mark.usefixtures("kubectl")
@pytest.mark.slow
def test_everything_is_kept_where_that_is_wanted(cli: Cli, tmp_path: Path) -> None:
    assert cli("snapshot", "--full", "-o", "all.json").code == 0
    assert json.loads((tmp_path / "all.json").read_text())["items"][:3] == [NODE, POD, LIMITS]


@pytest.mark.usefixtures("kubectl")
@pytest.mark.slow
def test_what_may_not_be_read_is_said_and_without_pods_nothing_is_written(
    cli: Cli, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("DENIED", "namespaces,nodepools.karpenter.sh")
    assert cli("snapshot").err.splitlines() == [
        f"warning: left out: Error from server (Forbidden): {name} is forbidden"
        for name in ("namespaces", "nodepools.karpenter.sh")
    ]
    monkeypatch.setenv("DENIED", "pods")
    assert cli("snapshot", "-o", "new.json").complains(
        "kubectl get pods: Error from server (Forbidden): pods is forbidden\n", "list nodes and pods"
    )
    assert sorted(path.name for path in tmp_path.iterdir()) == [".ksched-outputs", "asked", "bin", "cluster.json"]


@pytest.mark.usefixtures("kubectl")
@pytest.mark.slow
def test_nothing_is_left_beside_a_folder_that_has_the_name(cli: Cli, tmp_path: Path) -> None:
    (tmp_path / "here").mkdir()
    assert cli("snapshot", "-o", "here").complains("here: is not a regular file")
    assert {path.name for path in tmp_path.iterdir()} - {"asked"} == {"bin", "here"}


def test_without_kubectl_the_message_says_what_to_do(cli: Cli, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PATH", "")
    assert cli("snapshot").complains("kubectl", "PATH", "ksched explain -f")


@pytest.mark.usefixtures("kubectl")
@pytest.mark.skipif(sys.platform == "win32", reason="Windows has no interpreter lines")
def test_a_kubectl_that_cannot_be_run_is_named_and_not_the_file(cli: Cli, tmp_path: Path) -> None:
    (tmp_path / "bin" / "kubectl").write_text("#!/no/such/interpreter\n")
    assert cli("snapshot").complains("kubectl cannot be run", "No such file or directory")
    assert not (tmp_path / "cluster.json").exists()


@pytest.mark.usefixtures("kubectl")
@pytest.mark.slow
@pytest.mark.parametrize("denied", ["", "poddisruptionbudgets.policy"])
def test_a_snapshot_says_that_there_are_no_budgets_only_if_it_may_list_them(cli, tmp_path, monkeypatch, denied):
    monkeypatch.setenv("DENIED", denied)
    assert cli("snapshot").code == 0
    kinds = [item["kind"] for item in json.loads((tmp_path / "cluster.json").read_text())["items"]]
    assert kinds[3:] == (["PodList"] if denied else ["PodList", "PodDisruptionBudgetList"])
