"""Fault injection: nodes, networks, the api-server and etcd fail at given times or rates.

Where to change what:

- To add a kind of fault: ``kinds.py``, and its key in ``options.py``.
"""

TABLES = ("faults", "losses")
