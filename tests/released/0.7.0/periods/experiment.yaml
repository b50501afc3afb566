name: periods
question: Does starting short jobs first shorten the wait?
baseline: {policy: default}
axes:
  policy:
    default: {}
    shortest-first: {plugins: [ShortestJobFirst]}
trace:
  path: trace
  replay: {mode: timestamp, expand: pods, estimates: requested, decisions: none}
  replicates: {periods: 6}
