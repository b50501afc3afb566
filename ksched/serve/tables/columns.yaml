# The columns of `kubectl get`: API version -> kind -> heading -> how the cell is made.
#
#   at       dotted path of the value (default: the object)
#   cell     function of cells.py that formats the value; with `timed` it also receives the clock
#   or       replaces an empty result
#   unset    the result if there is no value
#   type, format, priority    as in columnDefinitions; columns of priority 1 appear only in wide output
#   unlisted upstream returns the cell without a column for it
#
# Name and Age need no description.

v1:
  Pod:
    Name:
    Ready: {cell: pod_ready}
    Status: {cell: pod_status}
    Restarts: {cell: pod_restarts, timed: true}
    Age:
    IP: {at: status.podIPs, cell: first_ip, or: <none>, priority: 1}
    Node: {at: spec.nodeName, or: <none>, priority: 1}
    Nominated Node: {at: status.nominatedNodeName, or: <none>, priority: 1}
    Readiness Gates: {cell: readiness_gates, priority: 1}
  PodTemplate:
    Name:
    Containers: {at: template.spec, cell: container_names}
    Images: {at: template.spec, cell: container_images}
    Pod Labels: {at: template.metadata.labels, cell: labels}
  ReplicationController:
    Name:
    Desired: &desired {at: spec.replicas, or: 0, type: integer}
    Current: &current {at: status.replicas, or: 0, type: integer}
    Ready: &ready {at: status.readyReplicas, or: 0, type: integer}
    Age:
    Containers: &containers {at: spec.template.spec, cell: container_names, priority: 1}
    Images: &images {at: spec.template.spec, cell: container_images, priority: 1}
    Selector: {at: spec.selector, cell: labels, priority: 1}
  Service:
    Name:
    Type: {at: spec.type}
    Cluster-IP: {at: spec.clusterIPs, cell: cluster_ip}
    External-IP: {cell: external_ip}
    Port(s): {at: spec.ports, cell: service_ports, or: <none>}
    Age:
    Selector: {at: spec.selector, cell: labels, priority: 1}
  Endpoints:
    Name:
    Endpoints: {at: subsets, cell: endpoints}
    Age:
  Node:
    Name:
    Status: {cell: node_status}
    Roles: {at: metadata.labels, cell: node_roles, or: <none>}
    Age:
    Version: {at: status.nodeInfo.kubeletVersion, or: ""}
    Internal-IP: {at: status.addresses, cell: internal_address, priority: 1}
    External-IP: {at: status.addresses, cell: external_address, priority: 1}
    OS-Image: {at: status.nodeInfo.osImage, or: <unknown>, priority: 1}
    Kernel-Version: {at: status.nodeInfo, cell: kernel_version, unset: <unknown>, priority: 1}
    Container-Runtime: {at: status.nodeInfo.containerRuntimeVersion, or: <unknown>, priority: 1}
  Namespace:
    Name:
    Status: {at: status.phase, or: ""}
    Age:
  PersistentVolume:
    Name:
    Capacity: {at: spec.capacity.storage, or: "0"}
    Access Modes: {at: spec.accessModes, cell: access_modes}
    Reclaim Policy: {at: spec.persistentVolumeReclaimPolicy, or: ""}
    Status: {cell: volume_phase}
    Claim: {at: spec.claimRef, cell: namespaced_name, unset: ""}
    StorageClass: {cell: storage_class}
    VolumeAttributesClass: &attributes {at: spec.volumeAttributesClassName, unset: <unset>}
    Reason: {at: status.reason, or: ""}
    Age:
    VolumeMode: &mode {at: spec.volumeMode, unset: <unset>, priority: 1}
  PersistentVolumeClaim:
    Name:
    Status: {cell: volume_phase}
    Volume: {at: spec.volumeName, or: ""}
    Capacity: {cell: bound_capacity}
    Access Modes: {cell: bound_access_modes}
    StorageClass: {cell: storage_class}
    VolumeAttributesClass: *attributes
    Age:
    VolumeMode: *mode
  ConfigMap:
    Name:
    Data: {cell: config_map_entries}
    Age:
  Secret:
    Name:
    Type: {at: type, or: ""}
    Data: {at: data, cell: length}
    Age:
  ServiceAccount: &name-and-age
    Name:
    Age:
  ResourceQuota:
    Name:
    Request: {cell: quota_requests}
    Limit: {cell: quota_limits}
    Age:
  Event:
    Last Seen: {cell: last_seen, timed: true}
    Type: {at: type, or: ""}
    Reason: {at: reason, or: ""}
    Object: {at: involvedObject, cell: involved_object, unset: ""}
    Subobject: {at: involvedObject.fieldPath, or: "", priority: 1}
    Source: {cell: event_source, priority: 1}
    Message: {at: message, cell: stripped, unset: ""}
    First Seen: {cell: first_seen, timed: true, priority: 1}
    Count: {cell: event_count, priority: 1}
    Name: {at: metadata.name, or: "", format: name, priority: 1}
  ComponentStatus:
    Name:
    Status: {cell: health}
    Message: {cell: health_message, or: ""}
    Error: {cell: health_error, or: ""}

