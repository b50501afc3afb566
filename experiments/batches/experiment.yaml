# Is a plan for all pods that wait worth more than a choice for one after another?
#
#   ksched compare experiments/batches/experiment.yaml
#
# All policies keep kube-scheduler's default filters and add GpuShare, which places GPU pods device by device.
name: batches
defaults: fixed
question: >
  Do pods wait less when nodes are chosen for all that wait together, and is the best such plan better than a greedy one?
baseline: {policy: default}
# What the question asks about, and what it costs in GPUs that cannot be used.
primary: [pending_mean, pending_p99, stranded_mean.gpu]

axes:
  policy:
    # kube-scheduler's default profile: one pod after another, spread over the nodes.
    default:
      filter: [GpuShare]
    # One pod after another, on the node where the least remains free.
    best-fit:
      score: {BestFit: 1}
      filter: [GpuShare]
    # All that wait, the largest first.
    greedy-plan:
      place: BestFitDecreasing
      filter: [GpuShare]
    # All that wait, as many as there is room for.
    best-plan:
      place: BatchAssignment
      filter: [GpuShare]
    # In order, and a later one early where that delays none with a reservation.
    backfill:
      plugins: [Backfill]
      score: {BestFit: 1}
      filter: [GpuShare]
  # The seed breaks ties between equally good nodes, and draws the errors of the estimates.
  seed: [1]

trace:
  path: ../../traces/quickstart
  # Only backfilling reads the estimates: up to 30 % too long or too short.
  replay: {mode: timestamp, expand: pods, estimates: {source: run-time, error: 0.3}}
