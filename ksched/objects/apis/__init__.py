"""Kinds of the named API groups: apps, batch, autoscaling, policy, scheduling and resource."""
