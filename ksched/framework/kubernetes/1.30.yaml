# kube-scheduler v1.30 (pkg/scheduler/apis/config/v1/default_plugins.go; the order of plugins is that of filters)
recorded: v1.30.14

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
  - {name: EBSLimits}
  - {name: GCEPDLimits}
  - {name: NodeVolumeLimits}
  - {name: AzureDiskLimits}
  - {name: VolumeBinding}
  - {name: VolumeZone}
  - {name: PodTopologySpread, weight: 2}
  - {name: InterPodAffinity, weight: 2}
  - {name: DefaultPreemption}
  - {name: NodeResourcesBalancedAllocation, weight: 1}
  - {name: ImageLocality, weight: 1}
  - {name: DefaultBinder}
removed: []

# Extension points where upstream's plugin has a part and ksched's needs none: what it would prepare is in the table.
also_at:
  NodeResourcesFit: [preFilter, preScore]
  TaintToleration: [preScore]
  NodeResourcesBalancedAllocation: [preScore]
  VolumeBinding: [preScore]

# Arguments and extension points that kube-scheduler rejects until a later version.
not_yet:
  VolumeBinding: [shape]

features:
  balance_improvement: false
  balance_skips_best_effort: false
  fit_tells_too_small: false
  sidecars_in_scores: false
  sidecar_host_ports: false
  image_volumes: false
  match_label_keys_in_pod_affinity: false
  match_label_keys_in_spread_selector: false
  extended_resources_from_devices: false
  device_shares: false
  attachable_volumes_resources: true
  attached_volumes: false
  rbd_migration: true
  storage_capacity_scoring: false
  scheduler_queueing_hints: false
  scheduler_pop_from_backoff_q: false
  scheduler_async_preemption: false
  errors_keep_backoff: false
  binding_failures_back_off: false
  nominated_node_name_for_expectation: false
  pod_groups: false
  hpa_pod_level_requests: false
  hpa_configurable_tolerance: false
  hpa_scale_to_zero: false
  hpa_generation: false
  texts:
    untolerated_taint: "node(s) had untolerated taint {{{key}: {value}}}"
    volume_node_affinity: "node(s) had volume node affinity conflict"
    left_out: ""
    read_write_once_pod: >-
      node has pod using PersistentVolumeClaim with the same name and ReadWriteOncePod access mode
    preempting: ""
    pod_group_scheduled: ""

queue:
  unschedulable_s: 300
