recorded:
  workflow_jobs:
    row: "One row per workload in a timed replay, if the trace has dependencies."
    columns:
      workload: [string, "The workload's name."]
      workflow: [integer, "A number that it shares with all jobs that dependencies or a common parent link it to."]
      t_arrival_us: [time, "When it arrived in the trace. `jobs` has the time at which its dependencies released it."]
      t_earliest_end_us: [time, "When it would end on the fastest nodes, if jobs waited only for each other."]
