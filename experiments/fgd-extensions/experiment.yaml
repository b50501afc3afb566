# Policies that "Beware of Fragmentation" (Weng et al., USENIX ATC 2023) did not compare, in its evaluation: the
# workloads, orders and measures of ../fgd-atc23, six policies on 17 workloads with six seeds, 612 runs.
#
#   ksched compare experiments/fgd-extensions/experiment.yaml --data DIR -o results/fgd-extensions
#
# The trace's files do not ship with ksched; see ../fgd-atc23/README.md for where to get them.
name: fgd-extensions
question: >
  Do alignment as in Tetris, best fit by dominant share, and two variants of FGD allocate more of a GPU cluster than FGD
  and BestFit, or leave less of it as fragments?
baseline: {policy: 06-FGD}
# Six seeds allow a verdict on one metric of one workload.
primary: [fragmentation_final]

axes:
  workload:
    target: trace
    values:
      openb_pod_list_cpu050: {name: "openb:cpu050"}
      openb_pod_list_cpu100: {name: "openb:cpu100"}
      openb_pod_list_cpu200: {name: "openb:cpu200"}
      openb_pod_list_cpu250: {name: "openb:cpu250"}
      openb_pod_list_default: {name: "openb:default"}
      openb_pod_list_gpushare100: {name: "openb:gpushare100"}
      openb_pod_list_gpushare40: {name: "openb:gpushare40"}
      openb_pod_list_gpushare60: {name: "openb:gpushare60"}
      openb_pod_list_gpushare80: {name: "openb:gpushare80"}
      openb_pod_list_gpuspec10: {name: "openb:gpuspec10"}
      openb_pod_list_gpuspec20: {name: "openb:gpuspec20"}
      openb_pod_list_gpuspec25: {name: "openb:gpuspec25"}
      openb_pod_list_gpuspec33: {name: "openb:gpuspec33"}
      openb_pod_list_multigpu20: {name: "openb:multigpu20"}
      openb_pod_list_multigpu30: {name: "openb:multigpu30"}
      openb_pod_list_multigpu40: {name: "openb:multigpu40"}
      openb_pod_list_multigpu50: {name: "openb:multigpu50"}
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
