"""Requests between workloads, through Services."""

TABLES = ("traffic",)
