"""Backfilling policies."""
