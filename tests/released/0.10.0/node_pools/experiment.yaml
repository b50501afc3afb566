name: node-pools
defaults: auto
rivals: []
prices: prices.csv
autoscaling: {recorded: true}
axes:
  policy:
    today: {}
    eager: {autoscaler: eager.yaml}
    balanced: {plugins: [BalancedConsolidation], autoscaler: eager.yaml}
trace:
  path: trace
  replay: {decisions: all}
  replicates: {separate_periods: 2}
