# Best fit against the default profile on the last eight weeks of Microsoft's Philly trace (2017), which does not ship with ksched.
#
#   ksched compare experiments/philly-windows --data DIR
#
name: philly-windows
defaults: fixed
question: Does best fit shorten waits on a GPU cluster, in quiet weeks as in busy ones?
primary: [job_wait_mean, job_completion_mean]

axes:
  policy:
    default: {plugins: [GpuShare]}
    best-fit: {score: {BestFit: 1}, plugins: [GpuShare]}

trace:
  name: philly:pollux
  # Before this, the trace needs more than the 48 GPUs of the six nodes for weeks on end.
  edit: {from: 1296h, where: "run <= 12h and gpus <= 8", nodes: nodes.csv}
  replicates: {windows: 8}
  replay: {mode: timestamp, expand: pods, decisions: counted}
