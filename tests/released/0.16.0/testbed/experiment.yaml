name: testbed
defaults: fixed
primary: [nodes_freed]
axes:
  policy:
    default: {}
    packed: {score: {BestFit: 1}}
  seed: [1]
trace: {path: app.yaml, nodes: nodes.csv}
