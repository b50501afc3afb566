# Benchmark suite 3. It is released: change only `policies`, and then run python -m ksched.benchmark --suite 3

# Each scenario has twelve periods or draws. The first stage here selects the baselines.
stages:
  3:
    main: {draws: 6}
    quick: {draws: 3}
    held-out: {first_draw: 7, draws: 6}

tails: {job_completion_p99: p99 JCT, job_wait_max: max wait}

# Shipped policies, by kind. In each scenario, the best of each kind is a baseline.
policies:
  placement:
    BestFit: BestFit
    FirstFit: FirstFit
  queue:
    EASY+BestFit: [Backfill, BestFit]
    SJF+BestFit: [ShortestJobFirst, BestFit]
    SSF+BestFit: {plugins: [ShortestJobFirst], score: {BestFit: 1}, args: {ShortestJobFirst: {by: service}}}
    SJF+EASY+BestFit: [ShortestJobFirst, Backfill, BestFit]
    WFP3+BestFit: [WFP3, BestFit]
    F1+BestFit: [F1, BestFit]
  preemptive:
    SRTF+BestFit: [ShortestRemainingTime, BestFit]
    SRSF+BestFit: {plugins: [ShortestRemainingTime], score: {BestFit: 1}, args: {ShortestRemainingTime: {by: service}}}
    LAS+BestFit: [LeastAttainedService, BestFit]

# Experiment keys of every scenario.
common:
  kubernetes: "1.36"
  trace:
    replay: {mode: timestamp, expand: pods, decisions: none}
  on_preemption: resume
  job_overheads: {suspend: 60s, migrate: 60s, resize: 60s}

# Periods and nodes follow from the load alone. A trace is cut into consecutive periods, and those with over 2,000 jobs are
# left out. These are the twelve with the most work, each on the node count that fits its largest job and gives the offered
# load nearest to 0.9.
scenarios:
  philly:
    description: Busy two-day periods of Microsoft's Philly GPU trace
    periods:
      like: philly-busy
      changes: {days: 2}
      each:
        - {first_day: 24, job_count: 1341, node_count: 3}
        - {first_day: 26, job_count: 1456, node_count: 4}
        - {first_day: 28, job_count: 1657, node_count: 8}
        - {first_day: 40, job_count: 1875, node_count: 6}
        - {first_day: 58, job_count: 1778, node_count: 5}
        - {first_day: 60, job_count: 709, node_count: 3}
        - {first_day: 62, job_count: 624, node_count: 4}
        - {first_day: 64, job_count: 1645, node_count: 5}
        - {first_day: 70, job_count: 1069, node_count: 5}
        - {first_day: 74, job_count: 665, node_count: 4}
        - {first_day: 78, job_count: 1847, node_count: 12}
        - {first_day: 84, job_count: 1664, node_count: 8}

  kth:
    description: Busy two-week periods of the KTH SP2 log
    periods:
      like: kth-busy
      changes: {days: 14, where: run > 0, jobs_text: KTH SP2's jobs}
      each:
        - {first_day: 14, job_count: 1076, node_count: 10}
        - {first_day: 28, job_count: 758, node_count: 10}
        - {first_day: 42, job_count: 1176, node_count: 10}
        - {first_day: 84, job_count: 860, node_count: 9}
        - {first_day: 98, job_count: 1418, node_count: 8}
        - {first_day: 112, job_count: 1337, node_count: 9}
        - {first_day: 126, job_count: 1478, node_count: 10}
        - {first_day: 140, job_count: 1318, node_count: 9}
        - {first_day: 154, job_count: 980, node_count: 10}
        - {first_day: 196, job_count: 1534, node_count: 8}
        - {first_day: 238, job_count: 1446, node_count: 9}
        - {first_day: 266, job_count: 1428, node_count: 8}

  openb:
    description: Busy two-day periods of Alibaba's GPU-sharing trace
    periods:
      like: openb-busy
      changes: {days: 2}
      each:
        - {first_day: 116, job_count: 292, node_count: 2}
        - {first_day: 118, job_count: 460, node_count: 3}
        - {first_day: 122, job_count: 525, node_count: 2}
        - {first_day: 126, job_count: 318, node_count: 3}
        - {first_day: 128, job_count: 306, node_count: 3}
        - {first_day: 130, job_count: 562, node_count: 4}
        - {first_day: 132, job_count: 397, node_count: 3}
        - {first_day: 136, job_count: 370, node_count: 2}
        - {first_day: 138, job_count: 404, node_count: 3}
        - {first_day: 140, job_count: 423, node_count: 3}
        - {first_day: 144, job_count: 395, node_count: 4}
        - {first_day: 146, job_count: 573, node_count: 3}

  # `load` is the peak demand. The offered load varies between draws, around 0.85.
  training:
    description: Heavy-tailed GPU jobs, some of them gangs
    experiment:
      trace:
        replay: &noisy {estimates: {source: run-time, spread: 2}}
        generate:
          seed: 31
          pods: 600
          load: {gpu: 2.9}
          pools: [{name: v100, count: 6, cpu: 64, memory_gib: 512, gpus: 8, gpu_model: V100}]
          classes:
            - &heavy
              name: single
              weight: 9
              median_s: 600
              sigma: 1.8
              longest_s: 86400
              burst: 1.5
              shapes:
                - {cpu: 6, memory_gib: 48, gpus: 1, weight: 6}
                - {cpu: 12, memory_gib: 96, gpus: 2, weight: 2}
                - {cpu: 24, memory_gib: 192, gpus: 4, weight: 2}
                - {cpu: 48, memory_gib: 384, gpus: 8}
            - <<: *heavy
              name: gang
              weight: 1
              gang: true
              shapes: [{cpu: 24, memory_gib: 192, gpus: 4}, {cpu: 48, memory_gib: 384, gpus: 8}]
              replicas: [{pods: 2, weight: 2}, {pods: 4}]

  analytics:
    description: Heavy-tailed jobs that compete for CPU and memory on unequal nodes
    experiment:
      trace:
        replay: *noisy
        generate:
          seed: 32
          pods: 600
          load: {cpu: 2.3, memory: 2.3}
          pools:
            - {name: small, count: 4, cpu: 16, memory_gib: 64}
            - {name: large, count: 2, cpu: 32, memory_gib: 128}
          classes:
            - <<: *heavy
              name: batch
              shapes:
                - {cpu: 1, memory_gib: 8, weight: 3}
                - {cpu: 4, memory_gib: 16, weight: 3}
                - {cpu: 2, memory_gib: 24, weight: 2}
                - {cpu: 8, memory_gib: 8, weight: 2}
                - {cpu: 12, memory_gib: 24, weight: 2}
                - {cpu: 4, memory_gib: 56}
                - {cpu: 24, memory_gib: 96}
