"""Shares of the cluster: quotas with borrowing and reclaim, and queues ordered by each owner's usage."""
