"""Size the pools of a snapshot of a Kubernetes cluster, and plan the drains that lead there.

``size_pools`` in ``snapshots.py`` is the way in. The steps, in order:

1. ``cluster.py`` reads the pools and replicas, with their ``budgets.py``, ``claims.py`` and ``platforms.py``.
2. ``search.py`` tries sizes above the bounds of ``limits.py``. ``packing.py`` schedules the replicas at each size,
   and ``plan_checks.py`` improves the result across pools.
3. ``drain_order.py`` orders the evictions. ``movers.py`` and ``worst_case.py`` show that each evicted pod finds a node.
4. ``trials.py`` rolls out the Deployments and runs the CronJobs of ``templates.py``, before and after the plan.
   ``spare_nodes.py`` keeps the further nodes that these need.
5. ``rehearsal.py`` carries out the drains in the cluster model, which starts from ``model_objects.py``.
   ``plan.py`` repeats the search if a pod does not come back.
6. ``result.py`` holds the answer, and ``drain_script.py`` writes it as kubectl commands, with ``drain_functions.sh``.
"""
