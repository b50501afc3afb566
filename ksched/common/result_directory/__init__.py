"""Directories of results: their layout and migrations, the names of their axes, and their tables as DataFrames."""
