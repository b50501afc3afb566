"""Runs whose policy is an external scheduler: ``run`` serves the trace to it, and ``observer`` records what it does."""
