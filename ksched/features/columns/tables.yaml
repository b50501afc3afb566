recorded:
  job_columns:
    row: "One row for each replica, if the jobs come from a table. Each of its columns is a further column `x_HEADER`."
    columns:
      workload: [string, "The workload, as in `replicas`."]
      replica: [integer, "The replica's number within it."]

  node_columns:
    row: "One row for each node, if the nodes come from a table. Each of its columns is a further column `x_HEADER`."
    columns:
      node: [string, "Name."]
