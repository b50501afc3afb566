name: traffic
defaults: fixed
primary: [call_latency]
axes:
  policy:
    default: {}
    near: {score: {TrafficLocality: 1}}
  seed: [1, 2]
traffic: {calls: calls.csv, round_trips: round_trips.csv, interval: 1m}
trace:
  path: trace
  replay: {mode: timestamp, decisions: all}
