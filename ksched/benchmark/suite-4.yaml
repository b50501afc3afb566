# Benchmark suite 4: placement at real scale. After a change to `policies`, run python -m ksched.benchmark --suite 4

# The first stage here selects the baselines.
stages:
  4:
    main: {draws: 4}
    quick:
      draws: 2
      workloads:
        openb: [openb:default, openb:gpuspec25, openb:multigpu40]
    held-out:
      first_draw: 5
      draws: 4
      leader_only: true
      workloads:
        openb: [openb:cpu050, openb:cpu100, openb:cpu200, openb:gpushare40, openb:gpushare80, openb:gpushare100,
                openb:gpuspec10, openb:gpuspec20, openb:gpuspec33, openb:multigpu20, openb:multigpu30, openb:multigpu50]
        philly: []

# Shipped policies, by kind. In each scenario, the best of each kind is a baseline.
policies:
  FGD:
    FGD: FGD
  other:
    ExpectedWaste: ExpectedWaste
    BestFit: BestFit
    FirstFit: FirstFit
    Random: Random

# Experiment keys of every scenario.
common:
  kubernetes: "1.36"
  trace:
    replay: {decisions: none}

scenarios:
  openb:
    description: Workloads of the FGD paper fill the 1,213 GPU nodes of Alibaba's openb cluster
    metric: idle_final.gpu
    workloads: [openb:default, openb:cpu250, openb:gpushare60, openb:gpuspec25, openb:multigpu40]
    experiment:
      trace:
        replay: {mode: inflate, resource: gpu, ratio: 1.3}

  # If small jobs could pass, a score would lower mean JCT by fragmenting the nodes, which keeps the wide jobs out.
  philly:
    description: Six weeks of Microsoft's Philly trace on 60 nodes, first come, first served
    workloads: [philly-large]
    queue_policy: &in_order {plugins: [Fifo], args: {Fifo: {headOfLine: true}}}
    experiment:
      trace:
        replay: {mode: timestamp, expand: pods}
        replicates: {periods: 12}

  mixed:
    description: Memory-bound pods on 200 mixed nodes with SSD labels, taints and zones, first come, first served
    queue_policy: *in_order
    experiment:
      trace:
        replay: {mode: timestamp, expand: pods}
        generate:
          seed: 41
          pods: 4000
          load: {memory: 1.12}
          trough: 1
          burst_sigma: 0.1
          users: 300
          user_zipf: 0.3
          pools:
            - {name: standard, count: 110, cpu: 16, memory_gib: 64, labels: {disktype: hdd}}
            - {name: ssd, count: 70, cpu: 16, memory_gib: 64, labels: {disktype: ssd}}
            - {name: highmem, count: 10, cpu: 16, memory_gib: 128, labels: {disktype: hdd}}
            - {name: reserved, count: 10, cpu: 32, memory_gib: 64, taints: &reserved [{key: dedicated, value: analytics}]}
          classes:
            - &batch
              name: batch
              weight: 14
              median_s: 1200
              sigma: 0.6
              longest_s: 7200
              zonal: 0.2
              shapes:
                - {cpu: 1, memory_gib: 8, weight: 3}
                - {cpu: 2, memory_gib: 16, weight: 3}
                - {cpu: 4, memory_gib: 24}
            - <<: *batch
              name: database
              weight: 1
              ssd: 1
              zonal: 0
              shapes: [{cpu: 2, memory_gib: 8}, {cpu: 2, memory_gib: 16}]
            - <<: *batch
              name: analytics
              weight: 4
              zonal: 0
              tolerations: *reserved
              shapes: [{cpu: 8, memory_gib: 60}]
