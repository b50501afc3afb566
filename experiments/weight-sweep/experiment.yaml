# How much weight should free memory have beside kube-scheduler's least-allocated score? Five weights, one file.
#
#   ksched compare experiments/weight-sweep/experiment.yaml
#
# Any axis that is not policy, trace, cluster or seed can stand in a fragment as ${axis}, with its type.
name: weight-sweep
question: >
  How much weight should the share of free memory have beside least-allocated, so that pods wait less and memory is
  used evenly?
baseline: {weight: 0}
# What the question asks about: waiting, memory used evenly, and what it costs in GPUs that cannot be used.
primary: [pending_mean, pending_p99, imbalance_mean.memory, stranded_mean.gpu]

axes:
  # 0 leaves FreeMemory out: least-allocated alone.
  weight: [0, 1, 2, 5, 20]
  # The seed breaks ties between equally good nodes.
  seed: {range: [1, 8]}

policy:
  score: {FreeMemory: "${weight}", NodeResourcesFit: 1}
  filter: [GpuShare]
  args:
    NodeResourcesFit:
      scoringStrategy:
        type: LeastAllocated
        resources: [{name: cpu, weight: 1}, {name: memory, weight: 1}]

trace:
  path: ../../traces/quickstart
  # No row is stored per scheduling attempt, which makes the runs faster.
  replay: {mode: timestamp, expand: pods}
