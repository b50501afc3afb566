recorded:
  node_domains:
    row: "One row for each node and each topology level whose label it has. Requires `topology` or a topology policy."
    columns:
      node: [string, "Name."]
      level: [string, "The level, as it was named."]
      domain: [string, "The node's label values from the top level down to this one, joined by `/`."]
