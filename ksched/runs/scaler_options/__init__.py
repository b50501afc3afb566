"""The settings of the two autoscalers, which both an experiment and a policy may set.

``karpenter`` and ``cluster_autoscaler`` declare the keys. ``manifests`` translates a NodePool into them, and
``settings`` reads those of a policy.
"""
