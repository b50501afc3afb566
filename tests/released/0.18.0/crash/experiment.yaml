name: crash
axes:
  policy:
    default: {}
    packs: packs.py
  seed: [1]
trace: {path: trace}
faults:
  schedule: [{at: 90s, for: 10m, node_crash: {node: small}}]
