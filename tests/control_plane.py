"""A real control plane on loopback that also runs controllers, and whose api-server can be stopped."""

import json
from collections.abc import Sequence
from http.client import HTTPResponse, HTTPSConnection

from ksched.common.programs import Program
from ksched.common.sockets import LOOPBACK
from ksched.testing.conformance import control_plane

CONTROLLERS = (
    "persistentvolume-binder",
    "pvc-protection",
    "pv-protection",
    "disruption",
    "resourceclaim-controller",
    "replicaset",
    "deployment",
    "job",
)
"""The controllers that scheduling depends on. The node lifecycle controller would taint nodes without a kubelet."""


class ControlPlane(control_plane.ControlPlane):
    def stop_apiserver(self) -> None:
        """Kill kube-apiserver. etcd keeps its data."""
        self._programs.remove(self._apiserver)
        self._apiserver.stop()

    def start_controller_manager(self, controllers: Sequence[str] = CONTROLLERS, *flags: str) -> Program:
        """Start kube-controller-manager with these controllers."""
        return self._start(
            "kube-controller-manager",
            f"--kubeconfig={self.kubeconfig}",
            "--secure-port=0",
            "--leader-elect=false",
            f"--controllers={','.join(controllers)}",
            *flags,
        )

    def connect(self) -> HTTPSConnection:
        """Open a connection for a watch, or for requests that must not wait for a TLS handshake each."""
        return HTTPSConnection(LOOPBACK, self._port, context=self._tls)

    def send(self, connection: HTTPSConnection, method: str, path: str, body=None) -> HTTPResponse:
        """Send a request as the administrator, and return the unread response."""
        content_type = "application/strategic-merge-patch+json" if method == "PATCH" else "application/json"
        headers = {"Authorization": f"Bearer {self._token}", "Content-Type": content_type}
        connection.request(method, path, body and json.dumps(body), headers)
        response = connection.getresponse()
        assert response.status < 300, response.read()
        return response
