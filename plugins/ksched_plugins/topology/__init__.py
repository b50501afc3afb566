"""Placement of gangs over several topology levels.

Where to change what:

- To change placement over racks and blocks: this package; the plan calls it through
  ``ksched/framework/jobs/node_request.py``.
"""
