"""The round trips between nodes, for plugins and metrics. They need no calls, but share their key ``traffic``."""

TABLES = ("round_trips",)
