"""Simulation runs: read a policy, build a cluster, replay a trace into it and record the results."""
