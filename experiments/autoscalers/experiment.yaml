# Does packing pods save node-hours when an autoscaler removes the nodes that it frees?
#
#   ksched compare experiments/autoscalers/experiment.yaml
name: autoscalers
question: How many node-hours does packing save over spreading, under the cluster-autoscaler and under Karpenter?
baseline: {policy: spread}
primary: [node_hours, job_completion_mean]

axes:
  policy:
    spread: {}
    packed: {score: {BestFit: 1, TaintToleration: 3}}
  autoscaling:
    cluster-autoscaler: {scaler: cluster-autoscaler}
    no-soft-taint: {scaler: {kind: cluster-autoscaler, max_bulk_soft_taint_count: 0}}
    karpenter: {scaler: {kind: karpenter, pools: {default: {consolidate_after: 5m}}}}

cluster:
  autoscaling:
    groups:
      standard: {resources: {cpu: 16, memory: 64Gi}, max: 40, price: 1}

# An evicted job loses at most five minutes.
faults: {checkpoints: [{every: 5m}]}

trace:
  replicates: {draws: 8}
  replay: {mode: timestamp}
  generate:
    pods: 300
    pools: [{name: standard, count: 12, cpu: 16, memory_gib: 64}]
    classes:
      - name: batch
        weight: 1
        median_s: 1800
        sigma: 1.0
        longest_s: 14400
        shapes: [{cpu: 1, memory_gib: 4, weight: 3}, {cpu: 2, memory_gib: 8, weight: 3}, {cpu: 4, memory_gib: 16, weight: 2}, {cpu: 8, memory_gib: 32}]
