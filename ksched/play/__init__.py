"""Run manifest scenarios in a small modelled cluster, and draw their timelines."""
