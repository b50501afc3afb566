recorded:
  usage:
    row: "One row per sample of actual resource usage; `samples` has the requests. Requires `usage`."
    columns:
      t_us: [time, "When the sample was taken."]
      used_cpu: [number, "CPU used since the previous sample.", share of the cluster's capacity]
      used_memory: [number, "Memory used now.", share of the cluster's capacity]
      overloaded: [number, "Time since the previous sample in which CPU demand exceeded node capacity.", share of the
        nodes' time]
      overloaded_nodes: [integer, "Nodes whose CPU demand exceeds their capacity.", nodes]
      demand_core_s: [number, "CPU demand since the previous sample, served or not.", core-seconds]
  node_usage:
    row: "One row per node and time between two samples, unless the node was idle. Requires `usage`."
    columns:
      node: [string, "The node."]
      t_from_us: [time, "The earlier sample."]
      t_to_us: [time, "The later sample."]
      cpu: [number, "The mean CPU demand of its pods, which may exceed 1.", share of its allocatable CPU]
      memory: [number, "The peak memory usage of its pods.", share of its allocatable memory]
  node_load:
    row: "One row per change of a node's served usage, which is 0 before its first row. Successive changes are averaged
      if a node has more than 2,500, and more than its share of a million. Requires `usage`."
    columns:
      node: [string, "The node."]
      t_us: [time, "When its usage changed."]
      cpu_milli: [integer, "The CPU that its pods use from then on, up to its allocatable CPU.", millicores]
      memory_b: [integer, "The memory that its pods use from then on, up to its allocatable memory.", bytes]
  unserved:
    row: "One row per pod and stretch of time in which it got less CPU than it wanted, or per service and stretch in
      which replicas did not run. Requires `usage`."
    columns:
      t_from_us: [time, "The start of the stretch, within which no demand changes."]
      t_to_us: [time, "Its end."]
      job: [string, "The job or service."]
      pod: [string, "The pod; null for replicas that did not run."]
      node: [string, "The overloaded node; null for replicas that did not run."]
      core_s: [number, "The CPU demand that was not served.", core-seconds]
  service_demand:
    row: "One row per service in `unserved` and time between two samples. Requires `usage`."
    columns:
      job: [string, "The service."]
      t_from_us: [time, "The earlier sample, or the start of the service."]
      t_to_us: [time, "The later sample, or its end."]
      core_s: [number, "Its CPU demand, served or not.", core-seconds]
  memory_kills:
    row: "One row per eviction under memory pressure, and per container that exceeded its memory limit. Requires
      `usage`."
    columns:
      t_us: [time, "When it happened."]
      node: [string, "The node."]
      pod: [string, "The pod."]
      job: [string, "Its job or service."]
      cause: [string, "`eviction` or `oom_kill`."]
