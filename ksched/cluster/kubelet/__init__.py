"""Kubelets, the container runtimes below them, and the images they run."""

from ksched.cluster.kubelet.config import KubeletConfig, RuntimeConfig
from ksched.cluster.kubelet.execution.processes import Process, Processes
from ksched.cluster.kubelet.fleet import Kubelets
from ksched.cluster.kubelet.kubelet import Kubelet
from ksched.cluster.kubelet.pods.worker import StartUp
from ksched.cluster.kubelet.runtime.high_level import Containerd, Crio
from ksched.cluster.kubelet.runtime.host import Host
from ksched.cluster.kubelet.runtime.registry import Registry

__all__ = [
    "Containerd",
    "Crio",
    "Host",
    "Kubelet",
    "KubeletConfig",
    "Kubelets",
    "Process",
    "Processes",
    "Registry",
    "RuntimeConfig",
    "StartUp",
]
