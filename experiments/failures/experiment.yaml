# What does packing cost when a zone dies, etcd loses a member, or images come slowly? One day of Microsoft's Philly trace
# (2017), whose files do not ship with ksched, on 12 nodes with eight GPUs in three zones.
#
#   ksched compare experiments/failures/experiment.yaml --data DIR
#
name: failures
question: >
  What do a lost zone, a dead member of etcd and a slow registry cost in waiting and in lost work, and does it matter
  how pods are placed?
baseline: {policy: default, faults: none}
primary: [job_completion_mean, job_wait_mean]

axes:
  policy:
    # The trace says nothing of cpu and memory, so kube-scheduler's default profile spreads by number of pods alone.
    default: {filter: [GpuShare]}
    # Least left over: nodes fill up one after the other.
    best-fit: {score: {BestFit: 1}, filter: [GpuShare]}
    # Most left over: every node gets its share.
    worst-fit: {score: {WorstFit: 1}, filter: [GpuShare]}
  faults:
    none: {}
    zone:
      schedule: [{at: 3h, for: 10m, node_crash: {zone: a}}]
      checkpoints: [{every: 1h, share: 0.5}]  # half of the jobs; the others lose everything
    etcd: {schedule: [{at: 1h, for: 1h, etcd_crash: {member: 1}}]}
    registry: {schedule: [{at: 1h, for: 12h, slow_registry: {bandwidth: 0.1}}]}
  # The seed breaks ties and draws images and who writes checkpoints.
  seed: {range: [1, 5]}

cluster:
  etcd: {members: 3}
  images: {number: 100, node_bandwidth: 125000000, registry_bandwidth: 125000000}

trace:
  name: philly:pollux
  edit: {from: 1368h, to: 1392h, where: "run <= 12h", nodes: nodes.csv}
  replay: {mode: timestamp, expand: pods}
