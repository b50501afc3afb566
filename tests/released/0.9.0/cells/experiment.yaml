name: cells
question: Does packing lower the cost of the nodes in use?
baseline: {policy: default}
prices: {small: 1, large: 3.5}
axes:
  policy:
    default: {}
    packed: MostAllocated
trace:
  path: trace
  replicates: {cells: 2}
