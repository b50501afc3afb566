"""Node groups, the cluster-autoscaler, Karpenter and the descheduler.

Where to change what:

- What can be bought: ``fleet.py`` resolves the groups, from ``recorded.py`` and ``karpenter/supply.py``.
- What is bought, and whether a node goes: a policy's plugins, which ``plugins.py`` calls for both autoscalers.
- Karpenter's own choice: ``karpenter/pool_offerings.py`` orders a launch, and ``consolidation.py`` judges prices.
- An autoscaler's loop: its folder. Its options are in :mod:`ksched.runs.scaler_options`.
"""

TABLES = ("node_costs", "offerings", "recorded_groups", "node_pools", "kept_nodes")
