name: right-sizing
defaults: fixed
primary: [nodes_in_use_mean]
baseline: {policy: packed}
focus: [KRR]
axes:
  policy:
    packed: {plugins: [MostAllocated]}
    KRR: {plugins: [MostAllocated, KRR]}
  seed: [1, 2]
usage: {memory_peaks: true, warm_start: true}
right_sizing: {after: 12h, warm_up: 6h}
risk_limits: {}
trace:
  path: trace
  replay: {decisions: all}
