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
