"""Run-time models: pods run faster or slower depending on their node and its other pods.

Where to change what:

- To add a run-time model: a class with ``speed``, named by run_time (docs/guides/run-times.md); see
  ``models.py``.
"""

TABLES = ("run_times", "fastest")
