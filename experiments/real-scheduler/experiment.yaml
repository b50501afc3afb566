# The real kube-scheduler beside its model and a Python policy. README.md has the commands.
name: real-scheduler
question: Under a backlog, does best fit lower the mean wait below that of the real kube-scheduler?
baseline: {policy: kube-scheduler}
primary: [job_wait_mean, job_completion_mean]
kubernetes: "1.34"

axes:
  policy:
    kube-scheduler: {command: kube-scheduler}
    modelled: {}
    best-fit: {score: {BestFit: 1}}
  seed: [1, 2]

trace:
  path: traces/surge
  replay: {mode: timestamp, expand: pods}
cluster: {preset: realistic}
