# A trained policy on workloads it has not seen. README.md says how it was trained.
#
#   ksched compare experiments/learned/experiment.yaml
#
name: learned
defaults: fixed
question: >
  Does a network that was trained to fill one small cluster let pods wait less than the default scheduler does, on
  another workload?
baseline: {policy: default}

axes:
  policy:
    default: {filter: [GpuShare]}
    learned:
      score: {LearnedScore: 1}
      filter: [GpuShare]
    # What a packing rule of one line achieves.
    best-fit:
      score: {BestFit: 1}
      filter: [GpuShare]
  # Each seed draws other jobs.
  seed: {range: [1, 10]}

trace:
  path: ../../traces/quickstart
  edit: {nodes: 20%, sample: 20%, seed: "${seed}"}
  replay: {mode: timestamp, expand: pods}
