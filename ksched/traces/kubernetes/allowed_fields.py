"""The allow-list: the only fields of Kubernetes objects that reach a snapshot, a recording or a trace.

No rule keeps a whole subtree, so a field that a later Kubernetes adds is left out until it is listed here.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any, TypeAlias

from ksched.objects.wellknown import ROUTING_FIELDS, TOPOLOGY_ANNOTATIONS
from ksched.traces.kubernetes.chosen_annotations import chosen_annotations

Rule: TypeAlias = "dict[str, Rule] | str | Callable[[Any], Any] | None"
"""What remains of a value, or of each item of a list.

None keeps a scalar. A dict has the rules of a map's keys, where "*" is any key. A string replaces a value that
validation requires and nothing reads. A function returns what remains, or None.
"""


def allowed(manifest: Mapping[str, Any]) -> dict[str, Any]:
    """Copy the listed fields of an object. Of an unlisted kind, only the metadata remain."""
    kept: dict[str, Any] = _kept(manifest, FIELDS.get(manifest["kind"], _OBJECT))
    return kept


def _kept(value: Any, rule: Rule) -> Any:
    """Apply a rule. Return None if nothing remains, as for a value of an unexpected type."""
    if isinstance(value, list):
        items = (_kept(item, rule) for item in value)
        return [item for item in items if item is not None]
    if not isinstance(value, dict):
        if rule is None or value is None:
            return value
        return rule if isinstance(rule, str) else None
    if not isinstance(rule, dict):
        return rule(value) if callable(rule) else None
    kept = {}
    for key, member in value.items():
        listed = key if key in rule else "*"
        if listed in rule and (remainder := _kept(member, rule[listed])) is not None:
            kept[key] = remainder
    return kept


def _fields(scalars: str = "", /, **others: Rule) -> dict[str, Rule]:
    return {**dict.fromkeys(scalars.split()), **others}


def _each(names: str, rule: Rule) -> dict[str, Rule]:
    return dict.fromkeys(names.split(), rule)


# -- metadata -------------------------------------------------------------------------------------------------

DISRUPTION_ANNOTATIONS = (
    "cluster-autoscaler.kubernetes.io/daemonset-pod",
    "cluster-autoscaler.kubernetes.io/enable-ds-eviction",
    "cluster-autoscaler.kubernetes.io/safe-to-evict",
    "cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes",
    "cluster-autoscaler.kubernetes.io/scale-down-disabled",
    "controller.kubernetes.io/pod-deletion-cost",
    "descheduler.alpha.kubernetes.io/evict",
    "descheduler.alpha.kubernetes.io/prefer-no-eviction",
    "karpenter.sh/disruption-cost",
    "karpenter.sh/do-not-consolidate",
    "karpenter.sh/do-not-disrupt",
    "karpenter.sh/do-not-evict",
)
"""The annotations that say whether a pod may be evicted or a node removed, and which pod goes first."""
INDEX_FAILURES = "batch.kubernetes.io/job-index-failure-count"
REQUEST_USES = "ksched.dev/request-uses"
ARGO_CD_TRACKING = "argocd.argoproj.io/tracking-id"
HELM_RELEASE = "meta.helm.sh/release-name"
ANNOTATIONS = (
    *DISRUPTION_ANNOTATIONS,
    INDEX_FAILURES,
    REQUEST_USES,
    ARGO_CD_TRACKING,
    HELM_RELEASE,
    *TOPOLOGY_ANNOTATIONS,
    *(f"alibabacloud.com/gpu-{name}" for name in ("card-model", "count", "index", "milli")),
    "batch.kubernetes.io/job-completion-index",
    "cluster-autoscaler.kubernetes.io/pod-scale-up-delay",
    *(f"deployment.kubernetes.io/{name}" for name in ("desired-replicas", "max-replicas", "revision")),
    *(f"ksched.dev/{name}" for name in ("deadline-s", "estimated-run-s", "requested-run-s", "gang", "gang-min")),
    *(f"ksched.dev/{name}" for name in ("job", "model", "recorded", "scaling", "submitted-size", "workload")),
    "kubernetes.io/config.mirror",
    *(f"kueue.x-k8s.io/{name}" for name in ("pod-group-name", "pod-group-total-count", "prebuilt-workload-name")),
    *(f"kueue.x-k8s.io/podset-{name}-topology" for name in ("preferred", "required", "unconstrained")),
    *(f"kueue.x-k8s.io/podset-slice-{name}" for name in ("required-topology", "required-topology-constraints", "size")),
    "kueue.x-k8s.io/workload",
    "pod-group-name",
    *(f"pv.kubernetes.io/{name}" for name in ("bind-completed", "bound-by-controller", "provisioned-by")),
    "resource.kubernetes.io/extended-resource-claim",
    "resource.kubernetes.io/pod-claim-name",
    "scheduling.k8s.io/group-name",
    "storage.alpha.kubernetes.io/migrated-plugins",
    "storageclass.beta.kubernetes.io/is-default-class",
    "storageclass.kubernetes.io/is-default-class",
    "volume.beta.kubernetes.io/storage-class",
    "volume.beta.kubernetes.io/storage-provisioner",
    "volume.kubernetes.io/selected-node",
    "volume.kubernetes.io/storage-provisioner",
)
_ANNOTATIONS: Rule = dict.fromkeys(ANNOTATIONS)


def _service_spec(spec: Mapping[str, Any]) -> Any:
    kept = _kept(spec, _fields("ipFamilies", ports=_fields("name port protocol targetPort"), selector=_MAP))
    if spec.get("clusterIP") == "None":  # its clients choose a pod themselves
        return kept
    routing = _kept(spec, _fields(" ".join(ROUTING_FIELDS)))
    kept |= {name: value for name, value in routing.items() if value != "Cluster"}
    if "externalTrafficPolicy" in kept:  # it is valid only on an exposed Service
        kept |= _kept(spec, _fields("type"))
    return kept


def _annotations(annotations: Mapping[str, Any]) -> Any:
    return _kept(annotations, _ANNOTATIONS) | chosen_annotations(annotations)


_MAP = _fields("*")
"""Labels, or amounts by resource."""
_METADATA = _fields(
    "name namespace uid resourceVersion generation creationTimestamp deletionTimestamp deletionGracePeriodSeconds",
    labels=_MAP,
    annotations=_annotations,
    ownerReferences=_fields("apiVersion kind name uid controller"),
)
_OBJECT = _fields("apiVersion kind", metadata=_METADATA)
_CONDITION = _fields("type status reason lastHeartbeatTime lastTransitionTime")

# -- placement ------------------------------------------------------------------------------------------------

_REQUIREMENT = _fields("key operator values")
_SELECTOR = _fields(matchLabels=_MAP, matchExpressions=_REQUIREMENT)
_NODE_TERM = _each("matchExpressions matchFields", _REQUIREMENT)
_NODE_SELECTOR = _fields(nodeSelectorTerms=_NODE_TERM)
_POD_TERM = _fields(
    "namespaces topologyKey matchLabelKeys mismatchLabelKeys", labelSelector=_SELECTOR, namespaceSelector=_SELECTOR
)
_POD_AFFINITY = _fields(
    requiredDuringSchedulingIgnoredDuringExecution=_POD_TERM,
    preferredDuringSchedulingIgnoredDuringExecution=_fields("weight", podAffinityTerm=_POD_TERM),
)
_NODE_AFFINITY = _fields(
    requiredDuringSchedulingIgnoredDuringExecution=_NODE_SELECTOR,
    preferredDuringSchedulingIgnoredDuringExecution=_fields("weight", preference=_NODE_TERM),
)
_TAINT = _fields("key value effect timeAdded")
_TOLERATION = _fields("key operator value effect tolerationSeconds")
_RESOURCES = _fields(requests=_MAP, limits=_MAP, claims=_fields("name request"))

# -- volumes --------------------------------------------------------------------------------------------------

_OMITTED = "omitted"
_PATH = _fields(path=f"/{_OMITTED}")
_DISKS = _fields(
    awsElasticBlockStore=_fields("volumeID readOnly"),
    azureDisk=_fields("diskName diskURI kind readOnly"),
    azureFile=_each("secretName shareName", _OMITTED),
    cinder=_fields("volumeID"),
    csi=_fields("driver volumeHandle"),
    gcePersistentDisk=_fields("pdName readOnly"),
    hostPath=_PATH,
    iscsi=_fields("iqn lun readOnly", targetPortal=_OMITTED),
    portworxVolume=_fields(volumeID=_OMITTED),
    rbd=_fields("monitors pool image readOnly"),
    vsphereVolume=_fields(volumePath=_OMITTED),
)
_VOLUME_CLAIM = _fields(
    "accessModes storageClassName volumeAttributesClassName volumeMode volumeName",
    resources=_RESOURCES,
    selector=_SELECTOR,
)
_POD_VOLUME = _DISKS | _fields(
    "name",
    emptyDir=_fields("medium sizeLimit"),
    ephemeral=_fields(volumeClaimTemplate=_fields(metadata=_METADATA, spec=_VOLUME_CLAIM)),
    image=_fields("reference"),
    persistentVolumeClaim=_fields("claimName readOnly"),
)
_PERSISTENT_VOLUME = _DISKS | _fields(
    "accessModes persistentVolumeReclaimPolicy storageClassName volumeAttributesClassName volumeMode",
    capacity=_MAP,
    claimRef=_fields("kind namespace name uid"),
    nodeAffinity=_fields(required=_NODE_SELECTOR),
    local=_PATH,
    nfs=_PATH | _fields(server=_OMITTED),
    **_each("cephfs fc flexVolume flocker glusterfs photonPersistentDisk quobyte scaleIO storageos", {}),
)


def _pod_volume(volume: Mapping[str, Any]) -> Any:
    """Drop a volume whose source is not listed: with only a name, it would default to an emptyDir."""
    kept = _kept(volume, _POD_VOLUME)
    return kept if kept.keys() - {"name"} else None


# -- pods and workloads ---------------------------------------------------------------------------------------


def _pod_condition(condition: Mapping[str, Any]) -> Any:
    """Keep only the scheduler's message, which ``explain`` quotes."""
    if condition.get("type") == "PodScheduled":
        return _kept(condition, _CONDITION | _fields("message"))
    return _kept(condition, _CONDITION)


