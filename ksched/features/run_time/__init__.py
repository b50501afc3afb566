"""Run-time models: pods run faster or slower depending on their node and its other pods."""

TABLES = ("run_times",)
