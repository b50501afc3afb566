name: gangs
primary: [job_wait_mean]
axes:
  policy:
    fcfs: fcfs
    backfill: backfill
  seed: [1]
trace: {path: trace}
