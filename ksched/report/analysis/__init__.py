"""Pair runs and compare policies."""
