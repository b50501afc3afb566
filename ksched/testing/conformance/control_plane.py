"""A real control plane on loopback: etcd, kube-apiserver, kube-scheduler and kube-controller-manager from PATH.

There are no kubelets. Nodes are plain objects, and whoever creates a pod also reports its status.
"""

from __future__ import annotations

import json
import shutil
import ssl
import time
import urllib.error
import urllib.request
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any, Self

import yaml

from ksched.common.programs import Program
from ksched.common.sockets import LOOPBACK, free_ports
from ksched.errors import InputError
from ksched.live.connection import read_answer
from ksched.serve.credentials import new_certificate, new_token, write_kubeconfig

PROGRAMS = ("etcd", "kube-apiserver", "kube-scheduler", "kube-controller-manager")
_TLS_FILES = ("--tls-cert-file=server.crt", "--tls-private-key-file=server.key")
_READY_S = 120
_REQUEST_S = 30


class ControlPlane:
    """etcd and kube-apiserver, running inside a ``with`` block. Their data and logs are in ``folder``.

    Attributes:
        url: The address of the api-server.
        kubeconfig: The file of an administrator.

    Raises:
        InputError: A program is not on PATH, or does not start.
    """

    def __init__(self, folder: Path, apiserver_flags: Sequence[str] = ()) -> None:
        if missing := [name for name in PROGRAMS if shutil.which(name) is None]:
            raise InputError(
                f"not on PATH: {', '.join(missing)}", hint="conda-forge has them as kubernetes-server and etcd"
            )
        self.folder = folder = folder.resolve()
        self._port, self._etcd_port, self._peer_port = free_ports(3)
        self.url = f"https://{LOOPBACK}:{self._port}"
        self._certificate, self._token = new_certificate(LOOPBACK), new_token()
        self._tls = ssl.create_default_context(cadata=self._certificate.certificate.decode())
        self._apiserver_flags = apiserver_flags
        self._programs: list[Program] = []
        folder.mkdir(parents=True, exist_ok=True)
        (folder / "server.crt").write_bytes(self._certificate.certificate)
        tokens = f"{self._token},admin,1,system:masters\n".encode()
        for name, secret in ("server.key", self._certificate.key), ("tokens.csv", tokens):
            (folder / name).touch(0o600)
            (folder / name).write_bytes(secret)
        self.kubeconfig = self.kubeconfig_of("admin", self._token)

    def __enter__(self) -> Self:
        clients, peers = f"http://{LOOPBACK}:{self._etcd_port}", f"http://{LOOPBACK}:{self._peer_port}"
        try:
            self._start(
                "etcd",
                "--data-dir=etcd.d",
                "--unsafe-no-fsync",
                f"--listen-client-urls={clients}",
                f"--advertise-client-urls={clients}",
                f"--listen-peer-urls={peers}",
                f"--initial-advertise-peer-urls={peers}",
                f"--initial-cluster=default={peers}",
            )
            self.start_apiserver()
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *error: object) -> None:
        while self._programs:
            self._programs.pop().stop()

    def start_apiserver(self) -> None:
        """Start kube-apiserver, and wait until it is ready."""
        self._apiserver = self._start(
            "kube-apiserver",
            f"--etcd-servers=http://{LOOPBACK}:{self._etcd_port}",
            f"--bind-address={LOOPBACK}",
            f"--advertise-address={LOOPBACK}",
            f"--secure-port={self._port}",
            "--endpoint-reconciler-type=none",
            *_TLS_FILES,
            "--token-auth-file=tokens.csv",
            "--authorization-mode=RBAC",
            "--service-account-key-file=server.crt",
            "--service-account-signing-key-file=server.key",
            f"--service-account-issuer=https://{LOOPBACK}",
            "--service-cluster-ip-range=10.0.0.0/24",
            "--disable-admission-plugins=ServiceAccount,TaintNodesByCondition",
            *self._apiserver_flags,
        )
        deadline = time.monotonic() + _READY_S
        while not self._is_ready():
            if self._apiserver.exit_code is not None or time.monotonic() > deadline:
                raise InputError("kube-apiserver did not become ready", hint=self._apiserver.tail())
            time.sleep(0.1)

    def _is_ready(self) -> bool:
        try:
            return all(self._send("GET", path)[0] == 200 for path in ("/readyz", "/api/v1/namespaces/default"))
        except OSError:
            return False

    def start_scheduler(self, configuration: Mapping[str, Any] = {}, *flags: str) -> Program:
        """Start kube-scheduler with a KubeSchedulerConfiguration. Its connection defaults to the administrator's."""
        whole = {
            "apiVersion": "kubescheduler.config.k8s.io/v1",
            "kind": "KubeSchedulerConfiguration",
            "leaderElection": {"leaderElect": False},
            **configuration,
            "clientConnection": {"kubeconfig": str(self.kubeconfig), **configuration.get("clientConnection", {})},
        }
        file = self.folder / f"kube-scheduler-{len(self._programs)}.yaml"
        file.write_text(yaml.safe_dump(whole), encoding="utf-8")
        (self._metrics_port,) = free_ports(1)
        serving = (f"--bind-address={LOOPBACK}", f"--secure-port={self._metrics_port}", *_TLS_FILES)
        open_metrics = "--authorization-always-allow-paths=/metrics"
        return self._start("kube-scheduler", f"--config={file}", *serving, open_metrics, *flags)

    def scheduler_metrics(self) -> str:
        """Fetch the Prometheus metrics of the kube-scheduler that was started last."""
        return self._open(urllib.request.Request(f"https://{LOOPBACK}:{self._metrics_port}/metrics"))[1].decode()

    def _start(self, *command: str) -> Program:
        self._programs.append(Program(command, self.folder / f"{command[0]}.log", cwd=self.folder))
        return self._programs[-1]

    def kubeconfig_of(self, user: str, token: str) -> Path:
        """Write a kubeconfig with this token, such as a service account's, and return its path."""
        path = self.folder / f"{user}.kubeconfig"
        write_kubeconfig(path, self.url, self._certificate, token)
        return path

    def request(self, method: str, path: str, body: Any = None, content_type: str = "application/json") -> Any:
        """Send a request as the administrator and return the response document.

        Raises:
            ApiError: The api-server refused it.
            OSError: The api-server is down.
        """
        return read_answer(*self._send(method, path, body, content_type))

    def _send(
        self, method: str, path: str, body: Any = None, content_type: str = "application/json"
    ) -> tuple[int, bytes]:
        headers = {"Authorization": f"Bearer {self._token}", "Content-Type": content_type}
        data = None if body is None else json.dumps(body).encode()
        return self._open(urllib.request.Request(self.url + path, data, headers, method=method))

    def _open(self, request: urllib.request.Request) -> tuple[int, bytes]:
        handlers = urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=self._tls)
        try:
            with urllib.request.build_opener(*handlers).open(request, timeout=_REQUEST_S) as answer:
                return answer.status, answer.read()
        except urllib.error.HTTPError as refused:
            with refused:
                return refused.code, refused.read()

    def add_node(self, name: str, amounts: Mapping[str, str], labels: Mapping[str, str] = {}) -> None:
        """Create a ready node with these allocatable resources, and 110 pod slots unless they name others."""
        amounts = {"pods": "110", **amounts}
        status = {"capacity": amounts, "allocatable": amounts, "conditions": [{"type": "Ready", "status": "True"}]}
        metadata = {"name": name, "labels": {"kubernetes.io/hostname": name, **labels}}
        self.request("POST", "/api/v1/nodes", {"metadata": metadata, "status": status})
