"""Placement of gangs over several topology levels."""
