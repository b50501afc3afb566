# Best fit against the default profile on eight days of Microsoft's Philly trace (2017), which does not ship with ksched.
#
#   ksched compare experiments/philly-windows --data DIR
#
name: philly-windows
question: Does best fit shorten waits on a GPU cluster, whichever day is replayed?
primary: [job_wait_mean, job_completion_mean]

axes:
  policy:
    default: {plugins: [GpuShare]}
    best-fit: {score: {BestFit: 1}, plugins: [GpuShare]}

trace:
  name: philly:pollux
  edit: {where: "run <= 12h and gpus <= 8", nodes: nodes.csv}
  replicates:
    # Eight days with fewer than 520 pods each.
    starts: [1296h, 1320h, 1344h, 1368h, 1464h, 1488h, 1512h, 1680h]
    length: 24h
    warm_up: 6h
  replay: {mode: timestamp, expand: pods}
