# What changed in v1.34: a node too small for the pod is no candidate for preemption (kubernetes/kubernetes#131345);
# host ports of sidecars (#132040); errors do not lengthen back-off (#128748); label keys of spread constraints are merged
# into their selectors (#129874); pod-level resources, volume attributes classes and device claims are on. Since
# v1.34.2 the message omits a taint's key and value (#135023).
plugins:
  - {name: SchedulingGates}
  - {name: PrioritySort}
  - {name: NodeUnschedulable}
  - {name: NodeName}
  - {name: TaintToleration, weight: 3}
  - {name: NodeAffinity, weight: 2}
  - {name: NodePorts}
  - {name: NodeResourcesFit, weight: 1}
  - {name: VolumeRestrictions}
  - {name: NodeVolumeLimits}
  - {name: VolumeBinding}
  - {name: VolumeZone}
  - {name: PodTopologySpread, weight: 2}
  - {name: InterPodAffinity, weight: 2}
  - {name: DynamicResources, weight: 2}
  - {name: DefaultPreemption}
  - {name: NodeResourcesBalancedAllocation, weight: 1}
  - {name: ImageLocality, weight: 1}
  - {name: DefaultBinder}
not_yet:
  DynamicResources: [score, bindingTimeout]
features:
  fit_tells_too_small: true
  sidecar_host_ports: true
  errors_keep_backoff: true
  match_label_keys_in_spread_selector: true
  hpa_pod_level_requests: true
  texts:
    untolerated_taint: "node(s) had untolerated taint(s)"
