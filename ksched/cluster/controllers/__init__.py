"""Controllers: each reconciles the cluster towards its desired state, through the api-server only.

Where to change what:

- To add a controller: this package, started in ``manager.py``.
"""
