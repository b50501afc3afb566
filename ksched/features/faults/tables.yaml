recorded:
  faults:
    row: "One row per injected fault, in time order. Requires `faults`."
    columns:
      t_begin_us: [time, "When it began."]
      t_end_us: [time, "When it ended; null: still active at the end of the run."]
      kind: [string, "Fault type: node_crash, etcd_crash, ..."]
      target: [string, "What failed."]
      nodes: [list, "The names of the nodes that failed, if any."]

  losses:
    row: "One row per interrupted pod, in time order, with the work that its replacement must repeat (0 for services).
      Requires `faults`."
    columns:
      t_us: [time, "When it was stopped."]
      pod: [string, "Namespace and name."]
      workload: [string, "The workload's name."]
      cause: [string, "node_crash, unreachable_node (evicted from an unresponsive node), preemption, eviction,
        node_pressure, node_left (the trace removed the node), gang_restart, out_of_memory, deletion, job_rejection (by a job
        policy), or Kubernetes' own reason."]
      run_s: [number, "Run time lost.", s]
      cpu_s: [number, "Lost run time multiplied by the CPU request.", CPU-seconds]
      gpu_s: [number, "Lost run time multiplied by the GPU request.", GPU-seconds]
