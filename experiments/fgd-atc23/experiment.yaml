# The evaluation of "Beware of Fragmentation: Scheduling GPU-Sharing Workloads with Fragmentation Gradient Descent"
# (Weng et al., USENIX ATC 2023): 6 policies on 17 workloads with 10 seeds, 1020 runs.
#
#   ksched run experiments/fgd-atc23/experiment.yaml --data DIR -o results/fgd-atc23
#
# The trace's files do not ship with ksched; see README.md for where to get them.
name: fgd-atc23
defaults: fixed
question: >
  How much of a GPU cluster do six placement policies still allocate, and how much of what is idle is fragments, while
  demand grows to 130 % of its GPUs?
baseline: {policy: 05-BestFit}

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
  # kube-scheduler's default filters and GpuShare, and exactly one plugin that scores.
  policy:
    01-Random: {score: {GpuRandom: 1}, filter: [GpuShare]}
    02-DotProd: {score: {DotProd: 1}, filter: [GpuShare]}
    03-GpuClustering: {score: {GpuClustering: 1}, filter: [GpuShare]}
    04-GpuPacking: {score: {GpuPacking: 1}, filter: [GpuShare]}
    05-BestFit: {score: {GpuBestFit: 1}, filter: [GpuShare]}
    06-FGD: {score: {FGD: 1}, filter: [GpuShare]}
  # Draws the order of arrivals, which pods are repeated to reach 130 %, and the order of nodes.
  seed: {range: [42, 51]}

trace:
  replay: {mode: inflate, resource: gpu, ratio: 1.3, max_pods: 1001, order: fgd-atc23, batch: 100}
# Of equally good nodes the first by name, as in the paper's simulator, whose pods are bound and then left alone: no
# kubelet runs them, no controller looks after them. Records of runners-up would only cost time.
cluster:
  kubernetes: "1.30"  # The published results were reproduced with the scheduler of Kubernetes 1.30.
  scheduler: {tie_break: name, candidates: 0}
  kubelet: {enabled: false}
  controllers: {enabled: false}

probes: [fragmentation]
exports: [load-curves]
