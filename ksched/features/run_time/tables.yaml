recorded:
  run_times:
    row: "One row for each time that a pod ran on a node until it stopped, where the experiment has `run_time`."
    columns:
      t_begin_us: [time, "When its first container started."]
      t_end_us: [time, "When its last container ended or was stopped."]
      pod: [string, "Namespace and name."]
      workload: [string, "The workload's name."]
      node: [string, "The node it ran on."]
      run_s: [number, "How long it ran.", s of virtual time]
      alone_s: [number, "How long the same work would have taken on this node without neighbours, by the speed at its
        end.", s of virtual time]
      work_s: [number, "How long the trace or manifest says that this work takes.", s of virtual time]

  fastest:
    row: "One row per replica in a timed replay, if the trace's run times depend on the node."
    columns:
      workload: [string, "The workload's name."]
      replica: [integer, "Its number in the workload."]
      speed: [number, "Its speed on the fastest node that is large enough; 1 if there is none."]
