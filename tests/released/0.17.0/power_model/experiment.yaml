name: power_model
primary: [energy]
axes:
  policy:
    default: {}
    power-aware: PowerAware
  seed: [1]
trace: {path: trace}
energy: {model: "awake.py:Awake"}
