name: steady
kubernetes: "1.34"
axes:
  policy:
    least: {}
    most: {args: {NodeResourcesFit: {scoringStrategy: {type: MostAllocated}}}}
  seed: {range: [1, 10]}
trace: {path: trace, replay: {mode: timestamp, expand: pods}}
