"""The modelled cluster as outside clients see it: kubectl, two Python libraries, an operator."""

from __future__ import annotations

import json
import shutil
import subprocess
import sys
import textwrap
import time
from pathlib import Path

import pytest

pytestmark = [pytest.mark.slow, pytest.mark.needs("kubectl")]


def deployment(name: str, replicas: int = 2) -> dict:
    labels = {"app": name}
    return {
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": {"name": name},
        "spec": {
            "replicas": replicas,
            "selector": {"matchLabels": labels},
            "template": {"metadata": {"labels": labels}, "spec": {"containers": [{"name": "c", "image": "nginx"}]}},
        },
    }


def until(condition, what: str, seconds: float = 30):
    """Wait for something that another process brings about."""
    deadline = time.monotonic() + seconds
    while time.monotonic() < deadline:
        if found := condition():
            return found
        time.sleep(0.1)
    pytest.fail(f"never happened: {what}")


def test_kubectl_applies_scales_and_deletes(server) -> None:
    server.kubectl("apply", "-f", "-", stdin=json.dumps(deployment("by-kubectl")))
    server.kubectl("rollout", "status", "deployment/by-kubectl", "--timeout=30s")
    server.kubectl("scale", "deployment/by-kubectl", "--replicas=3")
    server.kubectl("rollout", "status", "deployment/by-kubectl", "--timeout=30s")
    pods = server.kubectl("get", "pods", "-l", "app=by-kubectl", "-o", "jsonpath={.items[*].status.phase}")
    assert pods.split() == ["Running"] * 3
    changed = deployment("by-kubectl")
    changed["spec"]["template"]["spec"]["containers"][0]["image"] = "nginx:2"
    assert "+        image: nginx:2" not in server.kubectl("get", "deployment", "by-kubectl", "-o", "yaml")
    server.kubectl("apply", "-f", "-", stdin=json.dumps(changed))
    server.kubectl("rollout", "status", "deployment/by-kubectl", "--timeout=30s")
    server.kubectl("delete", "deployment", "by-kubectl")
    until(lambda: not server.kubectl("get", "pods", "-l", "app=by-kubectl", "-o", "name"), "the pods go")


def test_kubectl_says_what_pods_use_and_why_one_waits(server) -> None:
    busy = deployment("busy")
    busy["metadata"]["annotations"] = {"ksched.dev/load-cpu": "3"}
    server.kubectl("apply", "-f", "-", stdin=json.dumps(busy))
    server.kubectl("rollout", "status", "deployment/busy", "--timeout=30s")
    used = [line.split()[1:] for line in server.kubectl("top", "pod", "-l", "app=busy", "--no-headers").splitlines()]
    assert used == [["1500m", "0Mi"]] * 2
    assert len(server.kubectl("top", "node", "--no-headers").splitlines()) == 3
    container = {"name": "c", "image": "i", "resources": {"requests": {"cpu": "400"}}}
    big = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "big"}, "spec": {"containers": [container]}}
    server.kubectl("apply", "-f", "-", stdin=json.dumps(big))
    until(lambda: "3 Insufficient cpu" in server.kubectl("describe", "pod", "big"), "the scheduler says why")
    server.kubectl("delete", "deployment/busy", "pod/big")


OFFICIAL = """
import json
from kubernetes import client, config, watch

config.load_kube_config()
core, apps = client.CoreV1Api(), client.AppsV1Api()
print([node.metadata.name for node in core.list_node().items])
apps.create_namespaced_deployment("default", json.loads(DEPLOYMENT))
pods = watch.Watch().stream(core.list_namespaced_pod, "default", label_selector="app=official", timeout_seconds=20)
for event in pods:
    if event["object"].status.phase == "Running":
        print("running")
        break
try:
    core.read_namespaced_pod("nobody", "default")
except client.ApiException as error:
    print(error.status, json.loads(error.body)["message"])
"""


