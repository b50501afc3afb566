# The ideas of experiment.yaml on a day of Microsoft's Philly trace (2017), whose files do not ship with ksched.
#
#   ksched compare experiments/ideas/philly.yaml --data DIR
#
name: ideas-philly
defaults: fixed
question: What does each of six small ideas win on a real day, and what does it cost?
baseline: {policy: default}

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
  seed: [1]

# The trace names neither zones nor disks, so its jobs run on the nodes of the shipped one.
trace:
  name: philly:pollux
  edit: {from: 1368h, to: 1392h, where: "run <= 12h", load: 2, nodes: ../../traces/quickstart}
  replay: {mode: timestamp, expand: pods, horizon: 18h}

# For ideas that look at it: some nodes crash again and again, and pods use more or less cpu than they asked for.
faults:
  rates: [{mtbf: 3h, repair: 10m, node_crash: {share: 0.2}}]
usage: {cpu: {share: 0.9, spread: 0.8}}
run_time: {overload: true}
