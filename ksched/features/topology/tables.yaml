recorded:
  node_domains:
    row: "One row for each node and each topology level whose label it has. Requires `topology` or a topology policy."
    columns:
      node: [text, "Name."]
      level: [text, "The level, as it was named."]
      domain: [text, "The node's label values from the top level down to this one, joined by `/`."]
