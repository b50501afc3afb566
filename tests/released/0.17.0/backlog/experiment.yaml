name: backlog
primary: [job_wait_mean]
axes:
  policy:
    default: {}
    best-fit: BestFit
  seed: [1]
trace: {path: trace}
