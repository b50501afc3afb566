# Three placement policies on a small mixed cluster, on eight draws of a generated workload.
#
#   ksched compare experiments/quickstart/experiment.yaml
#
# Every policy keeps kube-scheduler's default filters and adds GpuShare, which places GPU pods device by device.
name: quickstart
question: >
  On a busy cluster of mixed nodes, do jobs wait less if pods are packed tightly than if they are spread?
baseline: {policy: default}
# What answers the question: the report tests this metric, and says it first.
primary: [job_wait_mean]

axes:
  policy:
    # kube-scheduler's default profile: spread by least-allocated and balanced use.
    default:
      plugins: [GpuShare]
    # Most free memory first, with a little of the default fit score beside it.
    free-memory:
      score: {FreeMemory: 5, NodeResourcesFit: 1}
      plugins: [GpuShare]
    # Least left over after the pod is placed.
    best-fit:
      score: {BestFit: 1}
      plugins: [GpuShare]

trace:
  # A synthetic mix of services, batch, training and inference jobs.
  generate: {pods: 1000, nodes: 50}
  # Every policy runs on the same eight workloads.
  replicates: {draws: 8}
  # Bare pods, to be quick. With `expand: workloads` the same pods come as Jobs and Deployments, through the controllers.
  replay: {mode: timestamp, expand: pods}
