recorded:
  traffic:
    row: "One row per interval, caller, callee and outcome, with expected values. Requires `traffic`."
    columns:
      t_us: [time, "When the interval began."]
      caller: [text, "The caller; null: clients outside the cluster."]
      called: [text, "The callee."]
      reached: [text, "Location of the responding pod: the caller's `node`, its `zone`, or another zone (`far`); null:
        the requests were lost."]
      tries: [integer, "Number of connection attempts.", connections]
      requests: [number, "Requests with this outcome.", requests]
      latency_us: [integer, "Latency per request.", us]
      bytes: [number, "Bytes sent and received.", bytes]
