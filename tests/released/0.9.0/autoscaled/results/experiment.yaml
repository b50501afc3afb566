name: autoscaled
trace: {path: trace}
autoscaling:
  trace_nodes: true
  groups: {cloud: {like: own, max: 2, price: 2}}
  scaler: cluster-autoscaler
axes:
  policy: {default: {}, packed: {disable: [TaintToleration], score: {BestFit: 1}}}
