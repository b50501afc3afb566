name: own_cluster
defaults: fixed
primary: [carbon]
axes:
  policy:
    default: {}
    cleanest: {score: {CleanestNode: 1}}
  seed: [1]
trace:
  path: trace
  nodes: nodes.csv
  signals: grid.csv
  replay: {mode: timestamp}
