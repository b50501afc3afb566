name: savings
question: Does packing lower the cost of the nodes in use?
baseline: {policy: default}
prices: {small: 1, large: 3.5}
placed_again: true
axes:
  policy:
    default: {}
    packed: MostAllocated
trace:
  path: trace
  replay: {start: recorded}
  replicates: {separate_periods: 2}
