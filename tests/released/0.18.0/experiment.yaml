name: sample
question: Does preempting long jobs shorten the completion time?
baseline: {policy: default}
axes:
  policy:
    default: {}
    best-fit: {plugins: [ShortestRemainingTime], score: {BestFit: 1}}
  seed: [1, 2]
trace:
  path: trace
  replay: {mode: timestamp, estimates: run-time, decisions: counted}
on_preemption: resume
