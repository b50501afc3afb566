recorded:
  round_trips:
    row: "One row per ordered pair of sites. A node's site is its name if the round trips have that, and otherwise its
      zone or region. Requires `traffic.round_trips`."
    columns:
      source: [string, "The site that sends."]
      target: [string, "The site that responds. If both are equal, the trip is within that node or zone."]
      rtt_s: [number, "The round trip, as `nodes.latency` gives it.", s]
