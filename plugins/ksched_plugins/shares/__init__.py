"""Shares of the cluster: quotas with borrowing and reclaim, and queues ordered by each owner's usage.

Where to change what:

- To change quotas or flavors: this package; a flavor restricts nodes through ``plan.require_labels``, and
  ``LedgerLostPods`` in ``ksched/features/job_policy/feature.py`` says which pods keep their quota (``PodGroups`` in
  ``kueue_submissions.py``, for plain pods).
"""
