name: decision-time
defaults: fixed
primary: [job_wait_mean]
axes:
  policy:
    default: {}
    slow: {profile: BestFit, decision_time: "${decision_time}"}
  decision_time: [10ms, 20s]
  seed: [1]
trace:
  path: ../trace
  replay: {mode: timestamp}
