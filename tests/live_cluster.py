"""Helpers for running ksched against a real control plane, with the account that the folder deploy sets up."""

from __future__ import annotations

import shutil
import subprocess
import sys
from pathlib import Path
from typing import Any

import requests
import yaml

from ksched.common.programs import Program
from tests.control_plane import ControlPlane

DEPLOY = Path(__file__).resolve().parents[1] / "deploy"
NAME = "mine"
PODS = "/api/v1/namespaces/default/pods"
DEVICES = "/apis/resource.k8s.io/v1"
CLAIMS = f"{DEVICES}/namespaces/default/resourceclaims"
GPU_MILLI, GPU_INDEX = "alibabacloud.com/gpu-milli", "alibabacloud.com/gpu-index"
ONE_DEVICE = {"devices": {"requests": [{"name": "device", "exactly": {"deviceClassName": "device"}}]}}

_FRAGILE = '''
import numpy as np


class Weight:
    """Raises for a pod whose weight is not a number."""

    name = "Weight"

    def score(self, cycle, pod, nodes):
        return np.full(len(nodes), int(pod.annotations.get("weight", "1")))
'''


def kubectl(plane: ControlPlane, *arguments: object) -> str:
    """Run kubectl as the administrator. A warning, such as one of Pod Security, is an error."""
    options = ["--kubeconfig", plane.kubeconfig, "--cache-dir", plane.folder / "cache", "--warnings-as-errors"]
    done = subprocess.run(["kubectl", *options, *arguments], capture_output=True, text=True)
    assert done.returncode == 0, done.stderr
    return done.stdout


def account_kubeconfig(plane: ControlPlane, name: str = "ksched") -> Path:
    """Write a kubeconfig with a token of a service account in the namespace ksched."""
    path = f"/api/v1/namespaces/ksched/serviceaccounts/{name}/token"
    token = plane.request("POST", path, {"spec": {"expirationSeconds": 7 * 86400}})["status"]["token"]
    return plane.kubeconfig_of(name, token)


def documented_account(plane: ControlPlane, *components: str) -> Path:
    """Apply the kustomization without replicas, and return a kubeconfig of its account."""
    folder = shutil.copytree(DEPLOY, plane.folder / "deploy")
    file = folder / "kustomization.yaml"
    changes = {"components": list(components), "replicas": [{"name": "ksched", "count": 0}]}
    file.write_text(yaml.safe_dump(yaml.safe_load(file.read_text()) | changes))
    kubectl(plane, "apply", "--validate=false", "-k", folder)
    # The tests leave --lease at its default, which is in kube-system.
    create = ("-n", "kube-system", "create")
    kubectl(plane, *create, "role", "ksched", "--verb=get,create,update", "--resource=leases")
    kubectl(plane, *create, "rolebinding", "ksched", "--role=ksched", "--serviceaccount=ksched:ksched")
    return account_kubeconfig(plane)


def write_profile(folder: Path, *plugins: str) -> Path:
    """Write a profile with the default plugins, a Score plugin that raises for some pods, and ``plugins``."""
    (folder / "fragile.py").write_text(_FRAGILE)
    enabled = [{"name": name} for name in ("fragile.py:Weight", *plugins)]
    path = folder / "profile.yaml"
    path.write_text(
        yaml.safe_dump({"profiles": [{"schedulerName": NAME, "plugins": {"multiPoint": {"enabled": enabled}}}]})
    )
    return path


def start_ksched(log: Path, *arguments: object) -> Program:
    """Run a command of ksched in the background."""
    return Program([sys.executable, "-m", "ksched", *map(str, arguments)], log)


def fetch(url: str) -> tuple[int, str]:
    """Return the status and the body of a page on loopback."""
    with requests.Session() as session:
        session.trust_env = False  # no proxy
        response = session.get(url, timeout=30)
    return response.status_code, response.text


def add_devices(plane: ControlPlane, counts: dict[str, int]) -> None:
    """Create the class of ``ONE_DEVICE``, and that many devices on each node."""
    plane.request("POST", f"{DEVICES}/deviceclasses", {"metadata": {"name": "device"}, "spec": {}})
    for node, count in counts.items():
        pool = {"name": node, "generation": 1, "resourceSliceCount": 1}
        devices = [{"name": f"d{number}"} for number in range(count)]
        spec = {"driver": "device.example.com", "nodeName": node, "pool": pool, "devices": devices}
        plane.request("POST", f"{DEVICES}/resourceslices", {"metadata": {"name": node}, "spec": spec})


def pod(
    name: str, limits: dict[str, str] | None = None, annotations: dict[str, str] | None = None, **spec: Any
) -> dict:
    """Build a pod for the scheduler under test."""
    container = {"name": "c", "image": "x", "resources": {"limits": limits or {}}}
    return {
        "metadata": {"name": name, "annotations": annotations or {}},
        "spec": {"schedulerName": NAME, "containers": [container], **spec},
    }


def workload(kind: str, name: str, pods: int = 1, pod_spec: dict | None = None, **spec: Any) -> dict:
    """Build a controller whose pods request one CPU, and have its name as the label ``app``."""
    container = {"name": "c", "image": "x", "resources": {"requests": {"cpu": "1"}}}
    template = {"metadata": {"labels": {"app": name}}, "spec": {"containers": [container], **(pod_spec or {})}}
    if kind == "Job":
        template["spec"]["restartPolicy"] = "Never"
        defaults = {"parallelism": pods, "completions": pods}
    else:
        defaults = {"replicas": pods, "selector": {"matchLabels": {"app": name}}}
    return {
        "apiVersion": "batch/v1" if kind == "Job" else "apps/v1",
        "kind": kind,
        "metadata": {"name": name},
        "spec": {"template": template, **defaults, **spec},
    }