def test_the_official_python_client_lists_creates_and_watches(server) -> None:
    made = json.dumps(deployment("official", 1))
    assert server.python(f"DEPLOYMENT = {made!r}{OFFICIAL}") == [
        "['n0', 'n1', 'n2']",
        "running",
        '404 pods "nobody" not found',
    ]


KR8S = """
import json
from kr8s.objects import Deployment, Pod

pod = Pod({"metadata": {"name": "by-kr8s"}, "spec": {"containers": [{"name": "c", "image": "nginx"}]}})
pod.create()
pod.wait("condition=Ready", timeout=30)
print(pod.status.phase)
made = Deployment(json.loads(DEPLOYMENT))
made.create()
made.scale(3)
print(made.replicas)
"""


def test_kr8s_creates_waits_and_scales(server) -> None:
    pytest.importorskip("kr8s", reason="needs the extra 'dev'")
    made = json.dumps(deployment("by-kr8s", 1))
    assert server.python(f"DEPLOYMENT = {made!r}{KR8S}") == ["Running", "3"]


OPERATOR = textwrap.dedent(
    """
    import kopf

    @kopf.on.create("example.com", "v1", "greetings")
    def made(spec, **_):
        return {"said": f"hello {spec['to']}"}
    """
)
DEFINITION = {
    "apiVersion": "apiextensions.k8s.io/v1",
    "kind": "CustomResourceDefinition",
    "metadata": {"name": "greetings.example.com"},
    "spec": {
        "group": "example.com",
        "names": {"kind": "Greeting", "plural": "greetings", "singular": "greeting"},
        "scope": "Namespaced",
        "versions": [
            {
                "name": "v1",
                "served": True,
                "storage": True,
                "schema": {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}},
            }
        ],
    },
}


def test_an_operator_acts_on_its_custom_resource(server, tmp_path) -> None:
    pytest.importorskip("kopf", reason="needs the extra 'dev'")
    server.kubectl("apply", "-f", "-", stdin=json.dumps(DEFINITION))
    (tmp_path / "operator.py").write_text(OPERATOR)
    command = [
        sys.executable,
        "-m",
        "kopf",
        "run",
        "--standalone",
        "--namespace=default",
        str(tmp_path / "operator.py"),
    ]
    with subprocess.Popen(
        command, env=server.environment, stdout=subprocess.PIPE, stderr=subprocess.STDOUT
    ) as operator:
        try:
            greeting = {
                "apiVersion": "example.com/v1",
                "kind": "Greeting",
                "metadata": {"name": "g"},
                "spec": {"to": "you"},
            }
            server.kubectl("apply", "-f", "-", stdin=json.dumps(greeting))
            said = until(
                lambda: server.kubectl("get", "greeting", "g", "-o", "jsonpath={.status.made.said}"),
                "the operator answers",
            )
        finally:
            operator.terminate()
    assert said == "hello you"


def test_nobody_gets_in_without_the_token(server) -> None:
    stranger = {**server.environment, "KUBECONFIG": str(server.kubeconfig) + ".stranger"}
    text = server.kubeconfig.read_text()
    token = text.partition("token: ")[2].split()[0]
    (server.kubeconfig.parent / f"{server.kubeconfig.name}.stranger").write_text(text.replace(token, "guessed"))
    done = subprocess.run(["kubectl", "get", "nodes"], env=stranger, capture_output=True, text=True, timeout=60)
    assert done.returncode != 0
    assert "Unauthorized" in done.stderr or "must be logged in" in done.stderr


@pytest.mark.parametrize("output", ["plaintext", "plaintext-openapiv2"])
def test_kubectl_reads_both_openapi_versions(server, output: str) -> None:
    assert "nodeName\t<string>" in server.kubectl("explain", "pod.spec", "--output", output)


def test_a_trace_is_served_from_a_relative_path(serve, tmp_path) -> None:
    shutil.copytree(Path(__file__).parents[2] / "traces" / "quickstart", tmp_path / "trace")
    served = serve("--trace", f"../{tmp_path.name}/trace")
    assert served.kubectl("get", "nodes", "-o", "name").startswith("node/")
