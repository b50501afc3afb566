"""Utilities shared by all layers: options, keyed randomness, durations, input files and the layout of results."""
