name: sample
question: Does preempting long jobs shorten the completion time?
baseline: {policy: default}
axes:
  policy:
    default: {}
    best-fit: {plugins: [ShortestRemainingTime], score: {BestFit: 1}}
trace:
  path: trace
  replicates: {windows: 2}
  replay: {mode: timestamp, expand: pods, estimates: run-time}
on_preemption: resume
