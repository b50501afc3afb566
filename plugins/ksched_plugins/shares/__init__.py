"""Shares of the cluster: quotas with borrowing and reclaim, and queues ordered by each owner's usage.

Where to change what:

- To change quotas or flavors: this package; a flavor restricts nodes through ``plan.require_labels``, and
  ``ksched/features/job_policy/lost_pods.py`` says which pods keep their quota (``pod_groups.py`` in ``shares``, for
  plain pods).
"""
