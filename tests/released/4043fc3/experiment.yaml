name: sample
question: Does packing lose more work to a node crash?
baseline: {policy: default}
axes:
  policy:
    default: {}
    best-fit: {score: {BestFit: 1}}
  expand: [pods, workloads]
  seed: [1]
trace: {path: trace, replay: {mode: timestamp, expand: "${expand}"}}
faults:
  schedule:
    - {at: 25m, for: 10m, node_crash: {node: n0}}
  checkpoints:
    - {every: 4m, restart: 30s}
