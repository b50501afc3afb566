recorded:
  availability:
    row: "One row per service and stretch of time, from its first ready replica on and while it wants any. Requires a
      timed replay with services."
    columns:
      job: [text, "The service, as in `jobs`."]
      t_from_us: [time, "The start of the stretch."]
      t_to_us: [time, "Its end."]
      wanted: [integer, "The replicas that the trace asks for.", pods]
      ready: [integer, "Those that run, have not been told to stop, and are not marked as unready.", pods]
report:
  service_outages:
    row: "One row per workload, policy and service, as a mean over the seeds. Requires a service that lacked a replica."
    columns:
      workload: [text, "The workload."]
      policy: [text, "The policy."]
      job: [text, "The service."]
      wanted_s: [number, "The time in which it wanted replicas, from its first ready one on.", s]
      outage_s: [number, "The part of it without a ready replica.", s]
      degraded_s: [number, "The part with fewer than it wanted.", s]
  harms:
    row: "One row per policy, service and risk in which the service is worse off than under the baseline."
    columns:
      workload: [text, "The workload."]
      policy: [text, "The policy."]
      service: [text, "The service."]
      metric: [text, "The risk, which gives the unit."]
      value: [number, "The service's mean over the replicates."]
      baseline: [number, "Likewise under the baseline."]
      allowance: [number, "By how much the value may exceed that."]
