recorded:
  node_costs:
    row: "One row per billed node, in provisioning order. Requires `autoscaling` with groups."
    columns:
      node: [text, "Name."]
      group: [text, "Its node group."]
      price_per_hour: [number, "Node price.", currency of the experiment per hour]
      t_from_us: [time, "When it was requested."]
      t_to_us: [time, "When it was released, or the run ended."]
