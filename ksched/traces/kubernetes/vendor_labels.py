"""The labels by which distributions, clouds and operators mark nodes and pods. A value of None stands for any."""

from __future__ import annotations

from collections.abc import Mapping

from ksched.objects.wellknown import NODE_POOL_LABEL

Marks = tuple[tuple[str, str | None], ...]

POOL_LABELS = (
    *("cloud.google.com/gke-nodepool", "eks.amazonaws.com/nodegroup", "alpha.eksctl.io/nodegroup-name"),
    *("kubernetes.azure.com/agentpool", "agentpool", NODE_POOL_LABEL, "kops.k8s.io/instancegroup"),
    *("doks.digitalocean.com/node-pool", "worker.gardener.cloud/pool", "lke.linode.com/pool-id"),
    *("nodepool", "node-pool", "nodegroup", "node-group", "pool"),
)
"""The labels that name a node's pool, by precedence."""
CONTROL_PLANE: Marks = (
    ("node-role.kubernetes.io/control-plane", None),
    ("node-role.kubernetes.io/master", None),
    ("node-role.kubernetes.io/controlplane", None),  # RKE
    ("node-role.kubernetes.io/etcd", None),  # RKE, RKE2, k3s
    ("node-role.kubernetes.io/api-server", None),  # kOps
    ("kubernetes.io/role", "master"),
    ("node.kubernetes.io/microk8s-controlplane", None),
    ("node.k0sproject.io/role", "control-plane"),
)
CONTROL_PLANE_PODS: Marks = (("tier", "control-plane"), ("component", "etcd"), ("component", "kube-apiserver"))
"""Of static pods."""
SYSTEM_POOL: Marks = (("kubernetes.azure.com/mode", "system"), ("node-role.kubernetes.io/infra", None))
SPOT_NODE: Marks = (
    ("eks.amazonaws.com/capacityType", "spot"),
    ("kubernetes.azure.com/scalesetpriority", "spot"),
    ("kubernetes.azure.com/priority", "spot"),
    ("cloud.google.com/gke-spot", "true"),
    ("cloud.google.com/gke-preemptible", "true"),
    ("cloud.google.com/gke-provisioning", "spot"),
    ("cloud.google.com/gke-provisioning", "preemptible"),
)
VIRTUAL_NODE: Marks = (
    ("eks.amazonaws.com/compute-type", "fargate"),
    ("type", "virtual-kubelet"),
    ("virtual-kubelet.io/provider", None),
    ("liqo.io/type", "virtual-node"),
    ("node-role.kubernetes.io/virtual-node", None),  # OKE
)
"""As labels or as taints."""
SERVERLESS_POD: Marks = (("eks.amazonaws.com/fargate-profile", None),)
PER_NODE_POD_LABELS = ("longhorn.io/node",)
"""An operator's pod serves the node that one of these names."""
PLACEMENT_POD_LABELS = ("kubevirt.io/nodeName", "kubernetes.io/hostname")
"""These only repeat where a pod runs."""


def has_mark(labels: Mapping[str, str], marks: Marks) -> bool:
    """Return whether some labels have one of the marks."""
    return any(key in labels and value in (None, labels[key].lower()) for key, value in marks)