_SECURITY = _fields(
    "runAsNonRoot runAsUser", appArmorProfile=_fields("type", localhostProfile=_OMITTED), sysctls=_fields("name")
)
"""The settings for which a kubelet may refuse a pod, of which an import warns."""
_CONTAINER = _fields(
    "name image restartPolicy",
    ports=_fields("name containerPort hostIP hostPort protocol"),
    resources=_RESOURCES,
    restartPolicyRules=_fields("action", exitCodes=_fields("operator values")),
    securityContext=_SECURITY,
)
_POD_CLAIM = _fields("name resourceClaimName resourceClaimTemplateName")
_POD_SPEC = _fields(
    "activeDeadlineSeconds hostNetwork hostUsers nodeName preemptionPolicy priority priorityClassName restartPolicy "
    "runtimeClassName schedulerName terminationGracePeriodSeconds",
    affinity=_fields(nodeAffinity=_NODE_AFFINITY, podAffinity=_POD_AFFINITY, podAntiAffinity=_POD_AFFINITY),
    containers=_CONTAINER,
    ephemeralContainers=_fields("name", image=_OMITTED),
    initContainers=_CONTAINER,
    nodeSelector=_MAP,
    os=_fields("name"),
    overhead=_MAP,
    resourceClaims=_POD_CLAIM,
    resources=_RESOURCES,
    schedulingGates=_fields("name"),
    schedulingGroup=_fields("podGroupName"),
    securityContext=_SECURITY,
    tolerations=_TOLERATION,
    topologySpreadConstraints=_fields(
        "matchLabelKeys maxSkew minDomains nodeAffinityPolicy nodeTaintsPolicy topologyKey whenUnsatisfiable",
        labelSelector=_SELECTOR,
    ),
    volumes=_pod_volume,
    workloadRef=_fields("name podGroup podGroupReplicaKey"),
)
_CONTAINER_STATUS = _fields(
    "name ready restartCount started",
    allocatedResources=_MAP,
    resources=_RESOURCES,
    state=_each("running terminated waiting", _fields("exitCode reason startedAt finishedAt")),
)
_POD_STATUS = _fields(
    "phase reason message nominatedNodeName qosClass resize startTime",
    allocatedResources=_MAP,
    conditions=_pod_condition,
    containerStatuses=_CONTAINER_STATUS,
    extendedResourceClaimStatus=_fields(
        "resourceClaimName", requestMappings=_fields("containerName requestName resourceName")
    ),
    initContainerStatuses=_CONTAINER_STATUS,
    resourceClaimStatuses=_POD_CLAIM,
    resources=_RESOURCES,
)
_POD_TEMPLATE = _fields(metadata=_METADATA, spec=_POD_SPEC)
_FAILURE_RULE = _fields(
    "action", onExitCodes=_fields("containerName operator values"), onPodConditions=_fields("type status")
)
_WORKLOAD_SPEC = _fields(
    "replicas minReadySeconds paused podManagementPolicy serviceName "
    "activeDeadlineSeconds backoffLimit completionMode completions manualSelector parallelism suspend "
    "backoffLimitPerIndex maxFailedIndexes podReplacementPolicy managedBy",
    podFailurePolicy=_fields(rules=_FAILURE_RULE),
    ordinals=_fields("start"),
    selector=_SELECTOR,
    template=_POD_TEMPLATE,
    volumeClaimTemplates=_fields(metadata=_METADATA, spec=_VOLUME_CLAIM),
    **_each("strategy updateStrategy", _fields("type", rollingUpdate=_fields("maxSurge maxUnavailable partition"))),
)
_WORKLOAD_STATUS = _fields(
    "replicas availableReplicas readyReplicas updatedReplicas collisionCount currentRevision updateRevision "
    "currentReplicas observedGeneration "
    "active failed succeeded completedIndexes failedIndexes startTime completionTime",
    conditions=_CONDITION,
)
_REFERENCE = _fields("apiVersion kind name")
_METRIC = _fields(
    "name container",
    describedObject=_REFERENCE,
    metric=_fields("name"),
    target=_fields("type averageUtilization averageValue value"),
)
"""``ksched serve`` runs a snapshot's autoscalers, which would scale by CPU without their metrics."""
_SCALING_RULES = _fields(
    "selectPolicy stabilizationWindowSeconds tolerance", policies=_fields("type periodSeconds value")
)
_GROUP = _fields(
    "name disruptionMode priority priorityClassName",
    resourceClaims=_POD_CLAIM,
    schedulingConstraints=_fields(topology=_fields("key")),
    **_each("policy schedulingPolicy", _fields(basic={}, gang=_fields("minCount"))),
)

