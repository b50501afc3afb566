# Six ideas, each a file of a few lines beside this one, against the default scheduler.
#
#   ksched compare experiments/ideas/experiment.yaml
#
name: ideas
defaults: fixed
question: What does each of six small ideas win over the default scheduler, and what does it cost?
baseline: {policy: default}
primary: [job_wait_mean]

axes:
  # All keep the default filters, and GpuShare places GPU pods device by device.
  policy:
    default: {filter: [GpuShare]}
    ssd-only: {score: {"ssd_only.py:SsdOnly": 1}, filter: [GpuShare]}
    team-zones: {score: {"team_zones.py:TeamZones": 1}, filter: [GpuShare]}
    avoid-flaky: {score: {"avoid_flaky.py:AvoidFlaky": 2, NodeResourcesFit: 1}, filter: [GpuShare]}
    gang: {filter: ["gang.py:Gang", GpuShare]}
    look-ahead: {score: {"look_ahead.py:LookAhead": 1}, filter: [GpuShare]}
    real-usage: {score: {"real_usage.py:RealUsage": 1}, filter: [GpuShare]}
  seed: {range: [1, 6]}

# A fifth of the shipped trace, on a fifth of its nodes.
trace:
  path: ../../traces/quickstart
  edit: {sample: 20%, nodes: 20%}
  replay: {mode: timestamp, expand: pods, horizon: 8h}

# For ideas that look at it: some nodes crash again and again, and pods use more or less cpu than they asked for.
faults:
  rates: [{mtbf: 3h, repair: 10m, node_crash: {share: 0.2}}]
usage: {cpu: {share: 0.9, spread: 0.8}}
run_time: {overload: true}
