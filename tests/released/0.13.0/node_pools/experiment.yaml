name: node-pools
defaults: fixed
prices: prices.csv
autoscaling: {recorded: true}
axes:
  policy:
    current: {}
    eager: {autoscaler: eager.yaml}
  seed: [1]
trace:
  path: trace
  replay: {start: recorded}
