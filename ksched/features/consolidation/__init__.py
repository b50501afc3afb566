"""The nodes that a policy frees in a snapshot of a Kubernetes cluster, and how it concentrates each service."""

TABLES = ("node_replicas", "service_spread")
