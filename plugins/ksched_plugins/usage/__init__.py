"""Policies based on node usage from a metrics server."""
