"""Utilities shared by all layers: option models, keyed randomness, durations and CSV input."""
