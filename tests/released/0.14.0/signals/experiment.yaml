name: signals
defaults: fixed
primary: [carbon]
axes:
  policy:
    default: {}
    cleanest: {score: {CleanestNode: 1}}
  seed: [1]
forecast: {error: 0.05}
trace:
  path: trace
  replay: {mode: timestamp}
