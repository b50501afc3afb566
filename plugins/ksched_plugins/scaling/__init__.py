"""Plugins of an autoscaler: what to buy, and when to consolidate."""
