"""Describe a trace: its load, statistics and traits, and the generator's settings that fit it."""
