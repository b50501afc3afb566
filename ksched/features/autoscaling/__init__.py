"""Node groups, the cluster-autoscaler, Karpenter and the descheduler."""

TABLES = ("node_costs", "recorded_groups")
