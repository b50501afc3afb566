"""The descheduler's strategies, each in a file of its own (kubernetes-sigs/descheduler, pkg/framework/plugins).

Where to change what:

- To add a descheduling strategy: this package; the contract is ``ksched/framework/descheduling.py``, and
  ``ksched/features/autoscaling/descheduler/policy.py`` reads a DeschedulerPolicy.
"""
