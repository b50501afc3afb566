name: speed_signal
primary: [job_completion_mean]
axes:
  policy:
    default: {}
    best-fit: BestFit
  seed: [1]
trace: {path: trace}
