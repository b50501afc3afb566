"""Plugins that set the requests of pods."""
