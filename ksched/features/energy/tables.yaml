recorded:
  node_power:
    row: "One row for each node, if any node or job has watts, if any node has a PUE, or if there is a signal of carbon or prices."
    columns:
      node: [string, "Name."]
      idle_watts: [number, "Its power when idle; null if unknown.", W]
      max_watts: [number, "Its power at full load; null if unknown.", W]
      pue: [number, "Power usage effectiveness; 1 if unknown."]
      carbon_key: [string, "The `key` of its series of carbon intensity in `signals`."]
      price_key: [string, "The `key` of its series of prices."]

  node_watts:
    row: "With `energy.model`, one row for each change of what it gives for a node. The metrics apply PUE, crashes, removals and `switch_off_empty`."
    columns:
      node: [string, "Name."]
      t_us: [time, "When the values begin to hold."]
      watts: [number, "Its power.", W]
      idle_watts: [number, "Its power without its pods.", W]

  signals:
    row: "One row for each series of the trace's signals, with the values that held during the run."
    columns:
      name: [string, "The signal's name."]
      column: [string, "The nodes' column that selects the series; empty if all nodes share it."]
      key: [string, "The value of that column."]
      times: [list, "When each value begins.", us of virtual time]
      values: [list, "The values."]
      t_end: [time, "When the last one ends."]
