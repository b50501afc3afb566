"""The nodes that a policy frees in a snapshot of a Kubernetes cluster, and how it concentrates each service.

Where to change what:

- To change why a node stays: ``staying.py``; the autoscalers share ``ksched/objects/protection.py``.
- To change how an evicted pod of a dump returns: ``replacements.py`` for the search. In ``ksched/sizing/pools``,
  ``drain_order.py`` orders the evictions, and ``rehearsal.py`` carries out the finished plan.
"""

TABLES = ("node_replicas", "service_spread")
