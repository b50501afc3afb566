"""The requests that a policy sets.

``admission.py`` calls ``set_requests`` for each new pod, and ``ksched/framework/requests.py`` turns its answer into a
spec. Running pods get new requests when a plugin has them evicted (``replacements.py``), or in the one rollout of a
history (``rollout.py``). ``advice.py`` records what that has set, and ``report.py`` writes it for an operator.
"""

TABLES = ("requests",)
