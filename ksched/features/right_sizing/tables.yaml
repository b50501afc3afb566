recorded:
  requests:
    row: "One row per container of each workload. Requires `right_sizing` and a policy that sets requests."
    columns:
      job: [text, "The job or service."]
      namespace: [text, "Its namespace."]
      kind: [text, "The kind of the object with its template; empty outside a Kubernetes cluster."]
      name: [text, "The name of that object."]
      container: [text, "The container."]
      replicas: [integer, "Its pods at the rollout.", pods]
      given_cpu_milli: [integer, "The request in its latest template.", millicores]
      cpu_milli: [integer, "The last request that the policy set.", millicores]
      given_memory_b: [integer, "Likewise.", bytes]
      memory_b: [integer, "Likewise.", bytes]
      mean_cpu_milli: [number, "The mean of its samples over the whole replay; null without any.", millicores]
      peak_cpu_milli: [number, "The highest of them.", millicores]
      peak_memory_b: [number, "Likewise.", bytes]
      kept_for: [text, "Why no policy may change its requests; else empty."]
      autoscaled: [text, "The resources that a HorizontalPodAutoscaler targets; null if the trace cannot show one."]
      capped: [text, "The resources of which a sample reached 95% of the limit."]
      recorded_oom_kills: [integer, "Its OOM kills in the real cluster."]
      resized_in_place: [integer, "The pods of the workload that were resized in the real cluster.", pods]
      is_sidecar: [yes or no, "Whether it is among the init containers."]
      loses_guaranteed: [yes or no, "Whether its pods lose that QoS class."]
