# What does each way of placing gangs over blocks and racks cost in wait, and gain in JCT?
#
#   ksched compare experiments/topology/experiment.yaml
name: topology
defaults: fixed
question: What does keeping a gang in few racks cost in wait, and what does it gain in JCT?
baseline: {policy: packed}
primary: [job_completion_mean, job_wait_mean]

axes:
  policy:
    # Fills nodes tightly, and knows nothing of racks.
    packed: &packed {plugins: [Fifo], score: {BestFit: 1}}
    unconstrained:
      <<: *packed
      plugins: &plugins [Fifo, TopologyAware]
      args: {TopologyAware: &levels {levels: [block, rack, node]}}
    best-fit:
      <<: *packed
      plugins: *plugins
      args: {TopologyAware: {<<: *levels, preferred: rack}}
    least-free:
      <<: *packed
      plugins: *plugins
      args: {TopologyAware: {<<: *levels, preferred: rack, mode: LeastFreeCapacity}}
    balanced:
      <<: *packed
      plugins: *plugins
      args: {TopologyAware: {<<: *levels, preferred: rack, mode: Balanced}}
    # One rack for a gang that fits in one, and one block for the others.
    required:
      <<: *packed
      plugins: *plugins
      args: {TopologyAware: {<<: *levels, rules: [{maxPods: 8, required: rack}], required: block}}

topology: *levels
# Assumed, not measured.
run_time: {span: {rack: 0.85, block: 0.65}}

trace:
  replicates: {draws: 8}
  replay: {mode: timestamp, expand: pods}
  generate:
    pods: 1200
    load: {gpu: 1.3}
    trough: 1
    burst_sigma: 0
    pools:
      - {name: a1, count: 8, cpu: 96, memory_gib: 768, gpus: 8, gpu_model: A100, labels: {block: a, rack: a1}}
      - {name: a2, count: 8, cpu: 96, memory_gib: 768, gpus: 8, gpu_model: A100, labels: {block: a, rack: a2}}
      - {name: a3, count: 8, cpu: 96, memory_gib: 768, gpus: 8, gpu_model: A100, labels: {block: a, rack: a3}}
      - {name: a4, count: 8, cpu: 96, memory_gib: 768, gpus: 8, gpu_model: A100, labels: {block: a, rack: a4}}
      - {name: b1, count: 8, cpu: 96, memory_gib: 768, gpus: 8, gpu_model: A100, labels: {block: b, rack: b1}}
      - {name: b2, count: 8, cpu: 96, memory_gib: 768, gpus: 8, gpu_model: A100, labels: {block: b, rack: b2}}
      - {name: b3, count: 8, cpu: 96, memory_gib: 768, gpus: 8, gpu_model: A100, labels: {block: b, rack: b3}}
      - {name: b4, count: 8, cpu: 96, memory_gib: 768, gpus: 8, gpu_model: A100, labels: {block: b, rack: b4}}
    classes:
      - name: training
        weight: 1
        gang: true
        median_s: 3600
        sigma: 0.8
        longest_s: 21600
        shapes: [{cpu: 64, memory_gib: 512, gpus: 8}]
        replicas: [{pods: 2, weight: 4}, {pods: 3, weight: 2}, {pods: 4, weight: 3}, {pods: 6}, {pods: 8}, {pods: 12}]
      - name: small
        weight: 1
        median_s: 1800
        sigma: 1.0
        longest_s: 21600
        shapes: [{cpu: 8, memory_gib: 64, gpus: 1}, {cpu: 32, memory_gib: 256, gpus: 4}]
