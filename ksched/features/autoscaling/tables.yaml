recorded:
  node_costs:
    row: "One row per node of a group, in provisioning order; `nodes` has the prices of the others. Requires `autoscaling` with groups."
    columns:
      node: [string, "Name."]
      group: [string, "Its node group."]
      price_per_hour: [number, "Node price.", currency of the experiment per hour]
      t_from_us: [time, "When it was requested."]
      t_to_us: [time, "When it was released, or the run ended."]
  offerings:
    row: "One row per node group that may have a machine, even if none was bought. Requires `autoscaling` with groups."
    columns:
      group: [string, "Name."]
      price_per_hour: [number, "Node price.", currency of the experiment per hour]
      cpu_milli: [integer, "Allocatable CPU of one node.", millicores]
      memory_b: [integer, "Its allocatable memory.", bytes]
      gpu_count: [integer, "Its GPUs.", GPUs]
      instance_type: [string, "Its instance type."]
      assumed: [string, "The properties that it is assumed to share with recorded nodes of other types; the disk only if a pod requests some."]
      unknown: [string, "The properties that no input states. It is not bought for a pod that depends on one."]
      untried: [string, "Its architecture, and `spot`, if the recorded nodes of its NodePool have others."]
  kept_nodes:
    row: "One row per node and reason for which Karpenter did not consolidate it. Requires `autoscaling` with
      Karpenter."
    columns:
      node: [string, "Name."]
      reason: [string, "Why it stayed."]
      searches: [integer, "The searches with this result. An unchanged cluster is not searched again."]
      t_first_us: [time, "Time of the first search."]
      t_last_us: [time, "Time of the last search."]
  recorded_groups:
    row: "One row per node group derived from a cluster's history. Requires `autoscaling` with `recorded`."
    columns:
      group: [string, "Name."]
      min: [integer, "Its minimum size.", nodes]
      max: [integer, "Its maximum size; 1,000,000 if it has none.", nodes]
      start: [integer, "Its initial size.", nodes]
      pool: [string, "The recorded pool that it replaces."]
      kept_nodes: [integer, "The unneeded nodes that a guessed minimum kept from being removed.", nodes]
      is_max_guessed: [integer, "1 if the maximum is its largest recorded size, otherwise 0."]
      order_lead_us: [time, "How long before their creation the recorded nodes were probably ordered, and so billed."]
  node_pools:
    row: "One row per NodePool. Requires `autoscaling` with Karpenter, and a price table or a NodePool's manifest."
    columns:
      pool: [string, "Name."]
      source: [string, "Where its requirements come from: `recorded`, `given`, `guessed` from its nodes, or `default` in a cluster without NodePools."]
      offerings: [integer, "The combinations of instance type, capacity type and zone that it may buy."]
      types: [integer, "The instance types that it may buy."]
      estimated_types: [integer, "Instance types that the trace lacks, and that get the reservations of recorded nodes."]
      drifted_nodes: [integer, "The initial nodes that it no longer describes, and so replaces.", nodes]
      lacking_labels: [string, "The labels that it requires, and that are unknown for some offering."]
      unmodelled: [string, "The fields of its manifest that have no effect."]
