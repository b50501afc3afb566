# Two of Gavel's policies on one of its traces: README.md compares them with Gavel's simulator.
name: gavel
defaults: fixed
question: What does max-min fairness gain from knowing each job's speed on each GPU model?
baseline: {policy: agnostic}
primary: [job_completion_mean]

axes:
  policy:
    agnostic:
      plugins: [MaxMinFairness]
      args: {MaxMinFairness: {heterogeneityAware: false, fillBetweenRounds: false}}
    aware:
      plugins: [MaxMinFairness]
      args: {MaxMinFairness: {fillBetweenRounds: false}}
  # A node has four GPUs, and each of the three models has a third of the nodes.
  nodes: ["9", "3"]

trace:
  name: gavel:max_min_fairness@mixed
  edit: {nodes: "${nodes}"}
  replay: {mode: timestamp, expand: pods}
run_time:
  pairs: {file: simulation_throughputs.json, reference: v100}
