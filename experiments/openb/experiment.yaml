# Six policies fill the GPU nodes of a production cluster (Alibaba GPU trace 2023, "openb") until demand is 130 % of
# its GPUs. The trace's files do not ship with ksched; see README.md for where to get them.
#
#   ksched compare experiments/openb/experiment.yaml --data DIR
#
# Every policy keeps kube-scheduler's default filters and adds GpuShare, which places GPU pods device by device.
name: openb
defaults: fixed
question: >
  When demand grows beyond the GPUs of a production cluster, how much of it does each placement policy still serve,
  and how much capacity does it leave stranded?
baseline: {policy: default}

axes:
  policy:
    # kube-scheduler's default profile: spread by least-allocated and balanced use of cpu and memory.
    default:
      filter: [GpuShare]
    # kube-scheduler's own bin packing, by cpu and memory as upstream's default has it.
    most-allocated:
      score: {NodeResourcesFit: 1}
      filter: [GpuShare]
      args:
        NodeResourcesFit:
          scoringStrategy:
            type: MostAllocated
            resources:
              - {name: cpu, weight: 1}
              - {name: memory, weight: 1}
    # Least left over after the pod is placed.
    best-fit: {score: {BestFit: 1}, filter: [GpuShare]}
    # The first node of the list that can run the pod; any node that can.
    first-fit: {score: {FirstFit: 1}, filter: [GpuShare]}
    random: {score: {Random: 1}, filter: [GpuShare]}
    # Most free memory first: a policy that never looks at GPUs.
    free-memory: {score: {FreeMemory: 1}, filter: [GpuShare]}
  # The seed draws the order in which pods arrive and which of them are repeated to reach 130 %.
  seed: {range: [42, 51]}

trace:
  name: openb:default
  replay: {mode: inflate, resource: gpu, ratio: 1.3, max_pods: 1001}
