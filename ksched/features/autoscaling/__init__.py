"""Node groups, the cluster-autoscaler, Karpenter and the descheduler.

Where to change what:

- To add an autoscaler: a folder in this package; ``cloud.py`` has the machines and their prices.
"""

TABLES = ("node_costs", "recorded_groups")
