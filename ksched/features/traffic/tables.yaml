recorded:
  traffic:
    row: "One row per interval, caller, callee and outcome, with expected values. Requires `traffic`."
    columns: &traffic
      t_us: [time, "When the interval began."]
      caller: [string, "The caller; null: clients outside the cluster."]
      called: [string, "The callee."]
      reached: [string, "Location of the responding pod: the caller's `node`, its `zone`, or another zone (`far`); null:
        the requests were lost."]
      tries: [integer, "Number of connection attempts.", connections]
      requests: [number, "Requests with this outcome.", requests]
      latency_us: [integer, "Latency per request.", us]
      bytes: [number, "Bytes sent and received.", bytes]
  zone_traffic:
    row: "One row per interval, pair of zones and distance, summed over the calls. Requires `traffic`."
    columns:
      t_us: [time, "When the interval began."]
      from_zone: [string, "The caller's zone, or else its region; null without one, and for lost requests."]
      to_zone: [string, "The responding pod's zone, or else its region; null without one, and for lost requests."]
      reached: [string, "Distance to the responding pod: `node`, `zone` or `far`; null: the requests were lost."]
      requests: [number, "Requests on this route.", requests]
  locality:
    row: "One row per interval and callee, from where the pods ran. Requires `traffic`."
    columns: &locality
      t_us: [time, "When the interval began."]
      called: [string, "The callee."]
      traffic: [number, "Its traffic while both sides had pods: bytes or requests, by `traffic.unit`."]
      placed: [number, "Traffic between running replicas.", "`traffic.unit`"]
      colocated: [number, "Traffic that could stay on a node with evenly loaded replicas.", "`traffic.unit`"]
      on_node: [number, "Traffic that kube-proxy keeps on the caller's node.", "`traffic.unit`"]
      in_zone: [number, "Traffic that kube-proxy keeps in the caller's zone, including `on_node`.", "`traffic.unit`"]
      peak_load: [number, "The requests of the busiest replica, as a multiple of the mean; null under random routing."]
  recorded_traffic:
    row: "The table `traffic` for the placement that a snapshot recorded. Requires `traffic`."
    columns: *traffic
  recorded_locality:
    row: "The table `locality` for the placement that a snapshot recorded. Requires `traffic`."
    columns: *locality
