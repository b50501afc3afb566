"""Requests between workloads, through Services."""
