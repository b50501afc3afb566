recorded:
  traffic:
    row: "One row per interval, caller, callee and outcome, with expected values. Requires `traffic`."
    columns: &traffic
      t_us: [time, "When the interval began."]
      caller: [text, "The caller; null: clients outside the cluster."]
      called: [text, "The callee."]
      reached: [text, "Location of the responding pod: the caller's `node`, its `zone`, or another zone (`far`); null:
        the requests were lost."]
      tries: [integer, "Number of connection attempts.", connections]
      requests: [number, "Requests with this outcome.", requests]
      latency_us: [integer, "Latency per request.", us]
      bytes: [number, "Bytes sent and received.", bytes]
  zone_traffic:
    row: "One row per interval, pair of zones and distance, summed over the calls. Requires `traffic`."
    columns:
      t_us: [time, "When the interval began."]
      from_zone: [text, "The caller's zone, or else its region; null without one, and for lost requests."]
      to_zone: [text, "Likewise for the responding pod."]
      reached: [text, "As in `traffic`."]
      requests: [number, "Requests on this route.", requests]
  locality:
    row: "One row per interval and callee, from where the pods ran. Requires `traffic`."
    columns: &locality
      t_us: [time, "When the interval began."]
      called: [text, "The callee."]
      traffic: [number, "Its traffic while both sides had pods: bytes or requests, by `traffic.unit`."]
      placed: [number, "The part between replicas that ran."]
      colocated: [number, "The part that could stay on a node with evenly loaded replicas."]
      on_node: [number, "The part that kube-proxy keeps on the caller's node."]
      in_zone: [number, "The part that it keeps in the caller's zone, including that."]
      peak_load: [number, "The requests of the busiest replica, as a multiple of the mean; null under random routing."]
  recorded_traffic:
    row: "The table `traffic` for the placement that a snapshot recorded. Requires `traffic`."
    columns: *traffic
  recorded_locality:
    row: "The table `locality` for the placement that a snapshot recorded. Requires `traffic`."
    columns: *locality