# -- Kueue ----------------------------------------------------------------------------------------------------

_KUEUE_WORKLOAD = _fields(
    "active priority priorityClassName priorityClassSource queueName",
    podSets=_fields("name count minCount", template=_POD_TEMPLATE),
    priorityClassRef=_fields("group kind name"),
)
_QUOTAS = _fields(
    fairSharing=_fields("weight"),
    resourceGroups=_fields(
        "coveredResources", flavors=_fields("name", resources=_fields("name nominalQuota borrowingLimit lendingLimit"))
    ),
)
_CLUSTER_QUEUE = _QUOTAS | _fields(
    "admissionChecks cohort cohortName queueingStrategy stopPolicy",
    admissionChecksStrategy=_fields(admissionChecks=_fields("name onFlavors")),
    admissionScope=_fields("admissionMode"),
    concurrentAdmissionPolicy=_fields(migration=_fields("mode")),
    flavorFungibility=_fields("preference whenCanBorrow whenCanPreempt"),
    namespaceSelector=_SELECTOR,
    preemption=_fields(
        "reclaimWithinCohort withinClusterQueue", borrowWithinCohort=_fields("policy maxPriorityThreshold")
    ),
)

# -- Karpenter ------------------------------------------------------------------------------------------------

_KUBELET = _fields(
    "maxPods podsPerCore cpuCFSQuota evictionMaxPodGracePeriod imageGCHighThresholdPercent imageGCLowThresholdPercent",
    **_each("kubeReserved systemReserved evictionHard evictionSoft evictionSoftGracePeriod", _MAP),
)
_NODE_CLAIM = _fields(
    "expireAfter terminationGracePeriod",
    kubelet=_KUBELET,
    nodeClassRef=_fields("apiVersion group kind name"),
    requirements=_REQUIREMENT | _fields("minValues"),
    startupTaints=_TAINT,
    taints=_TAINT,
)
_NODE_POOL = _fields(
    "replicas weight",
    disruption=_fields(
        "consolidateAfter consolidationPolicy expireAfter", budgets=_fields("duration nodes reasons schedule")
    ),
    limits=_MAP,
    template=_fields(
        metadata=_fields(labels=_MAP, annotations=_fields("karpenter.sh/do-not-disrupt")), spec=_NODE_CLAIM
    ),
)
"""The fields of v1 and v1beta1."""

