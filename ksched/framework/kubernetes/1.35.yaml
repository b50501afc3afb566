# What changed in v1.35: a pod whose binding takes time is nominated to its node until it is bound
# (kubernetes/kubernetes#135103); alternatives in device claims are scored; HPAConfigurableTolerance is on.
not_yet:
  DynamicResources: [bindingTimeout]
features:
  nominated_node_name_for_expectation: true
  hpa_configurable_tolerance: true
  texts:
    read_write_once_pod: >-
      node(s) unavailable due to PersistentVolumeClaim with ReadWriteOncePod access mode already in-use by another pod
