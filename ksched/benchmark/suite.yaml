# Benchmark suites 1 and 2. They are released: change only `policies`, and then run python -m ksched.benchmark

# The stages of each suite. `scale` multiplies the nodes and pods of the generated scenarios, and `common` is added below.
stages:
  1:
    main: {}
  2:
    quick: {common: &restart {on_preemption: restart}, public: false}
    main: {common: *restart, scale: 4, leader_only: true}
    held-out: {common: *restart, scale: 4, first_draw: 7, public: false, leader_only: true}

# Shipped policies, by kind. In each scenario, the best of each kind is a baseline.
policies:
  placement:
    BestFit: BestFit
    FirstFit: FirstFit
    Random: Random
    FreeMemory: FreeMemory
    Tetris: Tetris
    FGD: {plugins: [FGD], score: {FGD: 1}}
    BestFitDecreasing: BestFitDecreasing
  queue:
    ShortestJobFirst: ShortestJobFirst
    ShortestJobFirst+BestFit: [ShortestJobFirst, BestFit]
    ShortestRemainingTime+BestFit: [ShortestRemainingTime, BestFit]
    LeastAttainedService: LeastAttainedService
    DominantResourceFairness: DominantResourceFairness
    Backfill: Backfill
    MaxMinFairness: "ksched_plugins.job_policies.max_min_fairness:MaxMinFairness"
    MarginalGain: "ksched_plugins.job_policies.marginal_gain:MarginalGain"
    RackConsolidation:
      plugins: ["ksched_plugins.job_policies.rack_consolidation:RackConsolidation"]
      args: {RackConsolidation: {topologyKey: zone}}
    CriticalPathFirst: "ksched_plugins.job_policies.critical_path_first:CriticalPathFirst"
    CarbonDelay:
      plugins: ["ksched_plugins.job_policies.carbon_delay:CarbonDelay"]
      args:
        CarbonDelay:  # a stylised solar day, since no scenario has a signal
          intensity: [400, 400, 400, 400, 400, 400, 400, 400, 400, 200, 200, 200,
                      200, 200, 200, 200, 400, 400, 400, 400, 400, 400, 400, 400]

# Experiment keys of every scenario.
common:
  kubernetes: "1.36"
  trace:
    replay: {mode: timestamp, expand: workloads, decisions: none, estimates: {source: run-time, spread: 1.5}}
  faults:
    checkpoints: [{every: 5m, restart: 10s}]

