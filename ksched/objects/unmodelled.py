"""Kinds that affect scheduling in a real cluster but are not modelled, and what to write instead."""

from __future__ import annotations

from typing import Final

KUEUE_GROUP: Final = "kueue.x-k8s.io"
KUEUE_KINDS: Final = ("ClusterQueue", "LocalQueue", "ResourceFlavor", "WorkloadPriorityClass", "Cohort")
"""The kinds that the plugin Kueue reads."""

_NO_PODS = "is not modelled and creates no pods"
_GANG = "the annotations ksched.dev/gang and ksched.dev/gang-min on the pods, and the plugin Coscheduling"
_JOBS = f"{_NO_PODS}: write a batch/v1 Job for each role, with {_GANG}"
_SERVERS = f"{_NO_PODS}: write a StatefulSet or Deployment for each role, with {_GANG}"
_STEPS = f"{_NO_PODS}: write a batch/v1 Job for each step; in a trace, the column 'after' orders jobs"
_SERVICE = f"{_NO_PODS}: write a Deployment, and a HorizontalPodAutoscaler to scale it"
_CRON = f"{_NO_PODS}: write a batch/v1 CronJob"
_GROUP = "is not modelled: write a PodGroup of scheduling.x-k8s.io/v1alpha1, or the annotation ksched.dev/gang"
_QUOTA = f"is not modelled and limits nothing: write a ClusterQueue and a LocalQueue of {KUEUE_GROUP}"
_MACHINES = "is not modelled and adds no nodes: describe the machines under the key 'autoscaling'"
_KUBEFLOW = ("PyTorchJob", "TFJob", "MPIJob", "XGBoostJob", "PaddleJob", "JAXJob", "MXJob")

_ADVICE: Final[dict[str, dict[str, str]]] = {
    "kubeflow.org": dict.fromkeys(_KUBEFLOW, _JOBS) | {"Notebook": _SERVERS, "Experiment": _STEPS},
    "trainer.kubeflow.org": {"*": _JOBS},
    "jobset.x-k8s.io": {"*": _JOBS},
    "leaderworkerset.x-k8s.io": {"*": _SERVERS},
    "workload.codeflare.dev": {"*": f"{_NO_PODS}: write the objects that it wraps"},
    "ray.io": {"RayJob": _JOBS, "*": _SERVERS},
    "kubernetes.dask.org": {"DaskJob": _JOBS, "*": _SERVERS},
    "flink.apache.org": {"*": _SERVERS},
    "sparkoperator.k8s.io": {"ScheduledSparkApplication": _CRON, "*": _JOBS},
    "spark.apache.org": {"*": _JOBS},
    "argoproj.io": {"Workflow": _STEPS, "CronWorkflow": _CRON, "Rollout": _SERVICE},
    "tekton.dev": {"PipelineRun": _STEPS, "TaskRun": _STEPS},
    "serving.knative.dev": {"Service": _SERVICE},
    "serving.kserve.io": {"InferenceService": _SERVICE},
    "apps.kruise.io": {"*": f"{_NO_PODS}: write the corresponding workload of apps/v1 or batch/v1"},
    "batch.volcano.sh": {"CronJob": _CRON, "*": _JOBS},
    "flow.volcano.sh": {"*": _STEPS},
    "scheduling.volcano.sh": {"PodGroup": _GROUP, "*": _QUOTA},
    "scheduling.run.ai": {"PodGroup": _GROUP, "*": _QUOTA},
    "scheduling.sigs.k8s.io": {"PodGroup": _GROUP, "ElasticQuota": _QUOTA},
    "scheduling.x-k8s.io": {"PodGroup": _GROUP, "ElasticQuota": _QUOTA},
    KUEUE_GROUP: dict.fromkeys(
        KUEUE_KINDS, "has no effect here: name this file in the argument 'file' of the plugin Kueue"
    )
    | {
        "Workload": f"is not modelled: write the Job, with the label {KUEUE_GROUP}/queue-name",
        "Topology": "has no effect here: name this file in the argument 'file' of the plugin TopologyAware",
        "*": "is not modelled: workloads are admitted by quota alone, in one cluster",
    },
    f"config.{KUEUE_GROUP}": {
        "*": "is not read: write fairSharing and quotaCheckStrategy as arguments of the plugin Kueue"
    },
    "karpenter.sh": {
        "NodePool": "adds no nodes here: use ksched compare --autoscale on a history, or the key 'autoscaling'",
        "*": _MACHINES,
    },
    "karpenter.k8s.aws": {"*": _MACHINES},
    "karpenter.azure.com": {"*": _MACHINES},
    "autoscaling.x-k8s.io": {"*": _MACHINES},
    "cluster.x-k8s.io": dict.fromkeys(("MachineDeployment", "MachineSet", "MachinePool"), _MACHINES),
    "kind.x-k8s.io": {"*": "configures kind and is not read, so it adds no nodes: describe these yourself"},
    "keda.sh": {
        "ScaledObject": "is not modelled and scales nothing: write a HorizontalPodAutoscaler",
        "ScaledJob": f"{_NO_PODS}: write a batch/v1 Job or CronJob",
    },
    "autoscaling.k8s.io": {"VerticalPodAutoscaler": "is not modelled: write the requests that it recommends"},
    "descheduler": {"DeschedulerPolicy": "has no effect here: it is read among the manifests of ksched play"},
    "kubescheduler.config.k8s.io": {"*": "is not read among manifests: pass it as a profile"},
}
"""By API group and kind; "*" stands for the other kinds of a group."""


def group_of(api_version: object) -> str:
    """Return the API group of an ``apiVersion``; "" for the core group."""
    return api_version.rpartition("/")[0] if isinstance(api_version, str) else ""


def advice_for(group: str, kind: str) -> str | None:
    """Return the rest of a sentence about an unmodelled kind, or None if it is not known to affect scheduling."""
    kinds = _ADVICE.get(group, {})
    return kinds.get(kind, kinds.get("*"))
