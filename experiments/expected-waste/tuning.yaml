# The search for ExpectedWaste's arguments, on the five workloads of benchmark suite 4's main stage.
#
#   ksched tune experiments/expected-waste/tuning.yaml --data DIR
name: expected-waste-tuning
axes:
  policy:
    FGD: FGD
    ExpectedWaste:
      plugins: [GpuShare]
      score: {ExpectedWaste: 1}
      args: {ExpectedWaste: {arrivals: "${arrivals}", hostShare: "${hostShare}", scarcity: "${scarcity}"}}
  trace:
    default: {name: "openb:default", replay: &replay {batch: 100}}
    cpu250: {name: "openb:cpu250", replay: *replay}
    gpushare60: {name: "openb:gpushare60", replay: *replay}
    gpuspec25: {name: "openb:gpuspec25", replay: *replay}
    multigpu40: {name: "openb:multigpu40", replay: *replay}
  seed: [2]

tune:
  arguments:
    arrivals: {from: 30, to: 55, step: 5, start: 45}
    hostShare: {from: 0.7, to: 0.9, step: 0.05, start: 0.8}
    scarcity: {from: 0.1, to: 0.6, step: 0.1, start: 0.4}
  goal: idle_final.gpu
  train: {seed: [1]}
  trials: 8
