"""Well-known labels, annotations, phases, conditions and defaults that several packages use."""

from __future__ import annotations

from typing import Final

DEFAULT_NAMESPACE: Final = "default"
DEFAULT_SCHEDULER: Final = "default-scheduler"

HOSTNAME_LABEL: Final = "kubernetes.io/hostname"
OS_LABEL: Final = "kubernetes.io/os"
ARCH_LABEL: Final = "kubernetes.io/arch"
INSTANCE_TYPE_LABEL: Final = "node.kubernetes.io/instance-type"
NODE_POOL_LABEL: Final = "karpenter.sh/nodepool"
CAPACITY_TYPE_LABEL: Final = "karpenter.sh/capacity-type"
ZONE_LABEL: Final = "topology.kubernetes.io/zone"
REGION_LABEL: Final = "topology.kubernetes.io/region"
BETA_ZONE_LABEL: Final = "failure-domain.beta.kubernetes.io/zone"
BETA_REGION_LABEL: Final = "failure-domain.beta.kubernetes.io/region"

PRICE_ANNOTATION: Final = "ksched.dev/price"
"""The hourly price of a node."""
SPEED_ANNOTATION: Final = "ksched.dev/speed"
"""The factor by which a node is faster than the run times of its pods assume."""
SPEED_COLUMN_LABEL: Final = "ksched.dev/run-time-column"
"""The number of a node's column in a matrix of run times."""
POWER_ANNOTATIONS: Final = {
    "idle_watts": "ksched.dev/idle-watts",
    "max_watts": "ksched.dev/max-watts",
    "pue": "ksched.dev/pue",
}
"""A node's power when idle and at full load, and the PUE of its site, by their columns in a trace."""
COLUMNS_ANNOTATION: Final = "ksched.dev/columns"
"""The cells of a node or a pod in its user's table, as a JSON object."""
WORKLOAD_ANNOTATION: Final = "ksched.dev/workload"
"""A pod's workload, used to look up its run time and to pair it across runs."""
APP_LABEL: Final = "app"
"""Label with a pod's application. The next three labels also describe its origin.

A value that is invalid as a label is stored in an annotation with the same key.
"""
USER_LABEL: Final = "ksched.dev/user"
TENANT_LABEL: Final = "ksched.dev/tenant"
QUEUE_LABEL: Final = "ksched.dev/queue"
PREEMPTIBLE_LABEL: Final = "ksched.dev/preemptible"
"""Label: "false" keeps schedulers from preempting a pod, and job policies from stopping or moving it."""
MODEL: Final = "ksched.dev/model"
"""Annotation: the program or network that a pod runs."""
DEADLINE: Final = "ksched.dev/deadline-s"
"""Annotation: when the pod should be done, in seconds of virtual time."""
REQUESTED_RUN: Final = "ksched.dev/requested-run-s"
"""Annotation: the run time its user asked for, in seconds."""
ESTIMATED_RUN: Final = "ksched.dev/estimated-run-s"
"""Annotation: an estimate of the run time, in seconds."""
ESTIMATED_SHARES: Final = "ksched.dev/estimated-shares"
"""Annotation: by completion index, the share of that estimate that each pod of a job takes, as a JSON object."""
OWNER_ANNOTATION = "ksched.dev/owner"
"""The object with a recorded pod's template, such as ``Deployment/web``. Only ``set_requests`` sees it."""
JOB_ANNOTATION = "ksched.dev/job"
"""Names the job of a pod where several workloads form one job."""
GANG: Final = "ksched.dev/gang"
"""Annotation: the name of the group, unique in its namespace, whose pods start together or not at all."""
ONE_PER_NODE_LABEL: Final = "ksched.dev/one-per-node"
"""Label: pods of a namespace that have the same value run on different nodes."""
MAX_PER_NODE_LABEL: Final = "ksched.dev/max-per-node"
"""Label: how many pods with one value of ``ONE_PER_NODE_LABEL`` may share a node, if that is more than one."""
GANG_MIN: Final = "ksched.dev/gang-min"
"""Annotation: how many pods of the gang must be able to start before any does."""
COMPLETION_INDEX: Final = "batch.kubernetes.io/job-completion-index"
"""Annotation and label of an Indexed Job's pods."""
TEMPLATE_HASH_LABEL: Final = "pod-template-hash"
"""Label that distinguishes the pods of a Deployment's ReplicaSets."""
SERVICE_NAME: Final = "kubernetes.io/service-name"
"""Label of an EndpointSlice with the name of its Service."""
MIRROR_POD: Final = "kubernetes.io/config.mirror"
"""Annotation of the mirror pods of static pods."""
RECORDED: Final = "ksched.dev/recorded"
"""Annotation of a workload whose pods a replay creates itself. It keeps its uid, and its controller leaves it alone."""
DELETION_COST: Final = "controller.kubernetes.io/pod-deletion-cost"
"""Annotation: pods with a lower one are removed first."""
DISRUPTION_COST: Final = "karpenter.sh/disruption-cost"
"""Annotation: Karpenter reads it in place of :data:`DELETION_COST`."""
REVISION_ANNOTATION: Final = "deployment.kubernetes.io/revision"
"""Number of a ReplicaSet among those of its Deployment; the Deployment has that of the newest."""

PENDING: Final = "Pending"
RUNNING: Final = "Running"
SUCCEEDED: Final = "Succeeded"
FAILED: Final = "Failed"
FINISHED: Final = (SUCCEEDED, FAILED)
"""Phases in which no container of a pod runs or will run."""

NODE_LEASES: Final = "kube-node-lease"
"""Namespace of the leases that kubelets renew."""

UNREACHABLE_TAINT: Final = "node.kubernetes.io/unreachable"
"""Key of the taint of a node whose Ready condition is Unknown."""

DISRUPTION_TARGET: Final = "DisruptionTarget"
"""Condition of a pod that is about to be evicted."""
PREEMPTION_BY_SCHEDULER: Final = "PreemptionByScheduler"
"""Reason of that condition on a victim of preemption."""
STOPPED_BY_JOB_POLICY: Final = "stopped by the job policy"
"""How the message of that condition begins if a job policy suspends, migrates or resizes the job."""
STATEFUL_POD_NAME_LABEL: Final = "statefulset.kubernetes.io/pod-name"
ROUTING_FIELDS: Final = ("trafficDistribution", "internalTrafficPolicy", "externalTrafficPolicy")
"""The fields of a Service's spec that choose among its endpoints."""
TOPOLOGY_ANNOTATIONS: Final = ("service.kubernetes.io/topology-aware-hints", "service.kubernetes.io/topology-mode")
"""They ask for topology-aware hints. The older one, which is first, decides where both are there."""
