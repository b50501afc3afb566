# Published comparisons of queue policies, repeated: README.md says how near the numbers come.
# First: python experiments/tiresias/prepare.py
name: tiresias
defaults: fixed
question: Which order of the queue gives training jobs the shortest completion times?
baseline: {policy: tiresias}
primary: [job_completion_mean, job_wait_mean]

axes:
  policy:
    # Discretised two-dimensional LAS, as it is set in the published runs: 3250 and 7200 GPU-seconds.
    tiresias:
      plugins: [GpuShare, LeastAttainedService]
      args: {LeastAttainedService: {thresholds: [3250, 7200]}}
    srtf:
      plugins: [GpuShare, ShortestRemainingTime]
    srsf:
      plugins: [GpuShare, ShortestRemainingTime]
      args: {ShortestRemainingTime: {by: service}}
    # Not in the published figures.
    fifo:
      plugins: [GpuShare, Fifo]
      args: {Fifo: {headOfLine: true}}
  jobs: [trace3]

trace:
  path: traces/${jobs}
  replay:
    mode: timestamp
    expand: pods
    estimates: run-time
# Suspended jobs resume where they stopped, free of charge.
job_overheads: {suspend: 0s}
