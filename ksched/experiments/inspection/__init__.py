"""Inspect finished runs: re-simulate them to any point, step through them, explain and compare their decisions."""
