recorded:
  node_replicas:
    row: "One row for each node. Requires a snapshot of a Kubernetes cluster, and `replay: {mode: snapshot}`."
    columns:
      node: [string, "Name."]
      pool: [string, "Its pool."]
      zone: [string, "Its zone; empty if it has none."]
      removable: [boolean, "False for a node that a rule keeps."]
      replicas: [integer, "Pods on it at the end of the run, without DaemonSet and static pods.", pods]
      recorded_replicas: [integer, "Pods on it in the snapshot, without DaemonSet and static pods.", pods]
      rule: [string, "The rule that keeps it, as in `ksched capacity`; empty if none does."]
      reason: [string, "The pod, volume or role because of which it stays."]
  service_spread:
    row: "One row for each service, such as a Deployment. Requires a snapshot of a Kubernetes cluster, and `replay:
      {mode: snapshot}`."
    columns:
      service: [string, "Its kind, namespace and name."]
      replicas: [integer, "Its pods in the snapshot.", pods]
      placed: [integer, "Replicas with a node at the end of the run.", pods]
      most_on_node: [integer, "Replicas on its fullest node at the end.", pods]
      most_in_zone: [integer, "Replicas in its fullest zone at the end.", pods]
      recorded_placed: [integer, "Replicas with a node in the snapshot.", pods]
      recorded_most_on_node: [integer, "Replicas on its fullest node in the snapshot.", pods]
      recorded_most_in_zone: [integer, "Replicas in its fullest zone in the snapshot.", pods]
