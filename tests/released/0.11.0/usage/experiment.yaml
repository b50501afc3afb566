name: usage
usage: {}
primary: [service_outage]
axes:
  policy:
    default: {}
    sized: {score: {BestFit: 1}, plugins: [Overcommit], args: {Overcommit: {ratio: 3}}}
  seed: [1, 2]
faults:
  schedule:
    - {at: 90m, for: 10m, node_crash: {share: 0.5}}
trace:
  path: trace
  replay: {mode: timestamp, decisions: all}
