recorded:
  violations:
    row: "One row for each pod and each rule that its placement broke, if there are any."
    columns:
      t_us: [time, "When the pod was bound."]
      pod: [string, "Namespace and name."]
      node: [string, "The node it was bound to."]
      rule: [string, "`constraints`, `gpu-devices` or `topology`; in a snapshot also `gangs`."]
      reason: [string, "What ruled the node out."]

  refusals:
    row: "One row for each pod that an `inflate` replay dropped although the default filters found a node, if there are any."
    columns:
      pod: [string, "Namespace and name."]

  quotas:
    row: "One row for each limit and each queue that it covers. Requires `Kueue`, or a timed history with its queues."
    columns:
      owner: [string, "The ClusterQueue or cohort that has the limit."]
      queue: [string, "A ClusterQueue whose pods count towards it."]
      resource: [string, "`cpu_milli`, `memory_b`, `gpu_milli` or `pods`."]
      limit: [integer, "The most that the owner's pods may request together, in all flavors and with borrowing.", of `resource`]

  job_queues:
    row: "One row for each job that needs quota. Requires `Kueue`, or a timed history with its queues."
    columns:
      job: [string, "The job's name."]
      queue: [string, "Its ClusterQueue."]
