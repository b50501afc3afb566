name: placement
question: Does first fit need fewer nodes?
baseline: {policy: default}
primary: [nodes_in_use_mean, preferences_met]
axes:
  policy:
    default: {}
    first-fit: {score: {FirstFit: 1}}
trace:
  path: trace
  replay: {mode: timestamp, expand: pods, decisions: none}
  replicates: {separate_periods: 2}