scenarios:
  services:
    description: Replicated services with SSD-only pods, zone selectors and a tainted pool
    metric: service_demand_ratio
    experiment:
      trace:
        generate:
          seed: 1
          pods: 150
          load: {cpu: 1.05}
          pools:
            - {name: hdd, count: 6, cpu: 16, memory_gib: 64, labels: {disktype: hdd}}
            - {name: ssd, count: 3, cpu: 16, memory_gib: 64, labels: {disktype: ssd}}
            - {name: reserved, count: 2, cpu: 16, memory_gib: 64, taints: [{key: dedicated, value: backend}]}
          classes:
            - name: web
              kind: service
              weight: 5
              median_s: 1800
              sigma: 0.6
              zonal: 0.2
              shapes: [{cpu: 2, memory_gib: 4}, {cpu: 4, memory_gib: 8}]
              replicas: [{pods: 2}, {pods: 3}]
            - name: database
              kind: service
              weight: 2
              median_s: 1800
              sigma: 0.6
              ssd: 1
              shapes: [{cpu: 4, memory_gib: 32}, {cpu: 8, memory_gib: 32}]
            - name: backend
              kind: service
              weight: 2
              median_s: 1800
              sigma: 0.6
              tolerations: [{key: dedicated, value: backend}]
              shapes: [{cpu: 6, memory_gib: 16}, {cpu: 12, memory_gib: 32}]
              replicas: [{pods: 1}, {pods: 2}]

  memory:
    description: Memory-bound batch jobs on small and large nodes
    experiment:
      trace:
        generate:
          seed: 2
          pods: 150
          load: {memory: 1.7}
          pools:
            - {name: small, count: 6, cpu: 16, memory_gib: 64}
            - {name: large, count: 3, cpu: 32, memory_gib: 128}
          classes:
            - &batch
              name: batch
              weight: 3
              median_s: 600
              sigma: 0.9
              longest_s: 3600
              shapes:
                - {cpu: 1, memory_gib: 8, weight: 3}
                - {cpu: 4, memory_gib: 16, weight: 3}
                - {cpu: 2, memory_gib: 24, weight: 2}
                - {cpu: 4, memory_gib: 56, weight: 2}
                - {cpu: 8, memory_gib: 112}

  shared-gpus:
    description: Jobs on fractions of a GPU beside jobs on whole GPUs
    experiment:
      trace:
        generate:
          seed: 3
          pods: 150
          load: {gpu: 1.4}
          pools: [{name: a10, count: 6, cpu: 32, memory_gib: 128, gpus: 4, gpu_model: A10}]
          classes:
            - <<: *batch
              shapes:
                - {cpu: 2, memory_gib: 8, gpus: 1, gpu_milli: 250, weight: 3}
                - {cpu: 4, memory_gib: 8, gpus: 1, gpu_milli: 470, weight: 3}
                - {cpu: 4, memory_gib: 16, gpus: 1, gpu_milli: 700, weight: 2}
                - {cpu: 8, memory_gib: 32, gpus: 1, weight: 2}
                - {cpu: 12, memory_gib: 48, gpus: 2}
                - {cpu: 24, memory_gib: 96, gpus: 4}

  gangs:
    description: Training jobs whose pods must start together
    experiment:
      trace:
        generate:
          seed: 4
          pods: 120
          load: {gpu: 2.2}
          pools: [{name: v100, count: 8, cpu: 64, memory_gib: 512, gpus: 8, gpu_model: V100}]
          classes:
            - <<: *batch
              shapes: [{cpu: 6, memory_gib: 48, gpus: 1}, {cpu: 12, memory_gib: 96, gpus: 2}]
            - <<: *batch
              name: gang
              weight: 1.5
              gang: true
              shapes: [{cpu: 24, memory_gib: 192, gpus: 4}, {cpu: 48, memory_gib: 384, gpus: 8}]
              replicas: [{pods: 2, weight: 2}, {pods: 4}]

  priorities:
    description: Urgent jobs that may preempt batch jobs
    metric: weighted_jct
    experiment:
      trace:
        generate:
          seed: 5
          pods: 150
          load: {cpu: 1.9}
          pools: [{name: node, count: 8, cpu: 16, memory_gib: 64}]
          classes:
            - &cpu
              <<: *batch
              shapes:
                - {cpu: 2, memory_gib: 4, weight: 3}
                - {cpu: 4, memory_gib: 16, weight: 3}
                - {cpu: 8, memory_gib: 16, weight: 2}
                - {cpu: 14, memory_gib: 48}
            - {<<: *cpu, name: urgent, weight: 1, median_s: 300, priority: 1000}

  failures:
    description: Batch jobs on nodes that crash, two of them often
    experiment:
      faults:
        rates:
          - {mtbf: 8h, repair: 10m, node_crash: {share: 1}}
          - {mtbf: 40m, repair: 5m, node_crash: {labels: {generation: old}}}
      trace:
        generate:
          seed: 6
          pods: 80
          load: {cpu: 1.8}
          pools:
            - {name: new, count: 4, cpu: 16, memory_gib: 64}
            - {name: old, count: 2, cpu: 16, memory_gib: 64, labels: {generation: old}}
          classes: [*cpu]

  # Public traces have consecutive windows and no warm-up: waiting cannot be moved onto jobs that are not measured.
  philly:
    description: Ten days of Microsoft's Philly GPU trace
    baselines: [BestFit, ShortestJobFirst+BestFit]
    experiment:
      trace:
        name: philly:pollux
        edit: {from: 1296h, to: 1536h, where: "run <= 12h and gpus <= 8", nodes: "8"}
        replicates: {windows: 8}

  kth:
    description: Eight weeks of the KTH SP2 log, on nodes of 20 processors
    baselines: [BestFit, ShortestJobFirst+BestFit]
    experiment:
      trace:
        name: swf:KTH-SP2-1996-2.1-cln@20
        edit: {to: 56d}
        replicates: {windows: 8}

  openb:
    description: The last month of Alibaba's GPU-sharing trace, at twice its arrival rate
    metric: replica_wait
    baselines: [FGD, ShortestJobFirst+BestFit]
    experiment:
      trace:
        name: openb:default
        edit: {from: 120d, where: "run <= 12h and gpus <= 1", nodes: "2", load: 2}
        replicates: {windows: 8}
