"""Seeded property test of feature combinations; see CONTRIBUTING.md."""