apps/v1:
  Deployment:
    Name:
    Ready: {cell: ready_replicas}
    Up-to-date: {at: status.updatedReplicas, or: 0}
    Available: {at: status.availableReplicas, or: 0}
    Age:
    Containers: *containers
    Images: *images
    Selector: {at: spec.selector, cell: selector, priority: 1}
  ReplicaSet:
    Name:
    Desired: *desired
    Current: *current
    Ready: *ready
    Age:
    Containers: *containers
    Images: *images
    Selector: &selector {at: spec.selector, cell: selector, or: <none>, priority: 1}
  StatefulSet:
    Name:
    Ready: {cell: ready_replicas}
    Age:
    Containers: *containers
    Images: *images
  DaemonSet:
    Name:
    Desired: {at: status.desiredNumberScheduled, or: 0, type: integer}
    Current: {at: status.currentNumberScheduled, or: 0, type: integer}
    Ready: {at: status.numberReady, or: 0, type: integer}
    Up-to-date: {at: status.updatedNumberScheduled, or: 0, type: integer}
    Available: {at: status.numberAvailable, or: 0, type: integer}
    Node Selector: {at: spec.template.spec.nodeSelector, cell: labels}
    Age:
    Containers: *containers
    Images: *images
    Selector: *selector
  ControllerRevision:
    Name:
    Controller: {at: metadata.ownerReferences, cell: controller}
    Revision: {at: revision, or: 0}
    Age:
  Scale:
    Name: {at: metadata.name, or: ""}
    Desired: *desired
    Available: *current
    Age:

batch/v1:
  Job:
    Name:
    Status: {cell: job_status}
    Completions: {cell: job_completions}
    Duration: {cell: job_duration, timed: true}
    Age:
    Containers: *containers
    Images: *images
    Selector: *selector
  CronJob:
    Name:
    Schedule: {at: spec.schedule}
    Timezone: {at: spec.timeZone, unset: <none>}
    Suspend: {at: spec.suspend, cell: text, unset: <unset>, type: boolean}
    Active: {at: status.active, cell: length, type: integer}
    Last Schedule: {at: status.lastScheduleTime, cell: age, timed: true, unset: <none>}
    Age:
    Containers: {at: spec.jobTemplate.spec.template.spec, cell: container_names, priority: 1}
    Images: {at: spec.jobTemplate.spec.template.spec, cell: container_images, priority: 1}
    Selector: {at: spec.jobTemplate.spec.selector, cell: selector, or: <none>, priority: 1}

autoscaling/v2:
  HorizontalPodAutoscaler:
    Name:
    Reference: {at: spec.scaleTargetRef, cell: kind_and_name}
    Targets: {cell: metric_targets, or: <none>}
    MinPods: {at: spec.minReplicas, cell: text, unset: <unset>}
    MaxPods: {at: spec.maxReplicas, or: 0}
    Replicas: {at: status.currentReplicas, or: 0}
    Age:

policy/v1:
  PodDisruptionBudget:
    Name:
    Min Available: {at: spec.minAvailable, cell: text, unset: N/A}
    Max Unavailable: {at: spec.maxUnavailable, cell: text, unset: N/A}
    Allowed Disruptions: {at: status.disruptionsAllowed, or: 0, type: integer}
    Age:

scheduling.k8s.io/v1:
  PriorityClass:
    Name:
    Value: {at: value, or: 0, type: integer}
    Global-Default: {at: globalDefault, or: false, type: boolean}
    Age:
    PreemptionPolicy: {at: preemptionPolicy, or: ""}

networking.k8s.io/v1:
  Ingress:
    Name:
    Class: {at: spec.ingressClassName, unset: <none>}
    Hosts: {at: spec.rules, cell: ingress_hosts, unset: "*"}
    Address: {cell: load_balancer}
    Ports: {at: spec.tls, cell: ingress_ports}
    Age:
  IngressClass:
    Name: {cell: ingress_class_name, format: name}
    Controller: {at: spec.controller, or: ""}
    Parameters: {at: spec.parameters, cell: ingress_parameters, unset: <none>}
    Age:
  NetworkPolicy:
    Name:
    Pod-Selector: {at: spec.podSelector, cell: selector, or: <none>}
    Age:
  ServiceCIDR:
    Name:
    CIDRs: {at: spec.cidrs, cell: joined}
    Age:
  IPAddress:
    Name:
    ParentRef: {at: spec.parentRef, cell: parent_reference, unset: <none>}
    Age: {at: metadata.creationTimestamp, cell: age, timed: true, unlisted: true}

discovery.k8s.io/v1:
  EndpointSlice:
    Name:
    AddressType: {at: addressType}
    Ports: {at: ports, cell: slice_ports, or: <unset>}
    Endpoints: {at: endpoints, cell: slice_addresses, or: <unset>}
    Age:

