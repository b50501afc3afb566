name: matrix
defaults: fixed
primary: [job_completion_mean]
axes:
  policy:
    default: {}
    mct: {plugins: [MCT]}
  seed: [1]
trace:
  path: trace
  replay: {mode: timestamp, estimates: run-time}
