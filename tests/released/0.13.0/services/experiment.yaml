name: services
defaults: fixed
primary: [traffic_leaving_zone]
axes:
  policy:
    default: {}
    near: {score: {TrafficLocality: 1}}
  seed: [1]
traffic: {calls: calls.csv}
trace:
  path: trace
  replay: {mode: snapshot, order: shuffle}
