"""Gangs and other groups of pods: their members, quorum and placement."""
