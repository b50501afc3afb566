name: right-sizing
usage: {}
right_sizing: {after: 1h}
axes:
  policy:
    default: {}
    sized: {plugins: [Overcommit], args: {Overcommit: {ratio: 3}}}
trace:
  path: ../usage/trace
  replay: {mode: timestamp}
