"""Simulation runs: build a cluster, replay a trace into it and record the results."""
