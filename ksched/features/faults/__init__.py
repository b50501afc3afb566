"""Fault injection: nodes, networks, the api-server and etcd fail at given times or rates."""

TABLES = ("faults", "losses")
