"""The requests that a policy sets, and the patches that give them to a real cluster.

In a run:

- ``admission.py`` calls ``set_requests`` for each new pod. **``safeguards.py`` decides whether a request may change**,
  from what ``templates.py`` knows of each service today. Its reasons are the records of ``objections.py``.
- Running pods get new requests when a plugin has them evicted (``replacements.py``), or in one rollout
  (``rollout.py``), which tests the rule on days that it has not seen.
- ``advice.py`` then applies the rule to all days, and records the table ``requests``. For that, the safeguards also
  ask ``evidence.py`` about the usage, and ``spec_rules.py`` about the workload's fields.
- ``rehearsal.py`` applies the patches to the end of the history in the cluster model (``snapshot_model.py``).

After the runs, ``stored_advice.py`` reads that table, ``review.py`` has the patches replayed in rounds, and
``withholding.py`` takes out what did harm. ``report.py`` writes and shows the patches.
"""

TABLES = ("requests",)
GIVES_ADVICE = True
