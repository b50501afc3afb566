"""Directories of results: their layout, the names of their axes, and their tables as DataFrames."""