# -- devices --------------------------------------------------------------------------------------------------

_DEVICE_SELECTOR = _fields(cel=_fields("expression"))
_DEVICE_REQUEST = _fields(
    "name adminAccess allocationMode count deviceClassName",
    capacity=_fields(requests=_MAP),
    selectors=_DEVICE_SELECTOR,
    tolerations=_TOLERATION,
)
_DEVICE_CLAIM = _fields(
    devices=_fields(
        requests=_fields("name", exactly=_DEVICE_REQUEST, firstAvailable=_DEVICE_REQUEST),
        constraints=_fields("requests distinctAttribute matchAttribute"),
    )
)
_ALLOCATED_DEVICE = _fields(
    "request driver pool device adminAccess shareID", consumedCapacity=_MAP, tolerations=_TOLERATION
)
_COUNTERS = _each("*", _fields("value"))
_CAPACITY_POLICY = _fields("default validValues", validRange=_fields("min max step"))
_DEVICE = _fields(
    "name allNodes allowMultipleAllocations bindingConditions bindingFailureConditions bindsToNode nodeName",
    attributes=_each("*", _fields("bool int string version")),
    capacity=_each("*", _fields("value", requestPolicy=_CAPACITY_POLICY)),
    consumesCounters=_fields("counterSet", counters=_COUNTERS),
    nodeSelector=_NODE_SELECTOR,
    taints=_TAINT,
)

