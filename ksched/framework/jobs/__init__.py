"""The job level: the table that a job policy reads, and the plan that it makes.

- ``planner.py`` calls the policies, and ``basis.py`` has the state that their plans begin from.
- ``plan.py``: what a policy can do; ``filling.py`` walks an order, ``fitting.py`` fits one job, and ``search.py``
  finds victims. ``rejecting.py`` ends jobs for good.
- ``move_check.py``: which running jobs may move; ``owners.py``: whether a controller would replace their pods.
- ``room.py``: the one answer to "does it fit", by node and device; follows the node table's log of changes.
- ``packing.py``: the exact search for the nodes of unequal pods, where the greedy order finds none.
- ``queue.py``: the waiting jobs in a standing order, and the running ones by their expected ends.
- ``confinement.py`` keeps the pods of a start to its planned nodes.
- ``guesses.py`` cuts off the decisions that rest on a guessed node, or pins the earlier starts.
- ``confirmed_starts.py`` notices a policy that never asks again for a dropped start, and then makes such starts for
  it.
- ``columns.py``: the job table's arrays, each kept current from its first use; a policy gets copies, which it may
  keep.
- ``held_back.py``: the pods of waiting jobs, as ``cycle.queue`` lists them.
- ``speeds.py``: each job's speed on each node, kept between plans.
- ``timeline.py``: what is free on each node over time. ``plugins/ksched_plugins/backfilling/bookings.py`` keeps the
  reservations of conservative backfilling on it.

Only ``JobStates.move`` (``states.py``) changes a job's state.

- waiting -> starting: a plan gives it capacity.
- starting -> admitted: its pods exist and fit.
- starting -> waiting: the capacity is gone, or the jobs stopped for it do not leave in time.
- admitted -> running: its pods are bound.
- admitted -> stalled: a pod finds no node.
- stalled -> running: the queue binds its pods, as after a nomination.
- stalled -> waiting: it no longer has the capacity to start, or is due for a retry, which a plan then orders.
- running -> starting: a plan grows or moves it.
- running -> absent: a plan stops it, or its pods are evicted or lost.
- running -> gone: its last pod ends.
- any -> gone: a plan rejects it.
- absent -> waiting: its pods are replaced; it keeps its age and service.
"""
