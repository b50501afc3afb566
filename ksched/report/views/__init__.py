"""Reduce result tables to the series that charts draw."""
