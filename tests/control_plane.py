"""A real control plane on loopback that also runs controllers, and whose api-server can be stopped."""

from collections.abc import Sequence

from ksched.common.programs import Program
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

    def start_controller_manager(self, controllers: Sequence[str] = CONTROLLERS) -> Program:
        """Start kube-controller-manager with these controllers."""
        return self._start(
            "kube-controller-manager",
            f"--kubeconfig={self.kubeconfig}",
            "--secure-port=0",
            "--leader-elect=false",
            f"--controllers={','.join(controllers)}",
        )