# -- kinds ----------------------------------------------------------------------------------------------------

_WORKLOAD = _fields(spec=_WORKLOAD_SPEC, status=_WORKLOAD_STATUS)
_BODIES = {
    "Node": _fields(
        spec=_fields("unschedulable", taints=_TAINT),
        status=_fields(
            "declaredFeatures",
            allocatable=_MAP,
            capacity=_MAP,
            conditions=_CONDITION,
            images=_fields("names sizeBytes"),
            nodeInfo=_fields("kubeletVersion"),
        ),
    ),
    "Pod": _fields(spec=_POD_SPEC, status=_POD_STATUS),
    "Namespace": _fields(status=_fields("phase")),
    "PriorityClass": _fields("value globalDefault preemptionPolicy"),
    **dict.fromkeys(("DaemonSet", "Deployment", "Job", "ReplicaSet", "StatefulSet"), _WORKLOAD),
    "ReplicationController": _fields(spec=_WORKLOAD_SPEC | _fields(selector=_MAP), status=_WORKLOAD_STATUS),
    "CronJob": _fields(
        spec=_fields(
            "concurrencyPolicy schedule suspend timeZone", jobTemplate=_fields(metadata=_METADATA, spec=_WORKLOAD_SPEC)
        ),
        status=_fields("lastScheduleTime"),
    ),
    "HorizontalPodAutoscaler": _fields(
        spec=_fields(
            "minReplicas maxReplicas",
            scaleTargetRef=_REFERENCE,
            metrics=_fields("type") | _each("containerResource external object pods resource", _METRIC),
            behavior=_each("scaleDown scaleUp", _SCALING_RULES),
        )
    ),
    "PodDisruptionBudget": _fields(
        spec=_fields("maxUnavailable minAvailable unhealthyPodEvictionPolicy", selector=_SELECTOR),
        status=_fields(
            "currentHealthy desiredHealthy disruptionsAllowed expectedPods observedGeneration", disruptedPods=_MAP
        ),
    ),
    "PodGroup": _fields(
        spec=_GROUP | _fields("minMember queue scheduleTimeoutSeconds", minResources=_MAP), status=_fields("phase")
    ),
    "Workload": _fields(
        spec=_each("podGroups podGroupTemplates", _GROUP) | _KUEUE_WORKLOAD,
        status=_fields(admission=_fields("clusterQueue"), conditions=_CONDITION),
    ),
    "ClusterQueue": _fields(spec=_CLUSTER_QUEUE, status=_fields(fairSharing={})),
    "Cohort": _fields(spec=_QUOTAS | _fields("parent parentName")),
    "LocalQueue": _fields(spec=_fields("clusterQueue stopPolicy", fairSharing=_fields("weight"))),
    "ResourceFlavor": _fields(
        spec=_fields("topologyName", nodeLabels=_MAP, nodeTaints=_TAINT, tolerations=_TOLERATION)
    ),
    "Topology": _fields(spec=_fields(levels=_fields("nodeLabel"))),
    "WorkloadPriorityClass": _fields("value"),
    "NodePool": _fields(spec=_NODE_POOL),
    "Service": _fields(spec=_service_spec),
    "LimitRange": _fields(
        spec=_fields(limits=_fields("type") | _each("default defaultRequest max maxLimitRequestRatio min", _MAP))
    ),
    "ResourceQuota": _fields(
        spec=_fields("scopes", hard=_MAP, scopeSelector=_fields(matchExpressions=_fields("scopeName operator values"))),
        status=_each("hard used", _MAP),
    ),
    "RuntimeClass": _fields(
        handler=_OMITTED,
        overhead=_fields(podFixed=_MAP),
        scheduling=_fields(nodeSelector=_MAP, tolerations=_TOLERATION),
    ),
    "PersistentVolume": _fields(spec=_PERSISTENT_VOLUME, status=_fields("phase")),
    "PersistentVolumeClaim": _fields(spec=_VOLUME_CLAIM, status=_fields("phase accessModes", capacity=_MAP)),
    "StorageClass": _fields(
        "provisioner reclaimPolicy volumeBindingMode",
        allowedTopologies=_fields(matchLabelExpressions=_fields("key values")),
    ),
    "CSIDriver": _fields(spec=_fields("attachRequired preventPodSchedulingIfMissing storageCapacity")),
    "CSINode": _fields(
        spec=_fields(drivers=_fields("name topologyKeys", allocatable=_fields("count"), nodeID=_OMITTED))
    ),
    "CSIStorageCapacity": _fields("capacity maximumVolumeSize storageClassName", nodeTopology=_SELECTOR),
    "VolumeAttachment": _fields(
        spec=_fields("attacher nodeName", source=_fields("persistentVolumeName", inlineVolumeSpec={}))
    ),
    "DeviceClass": _fields(spec=_fields("extendedResourceName", selectors=_DEVICE_SELECTOR)),
    "ResourceClaim": _fields(
        spec=_DEVICE_CLAIM,
        status=_fields(
            allocation=_fields(devices=_fields(results=_ALLOCATED_DEVICE), nodeSelector=_NODE_SELECTOR),
            reservedFor=_fields("apiGroup resource name uid"),
        ),
    ),
    "ResourceClaimTemplate": _fields(spec=_fields(spec=_DEVICE_CLAIM)),
    "ResourceSlice": _fields(
        spec=_fields(
            "driver allNodes nodeName perDeviceNodeSelection",
            devices=_DEVICE,
            nodeSelector=_NODE_SELECTOR,
            pool=_fields("name generation resourceSliceCount"),
            sharedCounters=_fields("name", counters=_COUNTERS),
        )
    ),
}
FIELDS = {kind: _OBJECT | body for kind, body in _BODIES.items()}
"""The rule of each kind. Kinds of one name in several API groups share a rule."""