storage.k8s.io/v1:
  StorageClass:
    Name:
    Provisioner: {at: provisioner}
    ReclaimPolicy: {at: reclaimPolicy, or: Delete}
    VolumeBindingMode: {at: volumeBindingMode, or: Immediate}
    AllowVolumeExpansion: {at: allowVolumeExpansion, or: false}
    Age:
  VolumeAttributesClass:
    Name:
    DriverName: {at: driverName}
    Age:
  VolumeAttachment:
    Name:
    Attacher: {at: spec.attacher, format: name}
    PV: {at: spec.source.persistentVolumeName, or: ""}
    Node: {at: spec.nodeName}
    Attached: {at: status.attached, or: false, type: boolean}
    Age:
  CSINode:
    Name:
    Drivers: {at: spec.drivers, cell: length, type: integer}
    Age:
  CSIDriver:
    Name:
    AttachRequired: {at: spec.attachRequired, unset: true, type: boolean}
    PodInfoOnMount: {at: spec.podInfoOnMount, or: false, type: boolean}
    StorageCapacity: {at: spec.storageCapacity, or: false, type: boolean}
    TokenRequests: {at: spec.tokenRequests, cell: audiences, unset: <unset>}
    RequiresRepublish: {at: spec.requiresRepublish, or: false, type: boolean}
    Modes: {at: spec.volumeLifecycleModes, cell: joined, or: <none>}
    Age:
  CSIStorageCapacity:
    Name:
    StorageClassName: {at: storageClassName}
    Capacity: {at: capacity, or: <unset>}

resource.k8s.io/v1:
  DeviceClass: *name-and-age
  ResourceClaimTemplate: *name-and-age
  ResourceClaim:
    Name:
    State: {cell: claim_state}
    Age:
  ResourceSlice:
    Name:
    Node: {at: spec.nodeName, or: ""}
    Driver: {at: spec.driver, or: ""}
    Pool: {at: spec.pool.name, or: ""}
    Age:

node.k8s.io/v1:
  RuntimeClass:
    Name:
    Handler: {at: handler}
    Age:

admissionregistration.k8s.io/v1:
  MutatingWebhookConfiguration: &webhooks
    Name:
    Webhooks: {at: webhooks, cell: length, type: integer}
    Age:
  ValidatingWebhookConfiguration: *webhooks
  MutatingAdmissionPolicy:
    Name:
    Mutations: {at: spec.mutations, cell: length, type: integer}
    ParamKind: &parameters {at: spec.paramKind, cell: parameter_kind, unset: <unset>}
    Age:
  ValidatingAdmissionPolicy:
    Name:
    Validations: {at: spec.validations, cell: length, type: integer}
    ParamKind: *parameters
    Age:
  MutatingAdmissionPolicyBinding: &policy-binding
    Name:
    PolicyName: {at: spec.policyName, or: ""}
    ParamRef: {at: spec.paramRef, cell: parameter_reference, unset: <unset>}
    Age:
  ValidatingAdmissionPolicyBinding: *policy-binding

apiregistration.k8s.io/v1:
  APIService:
    Name:
    Service: {at: spec.service, cell: namespaced_name, unset: Local}
    Available: {cell: availability}
    Age:

certificates.k8s.io/v1:
  CertificateSigningRequest:
    Name:
    Age:
    SignerName: {at: spec.signerName, or: <none>}
    Requestor: {at: spec.username, or: ""}
    RequestedDuration: {at: spec.expirationSeconds, cell: human_duration, unset: <none>}
    Condition: {cell: signing_state}

coordination.k8s.io/v1:
  Lease:
    Name:
    Holder: {at: spec.holderIdentity, or: ""}
    Age:

flowcontrol.apiserver.k8s.io/v1:
  FlowSchema:
    Name:
    PriorityLevel: {at: spec.priorityLevelConfiguration.name, or: ""}
    MatchingPrecedence: {at: spec.matchingPrecedence, or: 0}
    DistinguisherMethod: {at: spec.distinguisherMethod.type, or: <none>}
    Age:
    MissingPL: {cell: is_dangling}
  PriorityLevelConfiguration:
    Name:
    Type: {at: spec.type}
    NominalConcurrencyShares: {at: spec.limited.nominalConcurrencyShares, unset: <none>}
    Queues: {at: spec.limited.limitResponse.queuing.queues, unset: <none>}
    HandSize: {at: spec.limited.limitResponse.queuing.handSize, unset: <none>}
    QueueLengthLimit: {at: spec.limited.limitResponse.queuing.queueLengthLimit, unset: <none>}
    Age:

rbac.authorization.k8s.io/v1:
  RoleBinding: &role-binding
    Name:
    Role: {at: roleRef, cell: kind_and_name}
    Age:
    Users: {at: subjects, cell: users, priority: 1}
    Groups: {at: subjects, cell: groups, priority: 1}
    ServiceAccounts: {at: subjects, cell: service_accounts, priority: 1}
  ClusterRoleBinding: *role-binding
