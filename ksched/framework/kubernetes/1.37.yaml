# What changed in v1.37, read from its source: free storage capacity is scored (KEP-4049, kubernetes/kubernetes#138497);
# a pod that preempts others is told so (#140180); NodeName runs before NodeUnschedulable; HPAScaleToZero and
# HPAGeneration are on.
plugins:
  - {name: SchedulingGates}
  - {name: PrioritySort}
  - {name: NodeName}
  - {name: NodeUnschedulable}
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
  - {name: NodeDeclaredFeatures}
  - {name: DefaultPreemption}
  - {name: NodeResourcesBalancedAllocation, weight: 1}
  - {name: ImageLocality, weight: 1}
  - {name: DefaultBinder}
not_yet:
  VolumeBinding: []
features:
  storage_capacity_scoring: true
  hpa_scale_to_zero: true
  hpa_generation: true
  texts:
    pod_group_scheduled: PodGroupInitiallyScheduled
    preempting: "preemption: found a potential placement for pod on node {node}, preempting {victims} victims"
