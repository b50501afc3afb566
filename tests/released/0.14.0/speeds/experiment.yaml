name: speeds
defaults: fixed
primary: [makespan]
axes:
  policy:
    default: {}
    min-min: {plugins: [MinMin]}
  seed: [1]
trace:
  path: trace
  replay: {mode: timestamp, estimates: run-time}
