recorded:
  availability:
    row: "One row per service and stretch of time, from its first ready replica on and while it wants any. Requires a
      timed replay with services."
    columns:
      job: [string, "The service, as in `jobs`."]
      t_from_us: [time, "The start of the stretch."]
      t_to_us: [time, "Its end."]
      wanted: [integer, "The replicas that the trace asks for.", pods]
      ready: [integer, "Running replicas that are neither terminating nor unready.", pods]
report:
  service_outages:
    row: "One row per workload, policy and service, as a mean over the seeds. Requires a service that lacked a replica."
    columns:
      workload: [string, "The values of the axes that are not compared, except the seed."]
      policy: [string, "The values of the compared axes."]
      job: [string, "The service."]
      wanted_s: [number, "The time in which it wanted replicas, from its first ready one on.", s]
      outage_s: [number, "Time without a ready replica.", s]
      degraded_s: [number, "Time with fewer ready replicas than desired.", s]
  harms:
    row: "One row per policy, service and risk in which the service is worse off than under the baseline."
    columns:
      workload: [string, "The values of the axes that are not compared, except the seed."]
      policy: [string, "The values of the compared axes."]
      service: [string, "The service."]
      metric: [string, "The risk metric."]
      value: [number, "The service's mean over the replicates.", of the metric]
      baseline: [number, "The service's mean under the baseline.", of the metric]
      allowance: [number, "The tolerance: how far `value` may exceed `baseline`.", of the metric]
