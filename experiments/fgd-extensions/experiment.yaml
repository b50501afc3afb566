# Policies that "Beware of Fragmentation" (Weng et al., USENIX ATC 2023) did not compare, in its evaluation: the
# default workload, arrival orders and metrics of ../fgd-atc23, with six policies and six seeds.
#
#   ksched compare experiments/fgd-extensions/experiment.yaml --data DIR -o results/fgd-extensions
#
# The trace's files do not ship with ksched; see ../fgd-atc23/README.md for where to get them.
name: fgd-extensions
question: >
  Do alignment as in Tetris, best fit by dominant share, and two variants of FGD allocate more of a GPU cluster than FGD
  and BestFit, or leave less of it as fragments?
baseline: {policy: 06-FGD}
# Six seeds allow a verdict on one metric.
primary: [fragmentation_final]

axes:
  workload:
    target: trace
    values:
      openb_pod_list_default: {name: "openb:default"}
  # kube-scheduler's default filters and GpuShare; 05 and 06 are the paper's, under its names.
  policy:
    05-BestFit: {score: {GpuBestFit: 1}, filter: [GpuShare]}
    06-FGD: {score: {FGD: 1}, filter: [GpuShare]}
    07-Tetris: {score: {Tetris: 1}, filter: [GpuShare]}
    08-DominantShareFit: {score: {DominantShareFit: 1}, filter: [GpuShare]}
    09-DemandFGD: {score: {DemandFGD: 1}, filter: [GpuShare]}
    # One point of FGD outweighs all that best fit can give, so best fit decides among equals.
    10-FGD-then-BestFit: {score: {FGD: 101, GpuBestFit: 1}, filter: [GpuShare]}
  # Draws the order of arrivals, which pods are repeated to reach 130 %, and the order of nodes.
  seed: {range: [42, 47]}

trace:
  replay: {mode: inflate, resource: gpu, ratio: 1.3, max_pods: 1001, order: fgd-atc23, batch: 100}
# As in ../fgd-atc23, so that policies 05 and 06 give the same results.
cluster:
  kubernetes: "1.30"  # As in fgd-atc23.
  scheduler: {tie_break: name, candidates: 0}
  kubelet: {enabled: false}
  controllers: {enabled: false}

probes: [fragmentation]
exports: [load-curves]
