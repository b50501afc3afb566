recorded:
  startup:
    row: "One row per pod that ran, in the order of `pods`: consecutive phases of its start-up latency, from creation to
      Running. Requires `cluster` with latencies."
    columns:
      pod: [string, "Namespace and name."]
      row: [integer, "Its row in `pods`, from 0."]
      queue_us: [integer, "Waiting for the scheduler, failed attempts and back-off included.", us]
      schedule_us: [integer, "The scheduling cycle that found its node.", us]
      bind_us: [integer, "From that decision until the api-server had the binding: Permit, PreBind, Bind.", us]
      pull_us: [integer, "Until its last image was pulled, including init containers that ran earlier.", us]
      start_us: [integer, "Remaining time on the node: watch delivery, sandbox and container start, and status update.",
        us]

  control_plane:
    row: "One row per sample in runs with latencies under `cluster`, or with `faults`: the load since the previous
      sample, without lease renewals. With checkpoints alone, only the queue lengths are measured and the other counts
      are null."
    columns:
      t_us: [time, "When the sample was taken, as in `samples`."]
      scheduler_requests: [integer, "Requests of the scheduler to the api-server."]
      controller_requests: [integer, "Requests of controllers to the api-server."]
      kubelet_requests: [integer, "Requests of kubelets to the api-server."]
      other_requests: [integer, "Requests to the api-server from other clients, such as the submitter of workloads."]
      watch_events: [integer, "Events sent to watching clients."]
      etcd_writes: [integer, "Objects written to etcd, or deleted there."]
      etcd_write_mean_us: [number, "Mean etcd write latency; null without writes.", us]
      etcd_write_p99_us: [number, "99th percentile of etcd write latency.", us]
      active_pods: [integer, "Pods in the scheduler's queue now: ready to be scheduled.", pods]
      backoff_pods: [integer, "Pods in the scheduler's queue now: in back-off.", pods]
      unschedulable_pods: [integer, "Pods in the scheduler's queue now: unschedulable, waiting for a cluster event.",
        pods]
