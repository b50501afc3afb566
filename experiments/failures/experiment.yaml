name: failures
defaults: auto
trace: {path: history, replay: {start: empty}}
policy: FirstFit
rivals: [MostAllocated, PodTopologySpread]
faults:
  rates:
    - {mtbf: 2d, repair: 30m, node_crash: {share: 1}}
    - {mtbf: 1d, repair: 30m, together: topology.kubernetes.io/zone, node_crash: {share: 1}}
