"""Kubernetes clusters in traces: what an import keeps of their objects, and how a replay rebuilds them.

Where to change what:

- To keep another field of a Kubernetes object: ``allowed_fields.py``, then ``reduction.py``.
- To change how a cluster's history is read: ``history.py``, which serves audit logs and recordings;
  ``submissions.py`` links a pod to its job, ``attempts.py`` to the pod that it replaces, and ``history_jobs.py``
  builds the jobs.
- To change a history's queues: ``queue_configuration.py``; ``ksched/runs/policies/recorded_queues.py`` gives them to
  policies, and ``plugins/ksched_plugins/shares/lenders.py`` replays their lifetimes.
- To let another value follow a history: ``budget_history.py`` is an example, and ``fixed_values.py`` warns of the rest.
- To change how a recorded node leaves: ``departures.py``, replayed by ``ksched/runs/node_changes.py``;
  ``ksched/traces/recorded/scaled_pools.py`` derives node groups.
"""
